#include "host/core/definition/validate.hpp"

#include <algorithm>
#include <boost/json/monotonic_resource.hpp>
#include <boost/json/value.hpp>
#include <cmath>
#include <limits>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "base/json/completed.hpp"
#include "base/json/json_cursor.hpp"
#include "base/json/json_place.hpp"
#include "base/json/json_value.hpp"
#include "base/schema/schema.hpp"
#include "base/text/spelling.hpp"
#include "base/time/span.hpp"
#include "host/core/definition/argument_check.hpp"
#include "host/core/definition/argument_syntax.hpp"
#include "host/core/definition/arguments.hpp"
#include "host/core/definition/flow_check.hpp"
#include "host/core/definition/ignored_settings.hpp"
#include "host/core/definition/lint.hpp"
#include "host/core/definition/reference.hpp"
#include "host/core/definition/reference_check.hpp"
#include "host/core/definition/secret_check.hpp"
#include "host/core/definition/step_graph.hpp"
#include "host/core/definition/step_snapshot.hpp"
#include "host/core/definition/transaction_check.hpp"
#include "model/http_connection.hpp"
#include "model/name_check.hpp"
#include "model/plugin_grants.hpp"

namespace stepd::engine {
namespace {

namespace json = boost::json;

// What stands at the top of every pointer.
constexpr text::Place root;

constexpr StepIndex no_step = std::numeric_limits<StepIndex>::max();

/// A text without a dollar, or an escape that could be one, holds neither references nor literals.
bool may_hold_references(std::string_view text) {
  return text.find('$') != std::string_view::npos || text.find("\\u") != std::string_view::npos;
}

bool holds_literal(const json::value& value) {
  if (const json::array* array = value.if_array())
    return std::ranges::any_of(*array, holds_literal);
  const json::object* object = value.if_object();
  return object && (object->contains("$literal") ||
                    std::ranges::any_of(
                        *object, [](const auto& each) { return holds_literal(each.value()); }));
}

/// A worker checks the shape of its arguments itself (U4), but may leave their values to the host.
bool is_refused_by_worker(const text::Problem& problem) {
  return problem.code == "unknown_member" || problem.code == "missing_member" ||
         problem.code == "wrong_type";
}

class Judge {
 public:
  Judge(JobDefinition definition, const Catalogue& catalogue, const PolicyDefaults& defaults,
        const Limits& limits, Sender sender, const Nesting& nesting)
      : job_(std::move(definition)),
        catalogue_(catalogue),
        defaults_(defaults),
        limits_(limits),
        sender_(sender),
        nesting_(nesting) {}

  Validated validated() &&;

 private:
  void names();
  void name(std::string_view name, const text::Place& place);
  void word(std::string_view word, const text::Place& place, std::string_view what);
  bool length(std::string_view text, const text::Place& place);
  void size(const text::JsonText& text, std::size_t bytes_max, const text::Place& place);
  void ids();
  [[nodiscard]] bool knows_predecessors();
  void order(const StepGraph& graph);
  void pivot(const StepGraph& graph);

  void contents(const StepGraph& graph);
  void arguments(ReferenceCheck& references);
  void step(StepIndex index, ReferenceCheck& references);
  void flow(StepIndex index, const StepGraph& graph, ReferenceCheck& references);
  void policy(const RetryOverrides& retry, const text::Place& place);
  void span(const std::optional<Duration>& span, const text::Place& place);
  void type(StepDefinition& step, const text::Place& place);
  void args(StepIndex index, ReferenceCheck& references, const text::Place& place);
  void runs_on(StepIndex index, ReferenceCheck& references, const text::Place& place);
  void output(ReferenceCheck& references);

  void unknown_type(std::string_view type, const text::Place& place);
  void append(std::vector<text::Problem> warnings) {
    for (text::Problem& warning : warnings) findings_.warn(std::move(warning));
  }

  void refuse(const text::Place& place, std::string_view code, std::string message) {
    add({std::string(code), place.pointer(), std::move(message)});
  }
  void add(text::Problem problem) { findings_.refuse(std::move(problem)); }

  JobDefinition job_;
  const Catalogue& catalogue_;
  const PolicyDefaults& defaults_;
  const Limits& limits_;
  const Sender sender_;
  const Nesting nesting_;
  json::monotonic_resource memory_;
  StepsById by_id_;
  std::optional<StepIndex> pivot_;
  Findings findings_;
  std::set<std::string> unknown_types_;  // warned of already
};

Validated Judge::validated() && {
  job_.secrets.clear();
  if (job_.transaction) {
    span(job_.transaction->check_after, root.at("transaction").at("check_after"));
    if (auto problem = complete_transaction(job_, catalogue_)) add(*std::move(problem));
  }
  names();
  const text::Place steps = root.at("steps");
  if (job_.steps.empty()) {
    refuse(steps, "no_steps", "must hold at least one step");
  } else if (job_.steps.size() >
             limits_.steps_max + (job_.transaction ? 1 : 0) + (finally_of(job_) ? 1 : 0)) {
    refuse(steps, "too_many_steps",
           "has " + std::to_string(job_.steps.size()) + " steps; the limit is " +
               std::to_string(limits_.steps_max) +
               ": split it into several jobs, or raise steps_max in [limits]");
  } else {
    ids();
    if (knows_predecessors()) {
      const StepGraph graph(job_.steps);
      order(graph);
      if (graph.cycle().empty()) contents(graph);
    }
  }
  return {std::move(job_), std::move(findings_.problems), std::move(findings_.warnings)};
}

void Judge::contents(const StepGraph& graph) {
  ReferenceCheck references({job_, graph, by_id_, catalogue_, nesting_.outer});
  if (job_.workflow || !job_.tags.empty() || !job_.args_template.empty() || !job_.runs_on.empty()) {
    const std::size_t before = findings_.problems.size();
    arguments(references);
    if (findings_.problems.size() != before) return;
  }
  for (StepIndex index = 0; index < job_.steps.size(); ++index) {
    const StepDefinition& each = job_.steps[index];
    if (!each.flow) step(index, references);
    if (each.flow || each.compensation) flow(index, graph, references);
  }
  output(references);
  if (uses_control_flow(job_)) {
    for (const StepIndex used : references.used()) job_.steps[used].output_is_used = true;
  }
  if (!findings_.problems.empty()) return;
  append(lint(job_, graph));
  warn_of_ignored_settings(job_, graph, nesting_, findings_);
}

/// Arguments that are known now are checked first: their defaults count for every reference.
void Judge::arguments(ReferenceCheck& references) {
  references.check_template(job_.args_template, "/args", {.time = Site::Time::message}, findings_);
  if (!job_.tags.empty()) {
    for (text::Problem& problem : check_tag_names(job_.tags)) add(std::move(problem));
    // Missing arguments are reported when the tags are resolved, after defaults are filled in.
    const Site site{.time = Site::Time::acceptance, .is_in_handler = true};
    references.check_template(job_.tags, "/tags", site, findings_);
  }
  references.check_template(job_.runs_on, "/runs_on",
                            {.time = Site::Time::acceptance, .is_in_handler = true}, findings_);
  const bool come_later =
      job_.args.empty() && (job_.workflow || job_.message || !job_.args_template.empty());
  if (come_later || !findings_.problems.empty()) return;
  if (job_.workflow && may_hold_references(job_.args.view())) {
    for (const Reference& secret : references_in(text::value_of(job_.args.view())).secrets) {
      add({"not_allowed", "/args" + secret.pointer,
           "names a secret, which a workflow's arguments cannot do; name it in the step that uses "
           "it"});
    }
  }
  for (text::Problem& problem : bind_arguments(job_, job_.args)) add(std::move(problem));
}

void Judge::names() {
  name(job_.name, root.at("name"));
  name(job_.key, root.at("key"));
  if (job_.expressions && job_.key.contains("${args")) {
    findings_.warn(
        {"placeholder_in_string", "/key",
         "has a placeholder, but a key is not evaluated; write its value, or use --key"});
  }
  if (!is_word(job_.tenant) || job_.tenant.size() > limits_.name_bytes_max) {
    refuse(root, "bad_name",
           "the tenant " + text::in_quotes(job_.tenant.substr(0, 60)) +
               " is none: it has letters, digits, '_', '-' and '.', at most " +
               std::to_string(limits_.name_bytes_max) + " of them");
  }
  size(job_.args, limits_.args_bytes_max, root.at("args"));
  size(job_.output, limits_.inline_args_max(), root.at("output"));
  span(job_.deadline, root.at("deadline"));
}

void Judge::name(std::string_view name, const text::Place& place) {
  if (length(name, place) && !is_printable(name)) {
    refuse(place, "bad_name", "must not hold control characters");
  }
}

void Judge::word(std::string_view word, const text::Place& place, std::string_view what) {
  if (word.empty()) {
    return refuse(place, "missing_member",
                  "is missing or empty; give the step " + std::string(what));
  }
  if (length(word, place) && !is_word(word)) {
    refuse(place, "bad_name",
           "may hold letters, digits, '_', '-' and '.' only, not " + text::in_quotes(word));
  }
}

bool Judge::length(std::string_view text, const text::Place& place) {
  if (text.size() <= limits_.name_bytes_max) return true;
  refuse(place, "too_long",
         "has " + std::to_string(text.size()) + " bytes; the limit is " +
             std::to_string(limits_.name_bytes_max));
  return false;
}

void Judge::size(const text::JsonText& text, std::size_t bytes_max, const text::Place& place) {
  if (text.view().size() <= bytes_max) return;
  refuse(place, "too_large",
         "has " + std::to_string(text.view().size()) + " bytes; the limit is " +
             std::to_string(bytes_max) +
             ": store large content elsewhere and pass a reference to it, or raise args_bytes_max "
             "in [limits]");
}

void Judge::ids() {
  const text::Place steps = root.at("steps");
  by_id_.reserve(job_.steps.size());
  for (StepIndex index = 0; index < job_.steps.size(); ++index) {
    const StepDefinition& step = job_.steps[index];
    const text::Place here = steps.at(std::size_t{index});
    word(step.id, here.at("id"), "an id, unique in the job");
    word(step.type, here.at("step"), "a step type, such as \"demo.greet\"");
    if (step.id.empty()) continue;
    const auto [first, fresh] = by_id_.emplace(step.id, index);
    if (!fresh) {
      refuse(here.at("id"), "duplicate_step",
             "is the id " + text::in_quotes(step.id) + " of the step at /steps/" +
                 std::to_string(first->second) + " already; give each step its own");
    }
  }
}

bool Judge::knows_predecessors() {
  const text::Place steps = root.at("steps");
  const std::size_t before = findings_.problems.size();
  std::vector<StepIndex> named_by(job_.steps.size(), no_step);  // last
  for (StepIndex index = 0; index < job_.steps.size(); ++index) {
    const text::Place step = steps.at(std::size_t{index});
    const text::Place after = step.at("after");
    for (std::size_t at = 0; at < job_.steps[index].after.size(); ++at) {
      const StepIndex predecessor = job_.steps[index].after[at];
      if (predecessor >= job_.steps.size()) {
        refuse(after.at(at), "unknown_step", "is not a step of this job");
      } else if (std::exchange(named_by[predecessor], index) == index) {
        refuse(after.at(at), "repeated_element", "names a step that is already in this list");
      }
    }
  }
  return findings_.problems.size() == before;
}

void Judge::order(const StepGraph& graph) {
  if (graph.cycle().empty()) return pivot(graph);
  std::string way;
  for (const StepIndex index : graph.cycle()) way += job_.steps[index].id + " → ";
  const text::Place steps = root.at("steps");
  const text::Place step = steps.at(std::size_t{graph.cycle().front()});
  refuse(step.at("after"), "cycle",
         "forms a cycle: " + way + job_.steps[graph.cycle().front()].id +
             "; remove one of these dependencies from after");
}

void Judge::pivot(const StepGraph& graph) {
  const text::Place steps = root.at("steps");
  const auto found = pivot_of(job_.steps);
  if (!found) return;
  const StepIndex pivot = *found;
  pivot_ = pivot;
  const std::string& first = job_.steps[pivot].id;
  for (StepIndex index = 0; index < job_.steps.size(); ++index) {
    if (index == pivot) continue;
    const text::Place here = steps.at(std::size_t{index});
    if (job_.steps[index].pivot) {
      refuse(here.at("pivot"), "several_pivots",
             "is a second point of no return: the step " + text::in_quotes(first) +
                 " is one already; " + "leave pivot out of one of the two");
    }
    if (!graph.precedes(index, pivot) && !graph.precedes(pivot, index)) {
      refuse(here.at("after"), "beside_pivot",
             "leaves the step neither before nor after the pivot " + text::in_quotes(first) +
                 ", so it is undefined whether the step can be compensated; name the pivot in its "
                 "after, or the step in the pivot's");
    }
  }
}

void Judge::flow(StepIndex index, const StepGraph& graph, ReferenceCheck& references) {
  const bool follows_pivot =
      pivot_ && !may_be_skipped(job_.steps[*pivot_]) && graph.precedes(*pivot_, index);
  const auto validate_body = [this](JobDefinition body, const Nesting& nesting) {
    return Judge(std::move(body), catalogue_, defaults_, limits_, sender_, nesting).validated();
  };
  SharedFlow checked = check_flow({.job = job_,
                                   .step = index,
                                   .past_pivot = nesting_.past_pivot || follows_pivot,
                                   .is_in_cleanup = nesting_.is_in_cleanup,
                                   .references = references,
                                   .validate_body = validate_body},
                                  findings_);
  StepDefinition& step = job_.steps[index];
  if (!step.flow) {
    const auto is_output = [](const ValuePath& path) { return path.front() == "output"; };
    step.output_is_used = std::ranges::any_of(checked->branches.front().body.reads, is_output);
    step.compensation = std::move(checked);
    return;
  }
  step.flow = std::move(checked);
  step.args = text::JsonText("{}");
  step.args_have_references = true;
  step.snapshot = snapshot_of_flow(step);
}

void Judge::step(StepIndex index, ReferenceCheck& references) {
  StepDefinition& step = job_.steps[index];
  const text::Place steps = root.at("steps");
  const text::Place here = steps.at(std::size_t{index});
  policy(step.retry, here.at("retry"));
  policy(step.compensate_retry, here.at("compensate_retry"));
  span(step.timeout, here.at("timeout"));
  span(step.heartbeat, here.at("heartbeat"));
  span(step.compensate_timeout, here.at("compensate_timeout"));
  if (step.timeout || step.retry.attempts_max) obey_settings(step, catalogue_.find(step.type));
  type(step, here);
  if (!step.condition.empty()) {
    references.check_expression({here.at("if").pointer(), step.condition}, {.step = index},
                                findings_);
  }
  args(index, references, here);
  if (!step.runs_on.empty()) runs_on(index, references, here.at("runs_on"));
}

/// The host's own function passes the label on to its operations.
void Judge::runs_on(StepIndex index, ReferenceCheck& references, const text::Place& place) {
  const StepDefinition& step = job_.steps[index];
  Site site{.step = index};
  if (!step.condition.empty()) site.conditions = site.guards = {step.condition};
  references.check_template(step.runs_on, place.pointer(), site, findings_);
  const StepType* type = catalogue_.find(step.type);
  if (type == nullptr || type->is_of_workers() || type->is_function) return;
  refuse(place, "not_allowed",
         "selects a worker, but stepd itself runs " + step.type +
             "; remove runs_on, or serve the plugin with `stepd worker` instead");
}

void Judge::policy(const RetryOverrides& retry, const text::Place& place) {
  span(retry.initial, place.at("initial"));
  span(retry.max, place.at("max"));
  if (retry.initial && retry.max && *retry.initial > *retry.max) {
    refuse(place.at("initial"), "out_of_range", "must not be longer than the longest wait, max");
  }
  if (retry.multiplier && !(*retry.multiplier >= 1 && *retry.multiplier <= 1000)) {
    refuse(place.at("multiplier"), "out_of_range", "must lie between 1 and 1000");
  }
  if (retry.jitter && !(*retry.jitter >= 0 && *retry.jitter <= 1)) {
    refuse(place.at("jitter"), "out_of_range", "must lie between 0 and 1: a fraction of the wait");
  }
}

void Judge::span(const std::optional<Duration>& span, const text::Place& place) {
  if (!span || (*span > Duration::zero() && *span <= text::span_max)) return;
  refuse(place, "out_of_range", "must be greater than zero and at most 100 years");
}

void Judge::type(StepDefinition& step, const text::Place& place) {
  const StepType* type = catalogue_.find(step.type);
  step.snapshot.reset();
  if (type == nullptr) {
    return unknown_type(step.type, place.at("step"));
  }
  if (type->message_saga) {
    return refuse(place.at("step"), "message_saga",
                  "is " + step.type +
                      ", a message saga, which cannot be a step of a job: publish the message that "
                      "starts it");
  }
  step.snapshot = snapshot_of(*type, step, defaults_, job_);
  const bool is_saga = type->kind == StepKind::saga || step.compensation;
  if (is_saga && !merged(defaults_.saga, type->retry, step.retry).ends()) {
    const text::Place retry = place.at("retry");
    refuse(retry.at("attempts_max"), "endless_saga_retry",
           "must be a number: " + step.type +
               " is a saga step, and a saga that retries forever never rolls back");
  }
}

void Judge::unknown_type(std::string_view type, const text::Place& place) {
  if (type.empty() || findings_.warnings.size() >= text::problems_max) return;
  if (!unknown_types_.emplace(type).second) return;
  std::string near;
  if (findings_.warnings.size() < text::suggestions_max) {
    std::vector<std::string_view> names;
    for (const auto& [name, known] : catalogue_.types) names.push_back(name);
    near = text::suggestion(type, names);
  }
  const bool has_settings = std::ranges::any_of(job_.steps, [type](const StepDefinition& step) {
    return step.type == type &&
           (step.timeout || step.heartbeat || step.compensate_timeout ||
            step.retry != RetryOverrides{} || step.compensate_retry != RetryOverrides{});
  });
  findings_.warnings.push_back(
      {std::string(unknown_step_type_code), place.pointer(),
       "no loaded plugin offers the step type " + text::in_quotes(type) + near +
           ": the step would wait until a worker, plugin or step server offers it" +
           (has_settings ? ". It is not checked for settings without effect" : "")});
}

void Judge::args(StepIndex index, ReferenceCheck& references, const text::Place& place) {
  StepDefinition& step = job_.steps[index];
  const text::Place here = place.at("args");
  if (step.args.empty()) step.args = text::JsonText("{}");
  const std::size_t before = findings_.problems.size();
  const bool is_wait = step.type.starts_with("wait.");
  size(step.args, is_wait ? limits_.inline_args_max() : limits_.args_bytes_max, here);
  if (findings_.problems.size() != before) return;
  if (std::string refusal = connection_refusal(job_, step, catalogue_); !refusal.empty()) {
    add(text::Problem{std::string(unknown_connection_code), here.pointer() + "/connection",
                      std::move(refusal)});
    return;
  }
  if (auto refusal = grant_refusal(catalogue_.grants, job_.tenant, step.type, step.args.view())) {
    refusal->pointer.insert(0, here.pointer());
    return add(*std::move(refusal));
  }
  const StepType* type = catalogue_.find(step.type);
  const bool has_schema = type && !type->args_schema.empty();
  step.args_have_references = false;
  const bool may_refer = may_hold_references(step.args.view());
  if (!has_schema && !may_refer) return;

  json::value value = text::value_of(step.args.view(), &memory_);
  if (may_refer) {
    References found = references_in(value, job_.expressions);
    const bool evaluates = job_.expressions && !found.expressions.empty();
    step.args_have_references = !found.found.empty() || evaluates || holds_literal(value);
    if (evaluates) mask_expressions(value);
    references.mark_secrets(found);
    for (text::Problem& problem : take_secrets(job_, index, found, catalogue_, here.pointer())) {
      add(std::move(problem));
    }
    Site site{.step = index, .taker = type};
    if (!step.condition.empty()) site.conditions = site.guards = {step.condition};
    references.check(std::move(found), here.pointer(), site, findings_);
    if (findings_.problems.size() != before) return;
  }
  if (!has_schema) return;
  text::SchemaVerdict verdict =
      text::check_and_complete(value, type->args_schema,
                               {.pointer = here.pointer(),
                                .references_fit = step.args_have_references,
                                .secrets_fit = !job_.secrets.empty()});
  if (!verdict.problems.empty() && sender_ == Sender::knows_code && type->is_of_workers() &&
      std::ranges::all_of(verdict.problems, is_refused_by_worker)) {
    return;
  }
  for (text::Problem& problem : verdict.problems) {
    // The warning that an expression is passed on as data explains this problem.
    const auto cause =
        std::ranges::find(findings_.warnings, problem.pointer, &text::Problem::pointer);
    if (cause != findings_.warnings.end() && cause->code == "expressions_off") {
      problem.message.append("; it ").append(cause->message);
    }
    add(std::move(problem));
  }
  if (verdict.completed && !step.args_have_references)
    step.args = text::JsonText(text::completed(step.args.view(), value));
}

void Judge::output(ReferenceCheck& references) {
  if (job_.output.empty() || !may_hold_references(job_.output.view())) return;
  references.check(references_in(text::value_of(job_.output.view(), &memory_), job_.expressions),
                   "/output", {}, findings_);
}

}  // namespace

Validated validate(JobDefinition definition, const Catalogue& catalogue,
                   const PolicyDefaults& defaults, const Limits& limits, Sender sender) {
  // These jobs are recorded without parts (Z7).
  const bool is_whole = definition.is_own || definition.dtm != DtmType::none ||
                        (definition.admission && definition.admission->schedule);
  Limits own = limits;
  if (is_whole) own.args_bytes_max = limits.inline_args_max();
  Validated validated =
      Judge(std::move(definition), catalogue, defaults, own, sender, {}).validated();
  validated.definition.has_stable_keys = may_run_functions(validated.definition);
  validated.definition.escapes_insertions = needs_escaping(validated.definition);
  return validated;
}

}  // namespace stepd::engine
