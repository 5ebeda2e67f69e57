#include "host/core/flow/flow_iteration.hpp"

#include <algorithm>
#include <memory>
#include <set>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "base/time/span.hpp"
#include "host/core/definition/arguments.hpp"
#include "host/core/definition/runs_on.hpp"
#include "host/core/definition/step_graph.hpp"
#include "host/core/flow/flow_residue.hpp"
#include "host/core/flow/functions/timeouts.hpp"
#include "host/core/rules/function_rules.hpp"
#include "model/left_out.hpp"

namespace stepd::flow {

using engine::Body;
using engine::Document;
using engine::Error;
using engine::JobDefinition;
using engine::Resolution;

/// A body or a handler as it stands.
struct Iterations::Run {
  Iteration::State state;
  bool is_rolled_back = true;  // of a failure: a handler may follow
  bool is_in_doubt = false;
};

namespace {

std::string_view or_null(const text::JsonText& value) {
  return value.empty() ? "null" : value.view();
}

/// The error that a `fail` body states.
Error stated_error(Resolution stated) {
  if (auto* error = std::get_if<Error>(&stated)) return std::move(*error);
  const std::string_view json = std::get<text::JsonText>(stated).view();
  const std::string_view code = text::child(json, "code");
  const std::string_view message = text::child(json, "message");
  const std::string_view details = text::child(json, "details");
  if (!code.starts_with('"') || code.size() == 2 || (!message.empty() && message[0] != '"')) {
    return {"bad_arguments", "fail must yield an object whose code and message are strings"};
  }
  return {text::unquoted(code), message.empty() ? "" : text::unquoted(message),
          text::JsonText(std::string(details == "null" ? "" : details))};
}

/// Whether an expression that is evaluated repeatedly may read `now` (G5).
bool may_read_now(const engine::Branch& branch) {
  const auto is_in = [](const Body& body) {
    return body.output.view().find("now") != std::string_view::npos ||
           body.fail.view().find("now") != std::string_view::npos;
  };
  return is_in(branch.body) ||
         std::ranges::any_of(branch.handlers, is_in, &engine::Handler::body) ||
         (branch.until && branch.until->condition.find("now") != std::string::npos);
}

/// Gives a sub-workflow its arguments; absent if they fit.
std::optional<Error> bind_workflow(const FlowCall& call, JobDefinition& workflow, Resolution args,
                                   engine::PartSource& parts) {
  if (auto* error = std::get_if<Error>(&args)) return std::move(*error);
  auto& json = std::get<text::JsonText>(args);
  const std::size_t bytes = engine::whole_size(json.view());
  const bool reads_whole = workflow.workflow && !workflow.workflow->args_schema.empty();
  const auto lease = reads_whole && call.memory != nullptr && bytes > engine::readable_bytes_max
                         ? call.memory->lease(bytes, call.stop)
                         : nullptr;
  const auto problems = engine::bind_arguments(workflow, std::move(json), &parts);
  if (problems.empty()) return std::nullopt;
  return Error{"bad_arguments", "the workflow " + workflow.name + " refuses its arguments: " +
                                    problems.front().pointer + " " + problems.front().message};
}

/// The body's job measures its timeout itself, as a deadline (G4). Absent if the value is fit.
std::optional<Error> set_timeout(JobDefinition& job, Resolution timeout) {
  if (auto* error = std::get_if<Error>(&timeout)) return std::move(*error);
  const std::string_view json = std::get<text::JsonText>(timeout).view();
  const auto limit = json.starts_with('"') ? text::parse_span(text::unquoted(json)) : std::nullopt;
  const bool is_negative =
      json.starts_with("\"-") && text::parse_span(text::unquoted(json).substr(1));
  if (is_negative || limit == engine::Duration::zero()) {
    return Error{.code = std::string(engine::timed_out_code),
                 .message = "its timeout had passed before it could start"};
  }
  if (!limit) {
    return Error{.code = "bad_arguments",
                 .message = "timeout yields " + std::string(json.substr(0, 60)) +
                            R"(, but must be a duration, such as "5m")"};
  }
  if (job.enclosure && (!job.deadline || limit < job.deadline)) {
    job.deadline = limit;
    job.enclosure->times_out = true;
  }
  return std::nullopt;
}

}  // namespace

void mark_result_as_used(JobDefinition& job) {
  if (!job.output.empty()) return;
  for (const engine::StepIndex last : engine::last_steps(job.steps)) {
    job.steps[last].output_is_used = true;
  }
}

void Iterations::note_hidden_effect(const storage::ChildLine& child) {
  if (std::string fact = hidden_effect_in(call_.reader, child); !fact.empty())
    hidden_effect_ = std::move(fact);
}

engine::Outcome Iterations::completed(engine::Outcome outcome) const {
  if (!hidden_effect_.empty()) outcome.flow.ensure().hidden_effect = hidden_effect_;
  return unseen_events_.returned_with(std::move(outcome));
}

Document Iterations::document() const {
  const engine::CallRequest& request = call_.request;
  const auto output_of = [&request](engine::StepIndex step) {
    const std::string& id = request.flow_job->steps[step].id;
    const auto found = std::ranges::find(request.earlier_outputs, id, &engine::EarlierOutput::step);
    return found == request.earlier_outputs.end() ? std::string_view() : found->output.view();
  };
  // Such a loop evaluates each iteration once, and commits the result with the same call.
  const bool is_evaluated_once = branch_.until && !branch_.body.job && branch_.handlers.empty();
  const auto first_call = is_evaluated_once ? std::nullopt : context_.first_call;
  std::vector<engine::Variable> variables;
  if (call_.step().is_finally) {
    variables.push_back({.name = "outcome", .value = text::child(request.args.view(), "outcome")});
  }
  return {.job = *request.flow_job,
          .id = request.id.job,
          .output_of = output_of,
          .variables = std::move(variables),
          .now = settled_at_.value_or(first_call.value_or(call_.now)),
          .parts = &parts_};
}

Document Iterations::document_of(const Iteration& iteration) {
  Document result = document();
  if (!branch_.repeats()) return result;
  index_ = std::to_string(iteration.index);
  const std::string_view name =
      branch_.for_each ? std::string_view(branch_.for_each->variable) : "previous";
  result.variables = {{"index", index_}, {name, iteration.value}};
  return result;
}

Iteration::State Iterations::state_of(const Iteration& iteration) {
  settled_at_.reset();
  if (const engine::KeptIteration* kept = kept_iteration(continued(), iteration.index)) {
    return Iteration::Done{.output = kept->output, .is_left_out = kept->is_left_out};
  }
  Document document = document_of(iteration);
  Run body = run(branch_.body_at(iteration.index), body_key(branch_, iteration.index),
                 iteration.is_new, document);
  // A timeout or an argument that reads `now` may have failed before, and its handler has started.
  const bool may_have_failed = std::holds_alternative<Iteration::ToStart>(body.state) &&
                               !iteration.is_new && !branch_.handlers.empty();
  if (may_have_failed &&
      call_.reader.child(call_.parent(), {.step = call_.request.step_index,
                                          .key = handler_key(branch_, iteration.index)})) {
    const std::string code(branch_.body.timeout.empty() ? "bad_arguments" : engine::timed_out_code);
    body.state = Iteration::Failed{.error = {.code = code, .message = "it could not start"},
                                   .is_clean = true};
  }
  auto* failed = std::get_if<Iteration::Failed>(&body.state);
  if (!failed || !body.is_rolled_back) return std::move(body.state);
  const engine::Handler* handler = handler_for(failed->error, body.is_in_doubt);
  if (handler == nullptr) return std::move(body.state);
  const std::string error = error_json(failed->error);
  document.variables.push_back({"error", error});
  Run caught =
      run(handler->body, handler_key(branch_, iteration.index), iteration.is_new, document);
  if (auto* again = std::get_if<Iteration::Failed>(&caught.state)) {
    again->is_clean = again->is_clean && failed->is_clean;
  }
  return std::move(caught.state);
}

/// If only the doubt keeps the error from being caught, its message says so.
const engine::Handler* Iterations::handler_for(Error& error, bool is_in_doubt) const {
  bool is_named = false;
  for (const engine::Handler& handler : branch_.handlers) {
    if (!matches(handler.filter, error.code)) continue;
    if (!is_in_doubt || handler.filter.in_doubt) return &handler;
    is_named = true;
  }
  if (is_named) {
    error.message +=
        " (not caught, because it may have taken effect; set in_doubt in the catch to accept that)";
  }
  return nullptr;
}

std::variant<bool, Error> Iterations::is_last(const Iteration& iteration,
                                              const text::JsonText& output) {
  if (!branch_.until) return true;
  Document document = document_of(iteration);
  document.variables.push_back({"output", or_null(output)});
  return engine::evaluate_condition(branch_.until->condition, document);
}

Iterations::Run Iterations::run(const Body& body, const std::string& key, bool is_new,
                                Document& document) {
  const std::size_t bytes_max = call_.limits.output_bytes_max;
  if (body.form == Body::Form::fail) {
    Resolution stated =
        resolve_template(body.fail.view(), document, call_.limits.inline_args_max());
    if (auto* value = std::get_if<text::JsonText>(&stated)) *value = parts_.filled(*value);
    return {Iteration::Failed{stated_error(std::move(stated)), true}};
  }
  text::JsonText output;
  if (body.job) {
    const auto child = is_new ? std::nullopt : children_.take(key);
    if (!child) return start(body, key, document);
    if (!child->outcome) return {Iteration::UnderWay{}};
    if (child->outcome->settled_at) document.now = settled_at_ = child->outcome->settled_at;
    Run result = ended(*child, *child->outcome);
    if (body.output.empty() || !std::holds_alternative<Iteration::Done>(result.state))
      return result;
    output = child->outcome->output;
    document.variables.push_back({"output", or_null(output)});
  }
  Resolution replaced = resolve_template(body.output.view(), document, bytes_max);
  if (body.job) document.variables.pop_back();
  if (auto* value = std::get_if<text::JsonText>(&replaced)) {
    auto too_deep = engine::nesting_error(value->view());
    if (!too_deep) return {Iteration::Done{std::move(*value)}};
    replaced = *std::move(too_deep);
  }
  // The effects of a job that has succeeded still stand, so no handler may repeat them.
  return {Iteration::Failed{std::get<Error>(std::move(replaced)), !body.job, body.job != nullptr},
          !body.job};
}

Iterations::Run Iterations::ended(const storage::ChildLine& child,
                                  const engine::ChildOutcome& outcome) {
  if (outcome.word == engine::JobWord::succeeded) {
    if (outcome.error.code.empty()) return {Iteration::Done{outcome.output}};
    if (outcome.error.code == engine::hidden_effect_code) {
      if (!branch_.for_each) note_hidden_effect(child);  // A for_each reads each result twice.
      return {Iteration::Done{outcome.output}};
    }
    if (outcome.error.code == engine::output_left_out_code) {
      return {.state = Iteration::Done{.is_left_out = true}};
    }
    return {Iteration::Failed{.error = outcome.error, .has_succeeded = true}, false};
  }
  if (!branch_.for_each) note_hidden_effect(child);
  if (outcome.error.code == engine::timed_out_code) unseen_events_.add_body(child.job);
  const Residue residue = residue_of(call_.reader, child.job);
  const bool is_clean =
      outcome.word == engine::JobWord::failed && !residue.has_left && !residue.is_in_doubt;
  return {Iteration::Failed{.error = outcome.error, .is_clean = is_clean, .job = child.job},
          !residue.has_left, residue.is_in_doubt};
}

Iterations::Run Iterations::start(const Body& body, const std::string& key,
                                  const Document& document) {
  const engine::ContinuedBody* earlier = continued_body(continued(), key);
  if (earlier != nullptr && earlier->origin.empty()) {
    return {.state = Iteration::Failed{.error = earlier->caught},
            .is_in_doubt = earlier->is_in_doubt};
  }
  auto child = std::make_shared<JobDefinition>(*body.job);
  if (earlier != nullptr) child->origin = engine::decode_origin(earlier->origin);
  Document present = document;
  present.now = call_.now;  // The child's record keeps its arguments and its timeout.
  // A rehearsal has no workers, and the outputs that it makes up are no labels.
  if (!body.runs_on.empty() && !call_.simulates_waits) {
    Resolution label = engine::resolve_runs_on(body.runs_on, present);
    if (auto* error = std::get_if<Error>(&label)) {
      return {.state = Iteration::Failed{.error = std::move(*error), .is_clean = true}};
    }
    child->runs_on = std::get<text::JsonText>(std::move(label));
  }
  if (body.form == Body::Form::workflow) {
    Resolution args = resolve_template(body.args.view(), present, call_.limits.args_bytes_max);
    if (auto error = bind_workflow(call_, *child, std::move(args), parts_))
      return {Iteration::Failed{*std::move(error), true}};
  } else {
    give_scope(*child, body, document);
  }
  engine::Enclosure enclosure{.is_cleanup = call_.step().is_finally};  // The engine completes it.
  for (const engine::Handler& handler : branch_.handlers) {
    if (&body == &branch_.body) enclosure.catches.push_back(handler.filter);
  }
  // The function that maps a step reads each item's output as it would read the step's (H18).
  if (branch_.for_each && call_.request.is_typed) enclosure.turn.ensure().is_typed = true;
  child->enclosure = std::move(enclosure);
  if (!body.timeout.empty()) {
    auto error = set_timeout(*child, resolve_template(body.timeout.view(), present));
    if (error) {
      const bool may_be_caught = error->code == engine::timed_out_code;
      return {.state = Iteration::Failed{.error = *std::move(error), .is_clean = true},
              .is_rolled_back = may_be_caught};
    }
  }
  child->tenant = call_.request.tenant;
  // A racer of one call may be skipped without an output, and then leaves the race (G3).
  const bool may_leave =
      !branch_.racers.empty() && child->steps.size() == 1 && !child->steps.front().flow;
  if ((call_.step().output_is_used && !may_leave) || !body.output.empty() || branch_.until) {
    mark_result_as_used(*child);
  }
  return {Iteration::ToStart{{.key = key, .definition = std::move(child)}}};
}

void Iterations::give_scope(JobDefinition& child, const Body& body, const Document& document) {
  const auto [known, is_first] = outer_values_.try_emplace(&body);
  if (is_first) known->second = outer_values(body);
  const OuterValues& values = known->second;
  child.args = {};
  if (!values.varying.empty()) child.scope = text::JsonText(project(document, values.varying));
  child.shares_values = values.constant.empty();
  if (!child.shares_values) add_outer_values(child, values.constant);
}

/// The body and the handler share one memo, which is written with the first child that needs it.
Iterations::OuterValues Iterations::outer_values(const Body& body) {
  OuterValues values;
  for (const engine::ValuePath& path : body.reads) {
    if (varies(body, path)) values.varying.push_back(path);
  }
  if (context_.shares_values) return values;
  values.constant = constant_values({&body});
  if (!branch_.repeats() || values.constant.size() <= engine::flow_limits::copied_bytes_max) {
    return values;
  }
  std::vector<const Body*> bodies{&branch_.body};
  for (const engine::Handler& handler : branch_.handlers) bodies.push_back(&handler.body);
  new_shared_values_ =
      text::JsonText(bodies.size() == 1 ? values.constant : constant_values(bodies));
  context_.shares_values = true;
  values.constant.clear();
  return values;
}

bool Iterations::varies(const Body& body, const engine::ValuePath& path) const {
  const std::string& name = path.front();
  if (name == "error" && !branch_.handlers.empty() && &body != &branch_.body) return true;
  if (!branch_.repeats()) return false;
  return name == "index" || name == (branch_.for_each ? branch_.for_each->variable : "previous");
}

std::string Iterations::constant_values(const std::vector<const Body*>& bodies) const {
  std::set<engine::ValuePath> paths;
  for (const Body* body : bodies) {
    for (const engine::ValuePath& path : body->reads) {
      if (!varies(*body, path)) paths.insert(path);
    }
  }
  return project(document(), std::vector(paths.begin(), paths.end()));
}

void Iterations::note_first_call() {
  if (!context_.first_call && may_read_now(branch_)) context_.first_call = call_.now;
}

}  // namespace stepd::flow
