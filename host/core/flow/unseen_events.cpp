#include "host/core/flow/unseen_events.hpp"

#include <algorithm>
#include <optional>

#include "base/json/json_cursor.hpp"
#include "host/core/definition/document.hpp"
#include "host/core/flow/functions/function_record.hpp"
#include "host/core/flow/states.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "host/core/rules/wait_rules.hpp"
#include "model/codec.hpp"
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
    constexpr std::size_t bytes_max = engine::Limits{}.args_bytes_max;
    if (!json.empty())
      static_cast<void>(engine::resolve_template(json.view(), document, bytes_max));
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

/// A malformed event may also cause a bug of another kind, such as an invalid operation or a crash.
bool has_thrown(const engine::CallEnded& turn) {
  if (turn.outcome == engine::OutcomeKind::crashed ||
      turn.outcome == engine::OutcomeKind::timed_out) {
    return true;
  }
  return turn.outcome == engine::OutcomeKind::retry && turn.error.code != "host_trouble" &&
         !engine::is_workflow_changed(turn.outcome, turn.error);
}

/// A function that is given this result sees the events in it.
bool shows_its_events(const storage::ChildLine& child) {
  return !child.discarded && child.outcome && child.outcome->word == engine::JobWord::succeeded;
}

/// An operation that has passed its `within` has shown its events to nobody either (H9).
bool hides_its_events(const storage::ChildLine& child) {
  return child.discarded || (!child.operation.empty() && child.outcome &&
                             child.outcome->error.code == engine::timed_out_code);
}

/// Returns the settled operations whose events no recorded turn has seen or returned.
std::vector<storage::ChildLine> untaken_operations(storage::Reader& reader, storage::StepOfJob step,
                                                   const FunctionState& state,
                                                   const LastTurns& last) {
  std::set<std::uint32_t> operations = last.open;
  for (const auto& open : state.open) operations.insert(open.first);
  if (!state.end) operations.insert(state.unread.begin(), state.unread.end());
  std::vector<storage::ChildLine> untaken;
  for (const std::uint32_t operation : operations) {
    auto child = reader.child(step.job, {.step = step.step, .key = std::to_string(operation)});
    if (!child || child->number == 0) continue;
    if (last.has_ended && !last.open.contains(operation) && !hides_its_events(*child)) continue;
    // The turn that starts the undo of a discarded operation returns its events.
    if (child->discarded && reader.child(step.job, {step.step, engine::name_of_undo(child->key)}))
      continue;
    if (child->outcome) child->outcome->output = {};
    untaken.push_back(*std::move(child));
  }
  return untaken;
}

void note_turn(LastTurns& last, const engine::CallEnded& turn, bool is_function) {
  using engine::OutcomeKind;
  last.has_thrown = last.has_thrown || (is_function && has_thrown(turn));
  const bool has_failed =
      turn.outcome == OutcomeKind::refused || (is_function && turn.outcome == OutcomeKind::failed);
  if (!has_failed && turn.outcome != OutcomeKind::succeeded) return;
  last.has_ended = true;
  last.open.clear();
  if (!has_failed || turn.output.empty()) return;
  text::JsonCursor cursor(text::child(turn.output.view(), "open_operations"));
  for (cursor.open(); cursor.more();) last.open.insert(operation_of(cursor.take()));
}

}  // namespace

text::JsonText output_of_failed_turn(const std::set<std::uint32_t>& open) {
  if (open.empty()) return {};
  return text::JsonText(R"({"open_operations":)" + json_of_numbers(open) + '}');
}

LastTurns last_turns(storage::Reader& reader, storage::StepOfJob step) {
  using engine::OutcomeKind;
  const auto loaded = reader.find(step.job);
  if (!loaded) return {};
  LastTurns last;
  bool compensates = false;
  const auto note = [&](const engine::JobState& job, const engine::JournalRow& row) {
    const bool is_function = !job.definition->steps[step.step].flow;
    for (const engine::Entry& entry : row.entries) {
      const auto* start = std::get_if<engine::CallStarted>(&entry);
      if (start != nullptr && start->step == step.step) {
        compensates = start->phase == engine::Phase::compensate;
      }
      const auto* turn = std::get_if<engine::CallEnded>(&entry);
      if (turn == nullptr || turn->step != step.step) continue;
      if (compensates) {
        last.is_rolled_back = last.is_rolled_back || turn->outcome == OutcomeKind::succeeded ||
                              turn->outcome == OutcomeKind::failed;
      } else if (is_function && turn->outcome == OutcomeKind::suspended && !job.backward) {
        last = {};
      } else {
        note_turn(last, *turn, is_function);
      }
    }
  };
  static_cast<void>(engine::fold(*loaded, note));
  return last;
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
    for (const auto* event : events_of(job, step)) events_.push_back({event->number, body});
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
/// that fails has shown them to nobody.
void UnseenEvents::add_untaken(const FlowCall& call) {
  const storage::StepOfJob step{.job = call.request.id.job, .step = call.request.step_index};
  if (call.request.executed_in) return;
  if (!call.step().flow) {
    add_untaken_operations(call, step);
  } else if (const auto progress = stored_state<Progress>(reader_, step)) {
    add_children(step, progress->seen, last_turns(reader_, step).has_ended);
  }
}

/// An event on which a function has thrown may be malformed, and would make the next job throw too.
void UnseenEvents::add_untaken_operations(const FlowCall& call, storage::StepOfJob step) {
  const auto state = stored_state<FunctionState>(reader_, step);
  if (!state || state->cancel) return;  // The cancel has returned them (H17).
  const LastTurns last = last_turns(reader_, step);
  const std::vector<std::uint32_t> singles = state->single_results();
  const bool knows_cause =
      last.has_thrown && !last.has_ended && !singles.empty() && !state->has_more;
  std::string kept;
  for (const storage::ChildLine& child : untaken_operations(reader_, step, *state, last)) {
    const bool was_unread = state->unread.contains(operation_of(child.key));
    const bool may_be_cause = knows_cause && (was_unread || child.number == singles.front());
    if (!may_be_cause || !shows_its_events(child)) {
      add_body(child.job);
    } else if (has_events(reader_, child)) {
      kept.append(kept.empty() ? "" : ", ").append(operation_name(child.operation));
    }
  }
  if (!kept.empty()) call.notice(engine::NoticeCode::event_kept, kept);
  const bool seeks_cause = !knows_cause && !last.has_ended && (last.has_thrown || !singles.empty());
  if (seeks_cause && !empty()) call.notice(engine::NoticeCode::events_returned);
}

void UnseenEvents::add_children(storage::StepOfJob step, std::uint32_t after, bool only_discarded) {
  constexpr std::size_t page = storage::lines_per_read;
  for (std::size_t count = page; count == page;) {
    const auto children = reader_.settled_children(step.job, step.step, after, page);
    count = children.size();
    for (const storage::ChildLine& child : children) {
      after = child.number;
      if (child.discarded || !only_discarded) add_body(child.job);
    }
  }
}

engine::Outcome UnseenEvents::returned_with(engine::Outcome outcome) const {
  if (!events_.empty()) outcome.flow.ensure().returned = events_;
  return outcome;
}

bool has_events(storage::Reader& reader, const storage::ChildLine& child) {
  UnseenEvents events(reader);
  events.add_body(child.job);
  return !events.empty();
}

std::optional<storage::EventLine> stored_event(storage::Reader& reader, const std::string& tenant,
                                               engine::EventNumber number) {
  auto lines =
      reader.events({.tenant = tenant, .key = {}}, engine::EventNumber{number.value + 1}, 1);
  if (lines.empty() || lines.front().number != number) return std::nullopt;
  return std::move(lines.front());
}

std::vector<std::string> open_operations_with_events(storage::Reader& reader,
                                                     storage::StepOfJob step) {
  const auto state = stored_state<FunctionState>(reader, step);
  if (!state || state->cancel) return {};
  const LastTurns last = last_turns(reader, step);
  if (last.is_rolled_back) return {};
  std::vector<std::string> names;
  for (const storage::ChildLine& child : untaken_operations(reader, step, *state, last)) {
    if (has_events(reader, child)) names.emplace_back(operation_name(child.operation));
  }
  return names;
}

}  // namespace stepd::flow
