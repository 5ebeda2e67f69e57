#include "host/features/definitions/workflow_calls.hpp"

#include <boost/json/value.hpp>
#include <string>
#include <utility>

#include "base/json/json_value.hpp"
#include "base/schema/schema.hpp"
#include "model/flow.hpp"

namespace stepd::http {
namespace {

/// The schema check accepts a reference as any value; an expression is to count as one.
void expressions_as_references(boost::json::value& value) {
  if (boost::json::array* elements = value.if_array()) {
    for (boost::json::value& element : *elements) expressions_as_references(element);
  }
  boost::json::object* object = value.if_object();
  if (object == nullptr || object->contains("$literal")) return;
  if (object->contains("$cel") || object->contains("$text")) {
    *object = {{"$ref", ""}};
    return;
  }
  for (auto& member : *object) expressions_as_references(member.value());
}

class WorkflowCalls {
 public:
  void arguments(const text::JsonText& args, const engine::WorkflowLink& workflow,
                 const std::string& pointer) {
    if (workflow.args_schema.empty()) return;
    boost::json::value value = text::value_of(args.empty() ? "{}" : args.view());
    expressions_as_references(value);
    text::SchemaVerdict verdict =
        text::check_and_complete(value, text::value_of(workflow.args_schema.view()),
                                 {.pointer = pointer + "/args", .references_fit = true});
    for (text::Problem& problem : verdict.problems) problems.push_back(std::move(problem));
  }

  void steps(const engine::JobDefinition& job, const std::string& pointer) {
    for (const engine::PlacedBody& each : engine::placed_bodies(job)) {
      if (problems.size() < text::problems_max) body(*each.body, pointer + each.pointer);
    }
  }

  /// Its problems have no place in the caller's text but its name.
  void inside(const engine::JobDefinition& workflow, const std::string& pointer) {
    const std::size_t first = problems.size();
    steps(workflow, "");
    for (std::size_t at = first; at < problems.size() && workflow.workflow; ++at) {
      const std::string inner = std::exchange(problems[at].pointer, pointer + "/workflow");
      problems[at].message.insert(0, place_in(*workflow.workflow, inner));
    }
  }

  std::vector<text::Problem> problems;

 private:
  static std::string place_in(const engine::WorkflowLink& link, const std::string& pointer) {
    return "in " + link.name + "@" + std::to_string(link.version) + ", " + pointer + " ";
  }

  void body(const engine::Body& body, const std::string& pointer) {
    if (!body.job) return;
    const auto& workflow = body.job->workflow;
    if (!workflow) return steps(*body.job, pointer);
    arguments(body.args, *workflow, pointer);
    inside(*body.job, pointer);
  }
};

}  // namespace

std::vector<text::Problem> check_workflow_calls(const engine::JobDefinition& job) {
  WorkflowCalls calls;
  if (job.workflow && !job.args_template.empty()) {
    calls.arguments(job.args_template, *job.workflow, "");
    calls.inside(job, "");
  } else {
    calls.steps(job, "");
  }
  return std::move(calls.problems);
}

}  // namespace stepd::http
