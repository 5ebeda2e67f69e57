#include "host/flow/unseen_events.hpp"

#include <algorithm>
#include <optional>

#include "host/definition/document.hpp"
#include "host/flow/functions/function_record.hpp"
#include "host/flow/states.hpp"
#include "host/model/codec.hpp"
#include "host/rules/wait_rules.hpp"
#include "storage/pages.hpp"

namespace stepd::flow {
namespace {

/// Returns the steps whose outputs a step of waits reads, for example to make a key.
std::vector<engine::StepIndex> steps_read_by(const engine::JobState& job, engine::StepIndex step) {
  std::vector<engine::StepIndex> read;
  const auto output_of = [&](engine::StepIndex other) {
    read.push_back(other);
    return job.steps[other].output.view();
  };
  const engine::Document document{
      .job = *job.definition, .id = job.id, .output_of = output_of, .now = job.last_at};
  const auto resolve = [&document](const text::JsonText& json) {
    if (!json.empty()) static_cast<void>(engine::resolve_template(json.view(), document));
  };
  const auto enter = [&](const engine::Body& body) {
    resolve(body.args);
    static_cast<void>(engine::project(document, body.reads));
  };
  const engine::StepDefinition& definition = job.definition->steps[step];
  if (definition.flow) {
    const engine::Branch& branch = engine::branch_in(job, step);
    enter(branch.body);
    std::ranges::for_each(branch.racers, enter);
    if (branch.for_each && branch.for_each->is_template) {
      resolve(text::JsonText(branch.for_each->items));
    } else if (branch.for_each) {
      static_cast<void>(engine::evaluate(branch.for_each->items, document));
    }
  } else if (definition.args_have_references) {
    resolve(definition.args);
  }
  return read;
}

/// Returns, by step, whether a later step has been called that is no wait or reads its output.
std::vector<bool> steps_acted_on(const engine::JobState& job) {
  const std::vector<engine::StepDefinition>& steps = job.definition->steps;
  std::vector<engine::StepIndex> open;
  std::vector<engine::StepIndex> waits;
  for (engine::StepIndex step = 0; step < steps.size(); ++step) {
    if (job.steps[step].last_call == 0 || steps[step].is_finally) continue;
    (only_waits(steps[step]) ? waits : open).push_back(step);
  }
  std::vector<bool> acted_on(steps.size(), false);
  while (!open.empty()) {
    const engine::StepIndex later = open.back();
    open.pop_back();
    for (const engine::StepIndex before : steps[later].after) {
      if (!acted_on[before]) open.push_back(before);
      acted_on[before] = true;
    }
  }
  for (const engine::StepIndex wait : waits) {
    if (steps[wait].after.empty()) continue;
    for (const engine::StepIndex read : steps_read_by(job, wait)) acted_on[read] = true;
  }
  return acted_on;
}

bool has_thrown(const engine::CallEnded& turn) {
  return turn.outcome == engine::OutcomeKind::retry &&
         (turn.error.code == "exception" || turn.error.code == "workflow_bug");
}

/// A function that is given this result sees the events in it.
bool shows_its_events(const storage::ChildLine& child) {
  return !child.discarded && child.outcome && child.outcome->word == engine::JobWord::succeeded;
}

}  // namespace

LastTurns last_turns(const FlowCall& call, std::uint32_t seen) {
  const storage::StepOfJob step{.job = call.request.id.job, .step = call.request.step_index};
  const auto loaded = call.reader.find(step.job);
  if (!loaded) return {};
  bool has_ended = false;
  std::optional<engine::TimePoint> throws_since;
  const auto note = [&](const engine::JobState& job, const engine::JournalRow& row) {
    for (const engine::Entry& entry : row.entries) {
      const auto* turn = std::get_if<engine::CallEnded>(&entry);
      if (turn == nullptr || turn->step != step.step) continue;
      if (turn->outcome == engine::OutcomeKind::suspended && !job.backward) throws_since.reset();
      if (!throws_since && !call.step().flow && has_thrown(*turn)) throws_since = row.at;
      has_ended = has_ended || turn->outcome == engine::OutcomeKind::succeeded ||
                  (turn->outcome == engine::OutcomeKind::failed && !call.step().flow) ||
                  turn->outcome == engine::OutcomeKind::refused;
    }
  };
  static_cast<void>(engine::fold(*loaded, note));
  if (!throws_since) return {.has_ended = has_ended};
  const auto was_there = [&](const storage::ChildLine& child) {
    return child.outcome && child.outcome->settled_at && child.outcome->settled_at <= throws_since;
  };
  const auto next = call.reader.settled_children(step.job, step.step, seen, 2);
  return {.has_ended = has_ended,
          .results_at_throw = static_cast<std::size_t>(std::ranges::count_if(next, was_there))};
}

/// A body that has failed may have done so because of an event, and an `until` has judged all but
/// its last iteration. Those events have been seen.
void UnseenEvents::add_body(engine::JobId body) try {
  const auto loaded = reader_.find(body);
  if (!loaded) return;
  const engine::JobState job = engine::fold(*loaded);
  if (!contains_wait(*job.definition) || undone_job(*job.definition)) return;
  if (job.cause && job.cause->kind == engine::Cause::Kind::step_abandoned &&
      job.cause->error.code != engine::timed_out_code) {
    return;
  }
  const std::vector<bool> acted_on = steps_acted_on(job);
  for (engine::StepIndex step = 0; step < job.steps.size(); ++step) {
    const engine::StepDefinition& definition = job.definition->steps[step];
    if (acted_on[step] || definition.is_finally) continue;
    if (const auto event = event_of(job, step)) events_.push_back({*event, body});
    if (!definition.flow || !contains_wait(definition)) continue;
    const engine::Branch& branch = engine::branch_in(job, step);
    if (!branch.until) {
      add_children({.job = body, .step = step}, 0, false);
    } else if (const auto loop = stored_state<RepetitionState>(reader_, {body, step})) {
      const auto last = reader_.child(body, {.step = step, .key = body_key(branch, loop->index)});
      if (last) add_body(last->job);
    }
  }
} catch (const engine::UnreadableRecord&) {
  return;  // Nothing is decided from a damaged record (D10).
}

/// The call in which a function or race ends saves no checkpoint, but has had its results. A race
/// that fails has shown them to nobody. An event on which a function has thrown may be malformed,
/// and would then make the next job throw too.
void UnseenEvents::add_untaken(const FlowCall& call) {
  const storage::StepOfJob step{.job = call.request.id.job, .step = call.request.step_index};
  const auto progress = stored_state<Progress>(reader_, step);
  if (!progress || call.request.executed_in) return;
  const LastTurns last = last_turns(call, progress->seen);
  const auto function =
      call.step().flow ? std::nullopt : stored_state<FunctionState>(reader_, step);
  std::vector<std::uint32_t> singles;
  if (function) singles = function->single_results();
  const bool has_thrown_on_several = !singles.empty() || last.results_at_throw > 1U;
  const bool has_had_all = last.has_ended && singles.empty();
  if (singles.empty() && last.results_at_throw == 1U) singles.push_back(progress->seen + 1);
  const bool has_had_first = !singles.empty() && (last.has_ended || last.results_at_throw);
  for (const std::uint32_t number : singles) {
    const auto child = reader_.settled_children(step.job, step.step, number - 1, 1).at(0);
    if (!has_had_first || number != singles.front() || !shows_its_events(child)) {
      add_body(child.job);
    }
  }
  add_children(step, progress->seen + static_cast<std::uint32_t>(singles.size()), has_had_all);
  if (has_thrown_on_several && !has_had_first && !last.has_ended && !empty() && call.warn) {
    call.warn(
        "the function threw after several new results, and it is not known which of them it "
        "saw, so their events are available again; if one is malformed, the next job that "
        "waits for it will throw too");
  }
}

void UnseenEvents::add_children(storage::StepOfJob step, std::uint32_t after, bool only_discarded) {
  constexpr std::size_t page = storage::lines_per_read;
  for (std::size_t count = page; count == page;) {
    const auto children = reader_.settled_children(step.job, step.step, after, page);
    count = children.size();
    for (const storage::ChildLine& child : children) {
      after = child.number;
      // An operation that has passed its `within` has shown its events to nobody either (H9).
      const bool has_timed_out = !child.operation.empty() && child.outcome &&
                                 child.outcome->error.code == engine::timed_out_code;
      if (child.discarded || has_timed_out || !only_discarded) add_body(child.job);
    }
  }
}

engine::Outcome UnseenEvents::returned_with(engine::Outcome outcome) const {
  if (!events_.empty()) outcome.flow.ensure().returned = events_;
  return outcome;
}

}  // namespace stepd::flow
