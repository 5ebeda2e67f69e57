#include "host/core/rules/trace_span.hpp"

#include <algorithm>
#include <charconv>
#include <map>
#include <utility>

#include "host/core/rules/job_state.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "host/core/rules/why.hpp"
#include "model/names.hpp"

namespace stepd::engine {
namespace {

/// Calls are numbered from 1, so the upper half of the numbers is free for steps.
TraceLink link_of_step(const JobTrace& trace, StepIndex step, Phase phase) {
  constexpr std::uint64_t first = std::uint64_t{1} << 63U;
  return trace.call(first + 2 * std::uint64_t{step} + (phase == Phase::compensate ? 1 : 0));
}

std::optional<std::uint32_t> iteration_of(const JobDefinition& job) {
  if (!job.enclosure || !job.parent) return std::nullopt;
  const std::string& key = job.parent->key;
  const char* const digits = key.data() + (is_name_of_undo(key) ? name_of_undo("").size() : 0);
  std::uint32_t index = 0;
  if (std::from_chars(digits, key.data() + key.size(), index).ec != std::errc{})
    return std::nullopt;
  return index;
}

/// The span of any other body would repeat that of its step, or that of its only call.
bool has_own_span(const JobDefinition& job) {
  return !runs_for_step(job) || (iteration_of(job) && job.steps.size() > 1);
}

TraceLink span_above_steps(const JobDefinition& job, const JobTrace& trace) {
  return has_own_span(job) ? trace.job() : trace.caller();
}

/// Collects the spans of the steps with bodies from a journal.
class FlowSpans {
 public:
  explicit FlowSpans(const JobTrace& trace) : trace_(trace) {}

  void add(const JobState& job, const Entry& entry, TimePoint at) {
    if (const auto* started = std::get_if<CallStarted>(&entry)) {
      // A race that only returns its events compensates nothing (E12).
      if (started->phase == Phase::compensate && job.steps[started->step].abandoned) return;
      if (has_bodies(job, started->step)) begin(job, *started, at);
    } else if (const auto* moved = std::get_if<StepMoved>(&entry)) {
      if (TraceSpan* span = find(moved->step, moved->phase)) end(*span, moved->to, at);
    } else if (const auto* spawned = std::get_if<ChildrenSpawned>(&entry)) {
      add_undos_of_losers(job, *spawned, at);
    } else if (const auto* settled = std::get_if<ChildrenSettled>(&entry)) {
      // The bodies of a skipped or abandoned step settle after it.
      TraceSpan* span = find(settled->step, Phase::compensate);
      if (span == nullptr) span = find(settled->step, Phase::execute);
      if (span != nullptr) span->ended = at;
    }
  }

  [[nodiscard]] std::vector<TraceSpan> result() && {
    std::vector<TraceSpan> spans;
    spans.reserve(spans_.size());
    for (auto& each : spans_) spans.push_back(std::move(each.second));
    return spans;
  }

 private:
  void begin(const JobState& job, const CallStarted& call, TimePoint at) {
    if (find(call.step, call.phase) != nullptr) return;
    const JobDefinition& definition = *job.definition;
    spans_[{call.step, call.phase}] = {.own = link_of_step(trace_, call.step, call.phase),
                                       .parent = span_above_steps(definition, trace_),
                                       .name = definition.steps[call.step].id,
                                       .began = at,
                                       .ended = at,
                                       .job = job.id,
                                       .tenant = definition.tenant,
                                       .step = definition.steps[call.step].id,
                                       .phase = call.phase,
                                       .iteration = iteration_of(definition)};
  }

  /// A race starts all its bodies at once, so fewer children are the undos of losers (G3). Like
  /// every undo, they hang on a span of the phase compensate.
  void add_undos_of_losers(const JobState& job, const ChildrenSpawned& spawned, TimePoint at) {
    if (!job.definition->steps[spawned.step].flow) return;
    if (spawned.count >= branch_in(job, spawned.step).racers.size()) return;
    if (find(spawned.step, Phase::compensate) != nullptr) return;
    begin(job, {.step = spawned.step, .phase = Phase::compensate}, at);
    find(spawned.step, Phase::compensate)->outcome = name_of(JobWord::compensated);
  }

  static void end(TraceSpan& span, const StepCondition& condition, TimePoint at) {
    const auto* abandoned = std::get_if<Abandoned>(&condition);
    span.ended = at;
    span.outcome = name_of(condition);
    span.failed = (abandoned != nullptr && abandoned->error.code != not_needed_code) ||
                  std::holds_alternative<Left>(condition);
    span.error_code = abandoned != nullptr ? abandoned->error.code : "";
  }

  TraceSpan* find(StepIndex step, Phase phase) {
    const auto found = spans_.find({step, phase});
    return found == spans_.end() ? nullptr : &found->second;
  }

  const JobTrace& trace_;
  std::map<std::pair<StepIndex, Phase>, TraceSpan> spans_;
};

}  // namespace

bool runs_for_step(const JobDefinition& job) { return job.enclosure && job.parent; }

TraceLink span_above_body(const JobTrace& parent, const ParentLink& link) {
  return link_of_step(parent, link.step,
                      is_name_of_undo(link.key) ? Phase::compensate : Phase::execute);
}

TraceSpan span_of_call(const JobState& job, const JobTrace& trace, const CallEnded& end,
                       TimePoint now) {
  const StepDefinition& step = job.definition->steps[end.step];
  const StepState& state = job.steps[end.step];
  const bool went_well = end.outcome == OutcomeKind::succeeded ||
                         end.outcome == OutcomeKind::suspended ||
                         end.outcome == OutcomeKind::no_effect;
  // Of a call that was lost with its host no more is known than when it could begin.
  const TimePoint began = state.ready_since + end.used.waited.value_or(Duration::zero());
  return {.own = trace.call(end.call),
          .parent = span_above_steps(*job.definition, trace),
          .name = step.type,
          .began = began,
          .ended = end.used.ran ? began + *end.used.ran : std::max(now, began),
          .job = job.id,
          .tenant = job.definition->tenant,
          .outcome = name_of(end.outcome),
          .failed = !went_well,
          .error_code = end.error.code,
          .call = end.call,
          .step = step.id,
          .phase = state.phase,
          .attempt = state.attempts + 1,
          .iteration = iteration_of(*job.definition)};
}

TraceSpan span_of_job(const JobState& job, const JobTrace& trace) {
  const JobDefinition& definition = *job.definition;
  const JobWord word = word_of(job);
  const bool is_discarded =
      word == JobWord::cancelled && job.cause && job.cause->error.code == not_needed_code;
  const bool failed =
      !is_discarded && word != (undone_job(definition) ? JobWord::compensated : JobWord::succeeded);
  const bool has_flow = has_any_bodies(job);
  return {.own = trace.job(),
          .parent = trace.caller(),
          .name = definition.name.empty() ? "job" : definition.name,
          .began = job.accepted_at,
          .ended = job.last_at,
          .job = job.id,
          .tenant = definition.tenant,
          .outcome = name_of(word),
          .failed = failed,
          .error_code = failed && job.cause ? job.cause->error.code : "",
          .iteration = iteration_of(definition),
          .flow_trace = has_flow ? std::optional(trace) : std::nullopt,
          .is_exported = has_own_span(definition)};
}

std::vector<TraceSpan> spans_of_flow_steps(const LoadedJob& loaded, const JobTrace& trace) {
  FlowSpans spans(trace);
  static_cast<void>(fold(loaded, [&spans](const JobState& job, const JournalRow& row) {
    for (const Entry& entry : row.entries) spans.add(job, entry, row.at);
  }));
  return std::move(spans).result();
}

}  // namespace stepd::engine
