#include "host/core/rules/why.hpp"

#include <algorithm>
#include <array>

#include "base/json/json_cursor.hpp"
#include "base/time/span.hpp"
#include "host/core/rules/admission_rules.hpp"
#include "host/core/rules/body_rules.hpp"
#include "host/core/rules/build_advice.hpp"
#include "host/core/rules/deadline_reason.hpp"
#include "host/core/rules/dtm_verbs.hpp"
#include "host/core/rules/failed_login.hpp"
#include "host/core/rules/function_cleanup.hpp"
#include "host/core/rules/function_rules.hpp"
#include "host/core/rules/job_machine.hpp"
#include "host/core/rules/label_choice.hpp"
#include "host/core/rules/label_rules.hpp"
#include "host/core/rules/multi_wait.hpp"
#include "host/core/rules/pool_rules.hpp"
#include "host/core/rules/request_rules.hpp"
#include "host/core/rules/rules.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "model/built_in_operation.hpp"
#include "model/flow.hpp"
#include "model/function_instance.hpp"
#include "model/left_out.hpp"
#include "model/names.hpp"
#include "model/no_process.hpp"
#include "model/shared_catalogue.hpp"
#include "model/worker_pool.hpp"

namespace stepd::engine {
namespace {

/// These bundled step types suspend only while they wait for a connection.
bool uses_database(std::string_view type) {
  constexpr auto types = std::to_array<std::string_view>(
      {"mariadb.query", "mariadb.sql", "mongodb.run", "postgres.query", "postgres.sql",
       "sqlite.query", "sqlite.sql"});
  return std::ranges::count(types, type) != 0;
}

std::string what_it_does(Phase phase) {
  switch (phase) {
    case Phase::execute:
      return "run";
    case Phase::probe:
      return "probe whether it took effect";
    case Phase::compensate:
      return "run its compensation";
  }
  return "run";
}

/// "; 2 of 3 so far", as far as they were counted.
std::string settled_of(std::span<const ChildCounts> children, StepIndex step) {
  const auto counts = std::ranges::find(children, step, &ChildCounts::step);
  if (counts == children.end()) return {};
  return "; " + std::to_string(counts->settled) + " of " + std::to_string(counts->spawned) +
         " so far";
}

std::string waiting_for_host(const JobState& job, StepIndex step, const StepType& build) {
  const bool is_bound =
      job.steps[step].phase != Phase::execute && job.steps[step].bound_to == build.module;
  return "waiting for a host that has step type " + build.name + " of plugin " + build.plugin +
         (is_bound ? ", the build that executed the step" : "");
}

std::string pause_in_words(const JobState& job) {
  return is_paused_from_above(job) ? "the job is paused with a job above it; resume that job"
                                   : "the job is paused; resume it";
}

/// The builds of one step type alone.
Catalogue builds_of(const std::string& type, const Catalogue& catalogue) {
  Catalogue builds;
  if (const StepType* loaded = catalogue.find(type)) builds.types.emplace(type, *loaded);
  const auto earlier = catalogue.earlier_builds(type);
  builds.earlier[type].assign(earlier.begin(), earlier.end());
  return builds;
}

/// One answer for each condition a step can be in; steps at an end have none.
class StepReason {
 public:
  StepReason(const JobState& job, StepIndex step, const Catalogue& catalogue,
             std::span<const ChildCounts> children, const Permit* awaited)
      : job_(job),
        index_(step),
        state_(job.steps[step]),
        catalogue_(catalogue),
        children_(children),
        awaited_(awaited) {}

  Reason operator()(const Ready&) const {
    const std::string& type = job_.definition->steps[index_].type;
    const Obstacle found = obstacle(job_, index_, catalogue_);
    const bool has_predecessor = awaited_ != nullptr && awaited_->slot == order_slot;
    if (has_predecessor && found != Obstacle::paused) return of_permit();
    if (auto about_workers = of_workers(found)) return *std::move(about_workers);
    switch (found) {
      case Obstacle::paused:
        return reason("paused", pause_in_words(job_));
      case Obstacle::bodies:
        return reason("waiting_for_skipped_bodies",
                      "waiting until the bodies of a skipped step have settled");
      case Obstacle::type_missing:
        if (!catalogue_.find(type)) {
          const auto earlier = catalogue_.earlier_builds(type);
          if (!earlier.empty() && earlier.front().withdrawn) {
            return reason("waiting_for_type",
                          "waiting for step type " + type + version() +
                              ": no loaded plugin provides it; the file of " +
                              earlier.front().type.plugin + " was removed, refused or rolled back",
                          std::nullopt, {{"list_plugins"}});
          }
          return reason("waiting_for_type",
                        "waiting for step type " + type + version() +
                            ": no loaded plugin provides it; add one to the "
                            "plugins folder, or start its step server or worker");
        }
        break;
      case Obstacle::version_unfit:
        return reason("waiting_for_version", "waiting for step type " + type + version() +
                                                 ": the loaded plugin provides version " +
                                                 std::to_string(catalogue_.find(type)->version) +
                                                 ", which is not compatible; deploy a build that "
                                                 "accepts the job's version");
      case Obstacle::build_missing:
        return reason("waiting_for_build",
                      "waiting for the build of step type " + type + version() +
                          " that was loaded when the job was accepted (pin exact): it is no longer "
                          "loaded; " +
                          advice_on_missing_build(job_, index_));
      case Obstacle::gate:
        return at_gate();
      case Obstacle::elsewhere:
        if (awaited_ != nullptr) break;
        return reason("waiting_for_host",
                      waiting_for_host(job_, index_, *build_for(job_, index_, catalogue_)));
      case Obstacle::none:
        break;
    }
    if (awaited_ != nullptr) return of_permit();
    return reason("ready", "waiting for a free slot to " + what_it_does(state_.phase));
  }
  Reason operator()(const Running& running) const {
    constexpr const char* silence =
        ", and has given no sign of life for an hour. If it hangs, restart its worker or plugin, "
        "or abandon the step. State a timeout or send heartbeats, so that stepd can tell";
    return reason("running", "call " + std::to_string(running.call) + ", attempt " +
                                 std::to_string(state_.attempts + 1) + ", is running (" +
                                 std::string(name_of(state_.phase)) + ")" +
                                 suspicion_in_words(state_) + (state_.is_silent ? silence : ""));
  }
  Reason operator()(const Stopping& stopping) const {
    return reason(
        "stopping",
        "call " + std::to_string(stopping.call) + " was asked to stop (" +
            std::string(name_of(stopping.cause)) +
            ") and has not returned yet; the step cannot continue until it returns" +
            (state_.attention && is_pool_build(state_.module) ? ". If it hangs, restart its worker"
                                                              : ""));
  }
  Reason operator()(const Retrying& retrying) const {
    if (auto found = without_attempt(retrying)) return *std::move(found);
    const StepTypeSnapshot& type = known_snapshot(job_, index_);
    const RetryPolicy& policy = policy_of(type, state_.phase);
    const std::string of =
        state_.attempts < policy.attempts_max ? " of " + std::to_string(policy.attempts_max) : "";
    const std::string_view whose = state_.phase == Phase::compensate ? "compensation " : "";
    const std::string what =
        state_.lost_in_row != 0
            ? "the last " + std::string(whose) + "call was interrupted"
            : std::string(whose) + "attempt " + std::to_string(state_.attempts) + of + " failed";
    std::string message = what + (state_.ran_on ? " on worker " + state_.ran_on->last : "") + " (" +
                          in_words(state_.last_error) + "); a retry is scheduled";
    message += state_.attention && !type.is_function ? ". It asks for attention" : "";
    message += advice_on_fixed_build(job_, index_, catalogue_, state_.last_error);
    message += advice_on_timeout(job_, index_, catalogue_);
    if (type.is_function && !mistyped_event(state_).empty()) {
      return reason("retrying",
                    message + ". If the type is wrong, deploy a fix. If the event is wrong, a " +
                        "retry sets it aside and waits for another",
                    retrying.due.at, {{"retry_job", to_text(job_.id)}});
    }
    if (type.is_function && !job_.backward && !is_run_by_host(job_, index_) &&
        state_.lost_in_row == 0) {
      message += ". A bug in a function rolls nothing back: " + advice_on_bug(job_, index_);
    } else if (state_.attention && job_.past_pivot && !cleans_up(*job_.definition)) {
      message += ". After the pivot a step is retried without end: fix the cause, or skip the step";
    } else if (const auto schedule = schedule_held_by(*job_.definition);
               schedule && state_.attention) {
      message += ". Schedule " + *schedule + " starts no other job until this one has settled";
    }
    return of_retry(std::move(message), policy, retrying.due.at);
  }
  Reason operator()(const Suspended& suspended) const {
    const Wait& wait = suspended.wait;
    const auto until = wait.due ? std::optional(wait.due->at) : std::nullopt;
    if (asks_database()) {
      return reason("prepared",
                    "waiting until its transaction on \"" + database() +
                        "\" is committed and the job is submitted; without a submit, stepd checks "
                        "the database",
                    until);
    }
    if (is_instance(job_)) {
      return reason("waiting_for_message",
                    "waiting for the next message with correlation id \"" +
                        job_.definition->message->correlation + "\"" + timeout_in_words(),
                    until);
    }
    if (wait.takes_event && is_dtm_transaction(*job_.definition)) {
      return reason("waiting_for_event", "waiting for the DTM client to submit or abort", until);
    }
    if (calls_instance(*job_.definition) && wait.takes_event) return of_call();
    if (wait.takes_event) return of_event(wait, until);
    if (has_bodies(job_, index_)) return of_flow(wait, until);
    if (wait.children) {
      const bool for_all = wait.children->until == ChildWait::Until::all_settled;
      return reason(
          "waiting_for_children",
          std::string("waiting until ") +
              (for_all ? "all child jobs have settled" : "another child job has settled") +
              settled_of(children_, index_),
          until, {{"list_children", to_text(job_.id)}});
    }
    if (uses_database(job_.definition->steps[index_].type)) {
      return reason("waiting_for_connection",
                    "waiting for a connection to the database " +
                        std::string(text::child(args_of(job_, index_).view(), "database")) +
                        ", because other steps use all that they may; this uses no attempt",
                    until);
    }
    return reason("suspended",
                  wait.key.empty() ? "suspended until its wake-up time"
                                   : "sleeping (" + wait.key + ") until its wake-up time",
                  until);
  }
  Reason operator()(const Parked& parked) const {
    const std::string job = to_text(job_.id);
    Hints hints{{"retry_job", job}};
    if (!is_instance(job_) && (undoes() || !is_request(*job_.definition))) {
      hints.push_back({"skip_step", job});
      hints.push_back({"resolve_step", job});
    }
    if (!undoes() && !job_.past_pivot) hints.push_back({"abandon_step", job});
    // A function's retry repeats no effect, and a saga's instance cannot be resolved.
    if (parked.error.code == output_too_large_code && !is_function(job_, index_) &&
        !is_instance(job_) && !undoes()) {
      hints.erase(hints.begin());
      return reason("parked",
                    "parked (" + std::string(name_of(parked.reason)) + ": " +
                        in_words(parked.error) +
                        "); the step has had its effect, which another call would repeat: resolve "
                        "it with a smaller output; needs an operator's decision",
                    std::nullopt, std::move(hints));
    }
    const bool has_changed = awaits_untried_build(parked);
    const bool takes_fix = has_changed && !is_pinned_to_plugin(job_, index_);
    const char* fix = "a deploy of code that fits (and a retry, if only settings change), or ";
    const bool accepts = !parked_change(state_).empty();
    const char* decision = accepts
                               ? "a retry with --accept-arguments, which keeps the recorded results"
                               : "an operator's decision";
    if (accepts) hints.resize(1);
    const std::string why = has_changed ? parked.error.message : in_words(parked.error);
    Reason found = reason(
        "parked",
        "parked (" + std::string(name_of(parked.reason)) + (why.empty() ? "" : ": ") + why + ")" +
            advice_on_fixed_build(job_, index_, catalogue_, parked.error) + "; needs " +
            (takes_fix ? fix : "") + decision + advice_on_doubt(job_, index_, parked.error),
        std::nullopt, std::move(hints));
    found.accepts_arguments = accepts;
    return found;
  }
  Reason operator()(const Pending&) const { return nothing(); }
  Reason operator()(const Succeeded&) const { return nothing(); }
  Reason operator()(const Skipped&) const { return nothing(); }
  Reason operator()(const Abandoned&) const { return nothing(); }
  Reason operator()(const Never&) const { return nothing(); }
  Reason operator()(const Compensated&) const { return nothing(); }
  Reason operator()(const Left&) const { return nothing(); }

 private:
  [[nodiscard]] Reason of_permit() const {
    const std::string& owner = awaited_->owner.name;
    if (awaited_->slot == order_slot && is_request(*job_.definition)) {
      return reason("waiting_for_predecessor", "waiting until " + owner + ' ' +
                                                   text::in_quotes(awaited_->key.value_or("")) +
                                                   " has answered its earlier requests");
    }
    if (awaited_->slot == order_slot) {
      return reason("waiting_for_predecessor",
                    "waiting until " + owner +
                        " has handled the earlier messages with the correlation id " +
                        text::in_quotes(awaited_->key.value_or("")));
    }
    if (awaited_->slot == return_slot) {
      return reason("waiting_for_queue",
                    "waiting to have its place in queue " + owner + " back after a failure");
    }
    return reason("waiting_for_limit", "waiting for a permit of limit " + owner + awaited_key());
  }

  [[nodiscard]] Reason of_retry(std::string message, const RetryPolicy& policy,
                                TimePoint next) const {
    Reason found = reason("retrying", std::move(message), next);
    found.gives_up_at = end_of_attempts(policy, next);
    return found;
  }

  /// Returns when the last attempt starts if the calls take no time, or else the job's deadline if
  /// that is earlier. The result is absent for retries that are endless, or as good as that.
  [[nodiscard]] std::optional<TimePoint> end_of_attempts(const RetryPolicy& policy,
                                                         TimePoint next) const {
    constexpr std::uint32_t attempts_counted_max = 10'000;
    if (state_.phase != Phase::execute || !policy.ends() || is_retried_past_limit(job_, index_) ||
        policy.attempts_max > attempts_counted_max) {
      return std::nullopt;
    }
    Duration waits{};
    for (std::uint32_t made = state_.attempts + 1; made < policy.attempts_max; ++made) {
      waits += backoff(policy, made, {job_.id, index_});
      if (waits > text::span_max) return std::nullopt;
    }
    const auto deadline = job_.deadline_passed ? std::nullopt : deadline_of(job_);
    return std::min(next + waits, deadline.value_or(TimePoint::max()));
  }

  [[nodiscard]] std::optional<Reason> of_workers(Obstacle found) const {
    std::string type = job_.definition->steps[index_].type;
    const StepType* loaded = catalogue_.find(type);
    const std::string label(label_of(job_, index_));
    if (!label.empty()) type += " with the label " + label;
    const auto lacks_worker = [&](const std::string& fact) {
      return reason("waiting_for_worker", "waiting for a worker of step type " + type + fact);
    };
    if (found == Obstacle::type_missing && lacks_label_choice(job_, index_, catalogue_)) {
      return reason("waiting_for_worker",
                    "waiting for a worker with a label that matches " +
                        std::string(label_pattern_of(job_, index_)) +
                        " and with all step types of the block: none takes calls; start one with "
                        "such a --label (see: stepctl worker list)");
    }
    if (found == Obstacle::type_missing && lacks_labelled_worker(job_, index_, catalogue_)) {
      return lacks_worker(": none is connected; start one with --label " + label);
    }
    if (loaded == nullptr || !loaded->is_of_workers()) return std::nullopt;
    if (found == Obstacle::type_missing && loaded->pool == PoolState::vacant) {
      return lacks_worker(": none is connected; start one that offers it");
    }
    if (found == Obstacle::version_unfit) {
      return lacks_worker(version() + " that can " + std::string(name_of(state_.phase)) +
                          ": none of those connected can; start one that can");
    }
    if (found == Obstacle::build_missing) {
      return lacks_worker(
          " of the build that the job was accepted with (pin exact): start one, or cancel the job "
          "and submit it again");
    }
    const bool can_start =
        found == Obstacle::none || found == Obstacle::elsewhere || found == Obstacle::type_missing;
    if (!can_start || awaited_ != nullptr) return std::nullopt;
    return reason("waiting_for_slot",
                  "waiting for a free slot on a worker of step type " + type +
                      "; more workers or a higher concurrency shorten the wait" +
                      suspicion_in_words(state_) + avoidance_in_words(job_, index_, catalogue_));
  }
  [[nodiscard]] static Reason nothing() { return {}; }
  [[nodiscard]] bool asks_database() const { return transaction_of(*job_.definition) == index_; }
  [[nodiscard]] const std::string& database() const {
    return job_.definition->transaction->database;
  }
  [[nodiscard]] bool undoes() const { return state_.phase == Phase::compensate; }

  /// Returns the reason of a retry that no failed attempt has caused.
  [[nodiscard]] std::optional<Reason> without_attempt(const Retrying& retrying) const {
    if (asks_database()) {
      return reason("checking_back",
                    "the database \"" + database() +
                        "\" has not reported whether the transaction was committed (" +
                        in_words(state_.last_error) + "); the check will be retried",
                    retrying.due.at);
    }
    if (state_.lacks_secret || missing_type_of(state_)) {
      return reason(state_.lacks_secret ? "waiting_for_secret" : "waiting_for_type",
                    state_.last_error.message + "; the lookup will be retried", retrying.due.at);
    }
    if (waits_for_login(job_, index_, state_.last_error)) {
      return reason("waiting_for_login",
                    "waiting for a login, which uses no attempt: " + state_.last_error.message,
                    retrying.due.at);
    }
    if (state_.last_error.code == no_process_code) {
      return reason("waiting_for_process",
                    "waiting for a process, which uses no attempt: " + state_.last_error.message,
                    retrying.due.at);
    }
    if (state_.unfit_since || state_.last_error.code == worker_busy_code ||
        state_.last_error.code == patch_missed_code) {
      return reason("waiting_for_worker",
                    "no worker could take the last call (" + in_words(state_.last_error) +
                        "); it will be repeated, and uses no attempt" +
                        (state_.unfit_since ? ". It needs a worker whose code fits this job" : ""),
                    retrying.due.at);
    }
    return std::nullopt;
  }

  /// Only the store knows who holds the permit; the API adds that.
  [[nodiscard]] Reason at_gate() const {
    const Admission& admission = *job_.definition->admission;
    if (const auto start = start_of(job_)) {
      const char* message = is_cleanup(*job_.definition)
                                ? "waiting until an earlier operation's unanswered request is over"
                                : "waiting for the job's start time";
      return reason("delayed", message, start->at, {{"retry_job", to_text(job_.id)}});
    }
    if (job_.gate == Gate::schedule) {
      const std::string name = admission.schedule.value_or(ScheduleLink{}).name;
      return reason("waiting_for_schedule",
                    "waiting until the earlier jobs of schedule " + name + " have settled");
    }
    return reason("waiting_for_queue",
                  "waiting for a permit of queue " + admission.queue + awaited_key());
  }

  [[nodiscard]] std::string awaited_key() const {
    if (awaited_ == nullptr || !awaited_->key) return {};
    return " (key " + text::in_quotes(*awaited_->key) + ")";
  }

  [[nodiscard]] Reason of_event(const Wait& wait, std::optional<TimePoint> until) const {
    const bool is_multi = is_multi_wait(*job_.definition);
    std::string keys;
    for (const std::string& key : is_multi ? multi_wait_of(job_).keys : std::vector{wait.key}) {
      keys.append(keys.empty() ? "\"" : " or \"").append(key) += '"';
    }
    std::string message = "waiting for event " + keys;
    if (const std::size_t taken = job_.steps[index_].ended_waits.size(); is_multi && taken != 0) {
      message += ", to add to a batch of " + std::to_string(taken) + " until its linger ends";
    } else if (until) {
      message += ", with a time-out";
    }
    // All instances of a function share their keys, so a plain event could reach any of them.
    const MessageLink* instance = function_instance_of(*job_.definition);
    const Hint send =
        instance != nullptr
            ? Hint{"send_to_instance", instance->subscriber, {instance->correlation, wait.key}}
            : Hint{"send_event", wait.key};
    return reason("waiting_for_event", message, until, {send});
  }

  [[nodiscard]] Reason of_call() const {
    const auto [name, instance, key] =
        text::fields_named(args_of(job_, index_).view(), "function", "instance", "key");
    return reason("waiting_for_event",
                  "waiting for the reply of " + text::unquoted(name) + ' ' + std::string(instance) +
                      " to " + text::unquoted(key) +
                      ", whose job has the tag instance=" + text::unquoted(instance));
  }

  [[nodiscard]] Reason of_flow(const Wait& wait, std::optional<TimePoint> until) const {
    const Branch& branch = branch_in(job_, index_);
    Hints hints{{"list_children", to_text(job_.id)}};
    if (undoes()) {
      return reason("waiting_for_undo",
                    runs_cleanup(job_, index_) ? "waiting for its compensation"
                                               : "waiting until its bodies are undone",
                    until, std::move(hints));
    }
    if (branch.until && !wait.children) {
      return reason("waiting_to_repeat",
                    "waiting before the next iteration, because the until condition " +
                        text::in_quotes(branch.until->condition) + " is still false",
                    until);
    }
    std::string message = "waiting for its body";
    if (branch.for_each) message = "waiting for its unfinished iterations";
    if (!branch.racers.empty()) message = "waiting for a winner, and then for the losers to end";
    if (is_function(job_, index_)) message = "waiting for its operations";
    if (job_.steps[index_].cleanup == CleanupStage::check) message += " to stop";
    if (wait.children && until) message = "waiting for a wait that may have ended first";
    if (branch.until) {
      message =
          "waiting for an iteration; it repeats until " + text::in_quotes(branch.until->condition);
    }
    return reason("waiting_for_body", std::move(message), until, std::move(hints));
  }

  [[nodiscard]] std::string timeout_in_words() const {
    const auto first = std::ranges::min_element(state_.timeouts, {},
                                                [](const Timeout& each) { return each.due.at; });
    return first == state_.timeouts.end() ? "" : ", or for its time-out \"" + first->name + "\"";
  }
  [[nodiscard]] std::string version() const {
    const StepTypeSnapshot* known = snapshot(job_, index_);
    return known ? "@" + std::to_string(known->version) : "";
  }
  [[nodiscard]] Reason reason(std::string code, std::string message,
                              std::optional<TimePoint> until = std::nullopt,
                              Hints hints = {}) const {
    return {job_.definition->steps[index_].id, std::move(code), std::move(message), until,
            std::move(hints)};
  }

  const JobState& job_;
  StepIndex index_;
  const StepState& state_;
  const Catalogue& catalogue_;
  std::span<const ChildCounts> children_;
  const Permit* awaited_;
};

void add_job_reasons(std::vector<Reason>& reasons, const JobState& job) {
  if (job.paused) {
    const std::optional<Enclosure>& enclosure = job.definition->enclosure;
    const Hint hint = enclosure && is_paused_from_above(job)
                          ? Hint{"show_why", to_text(enclosure->outermost)}
                          : Hint{"resume_job", to_text(job.id)};
    reasons.push_back({"", "paused", pause_in_words(job), {}, {hint}});
  }
  if (job.backward && job.cause) {
    reasons.push_back(
        {"", "compensating", "the job is rolling back because " + in_words(job, *job.cause), {}});
  }
  if (auto cleanup = reason_of_cleanup(job)) reasons.push_back(*std::move(cleanup));
  if (job.ending) {
    std::string message = "the job runs its ";
    message += finally_of(*job.definition) ? "finally" : "deferred steps";
    message.append(", and will then settle as ") += name_of(job.ending->state);
    if (job.cause) message += " because " + in_words(job, *job.cause);
    reasons.push_back({.code = "finally", .message = std::move(message)});
  }
  if (job.cancel_wanted) {
    reasons.push_back({"",
                       "cancel_noted",
                       std::string("cancellation is pending until the job's ") +
                           (is_prepared(job) ? "transaction" : "pivot") + " is decided (" +
                           in_words(job, *job.cancel_wanted) + ")",
                       {}});
  }
}

/// " (args.total = 120, has(args.card) = false)"; empty if the conditions read nothing.
std::string values_in_words(const text::JsonText& values) {
  if (values.empty()) return {};
  std::string words;
  text::JsonCursor cursor(values.view());
  cursor.open();
  while (cursor.more()) {
    words.append(words.empty() ? " (" : ", ").append(text::unquoted(cursor.key())).append(" = ");
    words.append(cursor.take());
  }
  return words.empty() ? words : words + ')';
}

void add_successor(std::vector<Reason>& reasons, const JobState& job) {
  if (job.settled != SettledState::succeeded || job.definition->enclosure ||
      function_instance_of(*job.definition) == nullptr ||
      successor_arguments(job.steps.front().output.view()).empty()) {
    return;
  }
  reasons.push_back({.step = job.definition->steps.front().id,
                     .code = "continued",
                     .message = "the function has continued as new, so a newer job has the "
                                "instance, with its state and its unread events"});
}

/// Of the first steps that were skipped or took an `else` (F2).
void add_false_conditions(std::vector<Reason>& reasons, const JobState& job) {
  constexpr std::size_t named_max = 20;
  std::size_t named = 0;
  for (StepIndex index = 0; index < job.steps.size() && named < named_max; ++index) {
    const std::optional<Choice>& choice = job.steps[index].choice;
    if (!choice || choice->branch == 0U) continue;
    const StepDefinition& step = job.definition->steps[index];
    const std::vector<std::string_view> conditions = conditions_of(step);
    const std::size_t count = choice->branch ? *choice->branch : conditions.size();
    std::string message = choice->branch ? "took the else branch because " : "skipped because ";
    for (std::size_t at = 0; at < count; ++at) {
      message.append(at == 0 ? "" : " and ").append(text::in_quotes(conditions[at]));
    }
    message.append(count == 1 ? " is false" : " are false").append(values_in_words(choice->values));
    reasons.push_back({step.id, "condition_false", std::move(message)});
    ++named;
  }
}

/// A `retry` without `attempts_max`, or beside `exit_codes`, leaves other statuses permanent.
std::string advice_on_exit_status(const JobState& job) {
  if (!job.cause || !job.cause->error.code.starts_with("exit_")) return {};
  const StepDefinition& step = job.definition->steps[job.cause->step];
  if (!step.type.starts_with("program.run") || step.retry == RetryOverrides{}) return {};
  const auto* ended = std::get_if<Abandoned>(&job.steps[job.cause->step].condition);
  if (ended == nullptr || ended->reason != AbandonReason::failed) return {};
  return ". The step's retry does not apply to this exit status; to retry it, add the argument "
         "exit_codes: {other: retry}";
}

std::vector<Reason> why_settled(const JobState& job) {
  std::vector<Reason> reasons;
  std::string because = job.cause ? " because " + in_words(job, *job.cause) : "";
  because += advice_on_exit_status(job);
  // NOLINTNEXTLINE(bugprone-unchecked-optional-access): the caller has checked it
  const std::string state(name_of(*job.settled));
  reasons.push_back({"", "settled", "the job has settled: " + state + because, {}});
  add_successor(reasons, job);
  add_false_conditions(reasons, job);
  add_notices(reasons, job);
  add_hidden_effect(reasons, job);
  if (leaves_period_open(job)) {
    reasons.push_back({.code = "period_open",
                       .message = "the schedule's next job begins after this one's period; "
                                  "delete this job, or fix the cause and rerun it",
                       .hints = {{"rerun_job", to_text(job.id)}}});
  }
  if (failed_after_commit(job)) {
    const bool is_cancelled = job.settled == SettledState::cancelled;
    const Hint rerun{"rerun_job", to_text(job.id), {is_cancelled ? "again" : "failed"}};
    reasons.push_back(
        {"",
         "failed_after_commit",
         "the application's transaction was committed, but the job did not succeed; " +
             std::string(is_cancelled
                             ? "delete it, or rerun it, which repeats its effects"
                             : "delete it, or fix the cause and rerun it from its failure"),
         {},
         {rerun}});
  }
  return reasons;
}

}  // namespace

const Permit* awaited_permit(const JobState& job, StepIndex step, std::span<const Permit> permits) {
  if (job.gate == Gate::start_time) return nullptr;
  const PermitSlot of_job = job.gate == Gate::schedule ? schedule_slot : queue_slot;
  const auto found = std::ranges::find_if(permits, [&](const Permit& permit) {
    const bool is_of_step = is_of_call(permit.slot) && step_of_slot(permit.slot) == step;
    const bool is_of_all_steps = permit.slot == return_slot || permit.slot == order_slot;
    return is_waiting(permit.state) &&
           (job.gate ? permit.slot == of_job : is_of_step || is_of_all_steps);
  });
  return found != permits.end() ? &*found : nullptr;
}

std::optional<AwaitedHosts> awaited_hosts(const JobState& job, StepIndex step,
                                          std::span<const Catalogue> hosts) {
  if (!std::holds_alternative<Ready>(job.steps[step].condition)) return std::nullopt;
  std::vector<Catalogue> all;
  all.reserve(hosts.size());
  for (const Catalogue& host : hosts)
    all.push_back(builds_of(job.definition->steps[step].type, host));
  AwaitedHosts awaited;
  for (std::size_t at = 0; at < all.size(); ++at) {
    const Catalogue seen = with_other_hosts(all[at], all);
    const Obstacle found = obstacle(job, step, seen);
    if (found == Obstacle::none) awaited.hosts.push_back(at);
    if (found != Obstacle::elsewhere || build_for(job, step, seen)->is_of_workers()) continue;
    awaited.message = waiting_for_host(job, step, *build_for(job, step, seen));
  }
  if (awaited.message.empty()) return std::nullopt;
  return awaited;
}

std::vector<Reason> why(const JobState& job, const Catalogue& catalogue,
                        std::span<const ChildCounts> children, std::span<const Permit> permits) {
  if (job.settled) return why_settled(job);
  std::vector<Reason> reasons;
  if (job.quarantine) {
    const std::string id = to_text(job.id);
    return {{.code = "quarantined",
             .message = "quarantined because of a bug in stepd (" + *job.quarantine +
                        "); report it, and continue the job with a fixed stepd",
             .hints = {{"retry_job", id}}}};
  }
  add_job_reasons(reasons, job);
  for (const StepIndex step : job.progress.active) {
    const StepReason reason_of{job, step, catalogue, children, awaited_permit(job, step, permits)};
    const auto of_request = reason_of_request(job, step);
    reasons.push_back(of_request ? *of_request : std::visit(reason_of, job.steps[step].condition));
  }
  for (StepIndex step = 0; step < job.steps.size() && job.progress.broods_open != 0; ++step) {
    const StepCondition& condition = job.steps[step].condition;
    if (!job.steps[step].children.open || std::holds_alternative<Suspended>(condition)) continue;
    reasons.push_back({job.definition->steps[step].id,
                       "children_open",
                       "the job cannot settle until all child jobs of this step have settled" +
                           settled_of(children, step),
                       {},
                       {{"list_children", to_text(job.id)}}});
  }
  add_awaited_requests(reasons, job);
  if (auto limit = reason_of_deadline(job)) reasons.push_back(*std::move(limit));
  if (reasons.empty()) reasons.push_back({"", "settling", "the job is about to settle", {}});
  add_hidden_effect(reasons, job);
  add_false_conditions(reasons, job);
  add_notices(reasons, job);
  return reasons;
}

}  // namespace stepd::engine
