#include "host/core/definition/argument_check.hpp"

#include <boost/json/value.hpp>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "base/json/json_value.hpp"
#include "base/json/stand_in.hpp"
#include "base/schema/schema.hpp"

namespace stepd::engine {

void mask_expressions(boost::json::value& value) {
  if (boost::json::array* array = value.if_array()) {
    for (boost::json::value& element : *array) mask_expressions(element);
  }
  boost::json::object* object = value.if_object();
  if (object == nullptr || object->contains("$literal")) return;
  if (object->contains("$cel") || object->contains("$text")) (*object)["$ref"] = "";
  for (auto& member : *object) mask_expressions(member.value());
}

std::optional<text::Problem> first_misfit(const JobDefinition& job, const StepDefinition& step,
                                          const text::StepSchema& schema,
                                          const text::JsonText& resolved) {
  if (schema.empty()) return std::nullopt;
  // A function that was started by its name gets the job's arguments (H1).
  const bool gets_all = job.workflow && job.workflow->name == step.type && step.snapshot &&
                        step.snapshot->is_function &&
                        text::child(step.args.view(), "$ref") == R"("/args")";
  const text::JsonText& args = !resolved.empty() ? resolved : gets_all ? job.args : step.args;
  const bool is_template = &args == &step.args && step.args_have_references;
  boost::json::value value = text::value_of(args.empty() ? "{}" : args.view());
  if (job.expressions && is_template) mask_expressions(value);
  text::SchemaVerdict verdict =
      text::check_and_complete(value, schema,
                               {.pointer = "/args",
                                .references_fit = is_template,
                                .secrets_fit = !job.secrets.empty(),
                                .stand_ins_fit = text::has_stand_in(args.view())});
  if (verdict.problems.empty()) return std::nullopt;
  return std::move(verdict.problems.front());
}

text::JsonText arguments_of_message(const JobDefinition& job, const Catalogue& catalogue) {
  const StepType* method = catalogue.find(job.steps.front().type);
  if (method == nullptr || method->args_schema.empty()) return job.message_body;
  const auto [known, others] =
      text::fields_named(method->args_schema.view(), "properties", "additionalProperties");
  if (others != "false") return job.message_body;
  std::string json;
  text::JsonCursor cursor(job.message_body.view());
  for (cursor.open(); cursor.more();) {
    const std::string_view key = cursor.key();
    const std::string_view value = cursor.take();
    if (known.empty() || text::child(known, text::unquoted(key)).empty()) continue;
    json.append(json.empty() ? "" : ",").append(key).append(":").append(value);
  }
  return text::JsonText('{' + json + '}');
}

}  // namespace stepd::engine
