#include <algorithm>
#include <array>
#include <memory>
#include <string>
#include <utility>

#include "base/cel/expression.hpp"
#include "base/time/span.hpp"
#include "host/core/definition/job_reader.hpp"
#include "host/core/definition/step_fields.hpp"

/// Reads a step's control flow and turns it into a step of the type stepd.flow (F2 to F8).
namespace stepd::engine {
namespace {

constexpr FieldNames<3> fail_members{"code", "message", "details"};
constexpr FieldNames<8> own_variables{"args",  "steps",  "tenant", "job",
                                      "index", "output", "error",  "previous"};
/// These are in the order of Body::Form. A race is the one step of a body.
constexpr FieldNames<5> body_members{"step", "steps", "workflow", "fail", "race"};

/// Returns the body's race if the branch needs nothing else, which saves a level of jobs.
const Branch* bare_race(const Branch& branch) {
  const Body& body = branch.body;
  if (body.form != Body::Form::step || !body.job || !body.job->steps.front().flow) return nullptr;
  const bool is_bare = !branch.repeats() && branch.handlers.empty() && body.output.empty() &&
                       body.timeout.empty() && body.runs_on.empty();
  return is_bare ? &body.job->steps.front().flow->branches.front() : nullptr;
}

/// Keeps a number that comes from data for later.
void add_number(Branch& branch, std::string_view name, const Sent& sent) {
  std::string numbers = branch.numbers.empty() ? "{" : branch.numbers.text();
  if (numbers.size() > 1) numbers.back() = ',';
  numbers.append(text::in_quotes(name)).append(":").append(text::without_blanks(sent.text));
  branch.numbers = text::JsonText(numbers + '}');
}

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
  if (const Sent caught = sent.member("catch")) handlers(branch, caught, call.id);
  if (const Branch* race = bare_race(branch)) {
    branch = {.condition = call.condition, .body = race->body, .racers = race->racers};
  }
  flow.branches.push_back(std::move(branch));
  const Sent otherwise = sent.member("else");
  if (!otherwise) return;
  if (!sent.member("if")) return refuse(otherwise.place, "not_allowed", "needs an if beside it");
  if (!expect(otherwise, Kind::object, "an object: {\"step\": …}")) return;
  branches(flow, otherwise, call_in(otherwise, call.id, "an else", else_fields));
}

void JobReader::loop(Branch& branch, const Sent& sent) {
  if (const Sent items = sent.member("for_each")) {
    ForEach loop{.is_template = items.kind() == Kind::array || is_computed(items)};
    loop.items = loop.is_template ? text::without_blanks(items.text) : expression(items);
    if (const Sent name = sent.member("as")) loop.variable = variable(name);
    if (const Sent most = sent.member("parallel"); is_computed(most)) {
      add_number(branch, "parallel", most);
    } else if (most) {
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
  if (const Sent pause = sent.member("every"); is_computed(pause)) {
    add_number(branch, "every", pause);
  } else if (pause) {
    loop.every = span(pause).value_or(Duration::zero());
  }
  if (const Sent first = sent.member("initial")) {
    loop.initial = text::JsonText(text::without_blanks(first.text));
  }
  if (const Sent most = sent.member("times_max"); is_computed(most)) {
    add_number(branch, "times_max", most);
    loop.times_max = flow_limits::times_max;
  } else if (most) {
    loop.times_max = count(most, flow_limits::times_max);
  } else {
    refuse(most.place, "missing_member", "is required with until: the most iterations to run");
  }
  branch.until = std::move(loop);
}

bool JobReader::is_computed(const Sent& sent) {
  return sent && sent.kind() == Kind::object &&
         (sent.member("$ref") || sent.member("$cel") || sent.member("$text"));
}

void JobReader::handlers(Branch& branch, const Sent& sent, const std::string& id) {
  branch.lists_handlers = sent.kind() == Kind::array;
  if (!branch.lists_handlers) return branch.handlers.push_back(handler(sent, id));
  text::JsonCursor cursor(sent.text);
  for (cursor.open(); cursor.more() && !is_full();) {
    const Sent clause{.text = cursor.take(), .place = sent.place.at(branch.handlers.size())};
    Handler next = handler(clause, id);
    const auto hides_it = [&next](const Handler& earlier) {
      return earlier.filter.codes.empty() && (earlier.filter.in_doubt || !next.filter.in_doubt);
    };
    if (std::ranges::any_of(branch.handlers, hides_it)) {
      refuse(clause.place, "not_allowed",
             "never applies, because an earlier clause takes every error; put that one last");
    }
    branch.handlers.push_back(std::move(next));
  }
  if (branch.handlers.empty()) {
    refuse(sent.place, "not_allowed", "must not be empty; leave it out to catch nothing");
  }
}

Handler JobReader::handler(const Sent& sent, const std::string& id) {
  if (!expect(sent, Kind::object, "an object: {\"codes\": […], \"step\": …}")) return {};
  Handler handler{.body = body(sent, call_in(sent, id, "a catch", catch_fields))};
  if (const Sent doubt = sent.member("in_doubt")) handler.filter.in_doubt = truth(doubt);
  const Sent codes = sent.member("codes");
  if (!codes) return handler;
  handler.filter.codes = error_codes(codes);
  for (std::size_t index = 0; index < handler.filter.codes.size(); ++index) {
    if (matches({}, handler.filter.codes[index])) continue;
    refuse(codes.place.at(index), "not_allowed",
           "cannot be caught: it rolls the whole job back; remove it");
  }
  if (handler.filter.codes.empty() && codes.kind() == Kind::array) {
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
  finish_call(call, sent);
  return call;
}

Body JobReader::body(const Sent& sent, const StepDefinition& call) {
  const auto form = form_of(sent);
  if (!form) return {.form = Body::Form::output};
  Body body{.form = *form};
  if (const Sent output = sent.member("output")) {
    body.output = text::JsonText(text::without_blanks(output.text));
  }
  const bool is_call = static_cast<bool>(sent.member("step"));
  if (!is_call) {
    refuse_present(sent, step_type_fields,
                   "applies to one step type's calls; set it beside a step");
    body.runs_on = call.runs_on;
  }
  if (body.form >= Body::Form::fail) {
    refuse_present(sent, FieldNames<2>{"timeout", "runs_on"},
                   "needs a step, steps, a workflow or a race");
  } else if (const Sent limit = sent.member("timeout"); limit && !is_call) {
    body.timeout = body_timeout(limit);
  }
  if (body.form != Body::Form::steps) {
    refuse_present(sent, FieldNames<1>{"finally"},
                   "needs steps beside it; put the body into steps");
  }
  if (body.form == Body::Form::workflow) {
    body.args = call.args.empty() ? text::JsonText("{}") : call.args;
  } else if (!is_call) {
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

/// `take_of_step` has checked that a written timeout is a duration.
text::JsonText JobReader::body_timeout(const Sent& sent) {
  if (sent.kind() == Kind::object && !is_computed(sent)) span(sent);
  if (sent.kind() == Kind::string && text::parse_span(text::unquoted(sent.text)) == Duration{}) {
    refuse(sent.place, "out_of_range", "must be greater than zero and at most 100 years");
  }
  return text::JsonText(text::without_blanks(sent.text));
}

bool JobReader::may_nest(const Sent& sent) {
  if (expansion_.depth != flow_limits::depth_max) return true;
  refuse(sent.place, "too_deep", "is nested more than 8 bodies deep; flatten the workflow");
  return false;
}

std::optional<Body::Form> JobReader::form_of(const Sent& sent) {
  std::optional<Body::Form> form;
  for (std::size_t index = 0; index < body_members.size(); ++index) {
    const Sent member = sent.member(body_members[index]);
    if (!member) continue;
    if (form) {
      refuse(member.place, "not_allowed",
             "is a second body: keep only one of step, steps, workflow, fail and race");
      return std::nullopt;
    }
    form = body_members[index] == "race" ? Body::Form::step : static_cast<Body::Form>(index);
  }
  if (form) return form;
  if (sent.member("output")) return Body::Form::output;
  refuse(sent.place, "missing_member", "needs a body: step, steps, workflow, fail, race or output");
  return std::nullopt;
}

std::shared_ptr<const JobDefinition> JobReader::body_job(Body::Form form, const Sent& sent,
                                                         const StepDefinition& call) {
  if (!may_nest(sent)) return nullptr;
  ++expansion_.depth;
  JobDefinition job{.name = call.id};
  if (form == Body::Form::workflow) {
    job = named_workflow(sent.member("workflow")).value_or(JobDefinition{});
  } else if (form == Body::Form::steps) {
    job.steps = steps(sent.member("steps"));
    add_finally(job.steps, sent.member("finally"));
  } else if (const Sent race = sent.member("race")) {
    const Branch branch{.body = {.form = Body::Form::output}, .racers = racers(race)};
    job.steps.push_back({.id = call.id,
                         .type = std::string(flow_step_type),
                         .flow = {std::make_shared<const Flow>(Flow{.branches = {branch}})}});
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
  const std::vector<expression::Read> only_name{{.path = {name}}};
  const bool is_identifier = read && read->reads() == only_name;
  if (!is_identifier || std::ranges::count(own_variables, name) != 0) {
    refuse(sent.place, "bad_name",
           "must be an identifier such as \"line\", and none of " + text::listed(own_variables));
  }
  return name;
}

}  // namespace stepd::engine
