#include <algorithm>
#include <array>
#include <memory>
#include <string>
#include <utility>

#include "host/definition/job_reader.hpp"
#include "host/definition/step_fields.hpp"
#include "host/expression/expression.hpp"

/// Reads a step's control flow and turns it into a step of the type stepd.flow (F2 to F8).
namespace stepd::engine {
namespace {

constexpr FieldNames<3> fail_members{"code", "message", "details"};
constexpr FieldNames<8> own_variables{"args",  "steps",  "tenant", "job",
                                      "index", "output", "error",  "previous"};
constexpr FieldNames<4> body_members{"step", "steps", "workflow",
                                     "fail"};  // in the order of Body::Form

}  // namespace

void JobReader::lower(StepDefinition& step, const Sent& sent) {
  auto flow = std::make_shared<Flow>();
  branches(*flow, sent, step);
  step = {.id = step.id,
          .type = std::string(flow_step_type),
          .pivot = step.pivot,
          .condition = step.condition,
          .flow = {std::move(flow)}};
}

void JobReader::branches(Flow& flow, const Sent& sent, const StepDefinition& call) {
  Branch branch{.condition = call.condition, .body = body(sent, call)};
  loop(branch, sent);
  if (const Sent caught = sent.member("catch")) branch.handler = handler(caught, call.id);
  flow.branches.push_back(std::move(branch));
  const Sent otherwise = sent.member("else");
  if (!otherwise) return;
  if (!sent.member("if")) return refuse(otherwise.place, "not_allowed", "needs an if beside it");
  if (!expect(otherwise, Kind::object, "an object: {\"step\": …}")) return;
  branches(flow, otherwise, call_in(otherwise, call.id, "an else", else_fields));
}

void JobReader::loop(Branch& branch, const Sent& sent) {
  if (const Sent items = sent.member("for_each")) {
    ForEach loop{.items = expression(items)};
    if (const Sent name = sent.member("as")) loop.variable = variable(name);
    if (const Sent most = sent.member("parallel")) {
      loop.parallel = count(most, flow_limits::parallel_max);
    }
    branch.for_each = std::move(loop);
    refuse_present(sent, FieldNames<1>{"until"},
                   "cannot be combined with for_each; put one loop into the other's steps");
  } else {
    refuse_present(sent, FieldNames<2>{"as", "parallel"}, "needs a for_each beside it");
  }
  const Sent condition = sent.member("until");
  if (!condition) {
    return refuse_present(sent, FieldNames<3>{"every", "times_max", "initial"},
                          "needs an until beside it");
  }
  Until loop{.condition = expression(condition)};
  if (const Sent pause = sent.member("every")) loop.every = span(pause).value_or(Duration::zero());
  if (const Sent first = sent.member("initial")) {
    loop.initial = text::JsonText(text::without_blanks(first.text));
  }
  if (const Sent most = sent.member("times_max")) {
    loop.times_max = count(most, flow_limits::times_max);
  } else {
    refuse(most.place, "missing_member", "is required with until: the most iterations to run");
  }
  branch.until = std::move(loop);
}

std::optional<Handler> JobReader::handler(const Sent& sent, const std::string& id) {
  if (!expect(sent, Kind::object, "an object: {\"codes\": […], \"step\": …}")) return std::nullopt;
  Handler handler{.body = body(sent, call_in(sent, id, "a catch", catch_fields))};
  if (const Sent doubt = sent.member("in_doubt")) handler.filter.in_doubt = truth(doubt);
  const Sent codes = sent.member("codes");
  if (!codes || !expect(codes, Kind::array, "a list of error codes")) return handler;
  text::JsonCursor cursor(codes.text);
  cursor.open();
  for (std::size_t index = 0; cursor.more(); ++index) {
    const Sent code{cursor.take(), codes.place.at(index)};
    handler.filter.codes.push_back(text(code, "a string: an error code"));
    if (matches({}, handler.filter.codes.back())) continue;
    refuse(code.place, "not_allowed", "cannot be caught: it rolls the whole job back; remove it");
  }
  if (handler.filter.codes.empty()) {
    refuse(codes.place, "not_allowed", "must not be empty; leave it out to catch every error");
  }
  return handler;
}

StepDefinition JobReader::call_in(const Sent& sent, const std::string& id, std::string_view of,
                                  std::span<const std::string_view> names) {
  StepDefinition call{.id = id};
  members(sent, of, names, [&](std::string_view name, const Sent& member) {
    if (std::ranges::count(names, name) == 0) return false;
    take_of_step(*this, call, name, member);  // the others are read by name
    return true;
  });
  return call;
}

Body JobReader::body(const Sent& sent, const StepDefinition& call) {
  const auto form = form_of(sent);
  if (!form) return {.form = Body::Form::output};
  Body body{.form = *form};
  if (const Sent output = sent.member("output")) {
    body.output = text::JsonText(text::without_blanks(output.text));
  }
  if (body.form != Body::Form::step) {
    refuse_present(sent, call_fields, "applies to one step type's calls; set it beside a step");
  }
  if (body.form == Body::Form::workflow) {
    body.args = call.args.empty() ? text::JsonText("{}") : call.args;
  } else if (body.form != Body::Form::step) {
    refuse_present(sent, FieldNames<1>{"args"}, "needs a step or a workflow beside it");
  }
  if (body.form == Body::Form::fail) {
    body.fail = failure(sent.member("fail"));
    refuse_present(sent, FieldNames<1>{"output"},
                   "cannot be combined with fail, which has no output");
  } else if (body.form != Body::Form::output) {
    body.job = body_job(body.form, sent, call);
  }
  return body;
}

std::optional<Body::Form> JobReader::form_of(const Sent& sent) {
  std::optional<Body::Form> form;
  for (std::size_t index = 0; index < body_members.size(); ++index) {
    const Sent member = sent.member(body_members[index]);
    if (!member) continue;
    if (form) {
      refuse(member.place, "not_allowed",
             "is a second body: keep only one of step, steps, workflow and fail");
      return std::nullopt;
    }
    form = static_cast<Body::Form>(index);
  }
  if (form) return form;
  if (sent.member("output")) return Body::Form::output;
  refuse(sent.place, "missing_member", "needs a body: step, steps, workflow, fail or output");
  return std::nullopt;
}

std::shared_ptr<const JobDefinition> JobReader::body_job(Body::Form form, const Sent& sent,
                                                         const StepDefinition& call) {
  if (expansion_.depth == flow_limits::depth_max) {
    refuse(sent.place, "too_deep", "is nested more than 8 bodies deep; flatten the workflow");
    return nullptr;
  }
  ++expansion_.depth;
  JobDefinition job{.name = call.id};
  if (form == Body::Form::workflow) {
    job = named_workflow(sent.member("workflow")).value_or(JobDefinition{});
  } else if (form == Body::Form::steps) {
    job.steps = steps(sent.member("steps"));
  } else {
    StepDefinition& only = job.steps.emplace_back(call);
    only.condition.clear();
    only.pivot = false;
  }
  --expansion_.depth;
  return std::make_shared<const JobDefinition>(std::move(job));
}

text::JsonText JobReader::failure(const Sent& sent) {
  text::JsonText json = object(sent, "an object: {\"code\": …, \"message\": …}");
  if (json.empty() || sent.member("$ref") || sent.member("$cel")) return json;
  members(sent, "a fail", fail_members, [&](std::string_view name, const Sent& member) {
    const bool is_text = name == "code" || name == "message";
    if (is_text && member.kind() != Kind::object) expect(member, Kind::string, "a string");
    return is_text || name == "details";
  });
  if (const Sent code = sent.member("code"); !code || code.text == R"("")") {
    refuse(code.place, "missing_member", "is missing or empty; give the error a code");
  }
  return json;
}

std::string JobReader::variable(const Sent& sent) {
  if (!expect(sent, Kind::string, "a string: the name of a variable")) return {};
  std::string name = text::unquoted(sent.text);
  const auto parsed = expression::Expression::parse(name);
  const auto* read = std::get_if<expression::Expression>(&parsed);
  const bool is_identifier = read && read->reads() == std::vector<expression::Read>{{{name}}};
  if (!is_identifier || std::ranges::count(own_variables, name) != 0) {
    refuse(sent.place, "bad_name",
           "must be an identifier such as \"line\", and none of " + text::listed(own_variables));
  }
  return name;
}

}  // namespace stepd::engine
