#include "tools/stepctl/views/timeline.hpp"

#include <algorithm>

#include "tools/stepctl/views/flow_text.hpp"
#include "tools/stepctl/views/value_views.hpp"
#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {
namespace {

constexpr std::size_t output_shown_max = 70;

std::string joined(std::string first, std::string_view separator, const std::string& second) {
  if (second.empty()) return first;
  return first.append(separator).append(second);
}

std::string due_text(const std::string& time, std::optional<Instant> at) {
  const std::optional<Instant> due = parse_instant(time);
  if (!due || !at) return {};
  return *due > *at ? "in " + span_text(*due - *at) : "at once";
}

/// Why a step was stopped, given up or parked; a word this program does not know is told as it is.
std::string reason_text(const std::string& reason) {
  static const std::map<std::string, std::string, std::less<>> told{
      {"operator_verb", "by an operator"},
      {"turned_back", "the job rolled back"},
      {"attempts_used_up", "no attempts are left"},
      {"bad_arguments", "its arguments are invalid"},
      {"deadline", "the deadline passed"},
      {"cancel", "the job was cancelled"},
      {"timed_out", "it timed out"},
      {"silent", "it missed its heartbeat"},
      {"abandon", "an operator abandoned it"},
      {"shutdown", "the daemon shuts down"},
      {"bad_answer", "its result cannot be recorded"},
      {"crashes", "it crashed too often"},
      {"effect_in_doubt", "it is unknown whether it took effect"},
      {"past_pivot", "the job can no longer roll back"},
      {"compensation_ended", "its compensation failed permanently"},
      {"chain_limit", "it failed at the limit of 1000 chained messages"},
      {"state_unreadable", "the saga cannot read its saved state"},
      {"workflow_changed", "the function's code no longer fits its history"},
      {"bad_input", "its arguments are refused"},
      {"record_damaged", "a record that it needs is damaged"},
      {"time_out_failed", "the saga failed to handle a time-out"},
      {"losses", "stepd or its worker stopped too often while it ran"},
      {"not_stored", "the store refused its record"},
      {"refused", ""},  // its call has just said so, here and below
      {"failed", ""},
  };
  const auto found = told.find(reason);
  return found == told.end() ? spoken(reason) : found->second;
}

/// What a recorded state means; empty where the call's own line has said it all.
std::string state_text(const api::Entry& entry, std::optional<Instant> at) {
  const std::string state = or_empty(entry.state);
  const std::string reason = reason_text(or_empty(entry.reason));
  const std::string due = due_text(or_empty(entry.due), at);
  if (state == "pending" || state == "ready" || state == "running") return {};
  if (state == "retrying") return due.empty() ? "tries again later" : "tries again " + due;
  if (state == "suspended") {
    const std::string key = or_empty(entry.waits_for);
    if (key.empty()) return due.empty() ? "waits" : "continues " + due;
    return joined("waits for " + key, ", called again without it ", due);
  }
  if (is_discarded(state, or_empty(entry.error))) return "cancelled";
  if (state == "never") return "will not start: the job rolled back";
  if (state == "left") return "left: its effect remains";
  if (state == "stopping") return joined("asked to stop", ": ", reason);
  if (state == "parked") return joined("parked, an operator must decide", ": ", reason);
  return joined(state, ": ", reason);
}

Tone tone_of_outcome(std::string_view outcome) {
  if (outcome == "succeeded") return Tone::good;
  if (outcome == "suspended") return Tone::plain;
  if (outcome == "refused" || outcome == "failed" || outcome == "crashed") return Tone::bad;
  return Tone::warn;
}

std::string outcome_text(const std::string& outcome) {
  if (outcome == "retry") return "failed, may work later";
  if (outcome == "failed") return "failed permanently";
  if (outcome == "suspended") return "suspended itself";
  if (outcome == "effect_unknown") return "ended without knowing whether it took effect";
  if (outcome == "lost") return "was lost";
  if (outcome == "no_effect") return "found that it took no effect";
  if (outcome == "not_started") return "was stopped before it began";
  if (outcome == "interrupted") return "was interrupted, because its process ended";
  if (outcome == "bad_answer") return "returned an invalid result";
  return spoken(outcome);
}

/// " (ran 1.2ms, waited 30ms, cpu 1.1ms, memory 12.4 MiB)"; of what is known.
std::string usage_text(const api::Entry& entry) {
  const api::EntryUsed used = or_empty(entry.used);
  std::string text;
  const auto tell = [&text](std::string_view name, const std::string& value) {
    text += (text.empty() ? " (" : ", ") + std::string(name) + " " + value;
  };
  if (const auto span = parse_span(or_empty(used.ran))) tell("ran", span_text(*span));
  if (const auto span = parse_span(or_empty(used.waited))) tell("waited", span_text(*span));
  if (const auto span = parse_span(or_empty(used.cpu))) tell("cpu", span_text(*span));
  const std::int64_t bytes = or_empty(used.memory_bytes);
  if (bytes > 0) tell("memory", bytes_text(bytes));
  return text.empty() ? text : text + ")";
}

std::string admission_text(const api::Entry& entry) {
  const std::string gate = or_empty(entry.gate);
  if (gate == "start_time") return "its delay has ended";
  return joined("admitted by its " + spoken(gate), ", with the key ", or_empty(entry.key));
}

std::string new_start_text(const api::Entry& entry) {
  const std::string delay = or_empty(entry.delay);
  return delay.empty() ? "starts at " + or_empty(entry.run_at) : "starts in " + delay;
}

struct Told {
  std::string text;
  Tone tone = Tone::plain;
};

/// "time-out unverified in 24h, late at once"
std::string timeouts_text(const api::Entry& entry, std::optional<Instant> at) {
  std::string text;
  for (const api::EntryTimeout& each : items_of(entry.timeouts)) {
    text += (text.empty() ? "time-out " : ", ") + each.name + " " + due_text(each.due, at);
  }
  return text.empty() ? "no time-outs left" : text;
}

/// What befell an instance of a message saga; nothing for entries of other jobs.
std::optional<Told> saga_text(const api::Entry& entry, std::optional<Instant> at) {
  const std::string& type = entry.type;
  const std::int64_t number = or_empty(entry.letter);
  const std::string letter = number == 0 ? "the time-out" : "delivery " + std::to_string(number);
  if (type == "timeouts_set") return Told{timeouts_text(entry, at)};
  if (type == "letter_dropped") {
    return Told{joined(letter + " failed permanently", ": ", error_text(or_empty(entry.error))),
                Tone::bad};
  }
  if (type != "letter_taken") return std::nullopt;
  const std::string message = or_empty(entry.message).type;
  if (number != 0) return Told{"handles " + letter + ": " + message, Tone::good};
  return Told{"its time-out " + message.substr(message.find(':') + 1) + " is due"};
}

}  // namespace

std::string spoken(std::string_view word) {
  std::string text(word);
  std::replace(text.begin(), text.end(), '_', ' ');
  return text;
}

/// One row while it is told.
struct Timeline::Row {
  std::optional<Instant> at;
  Span since_start{};
  std::vector<TimelineLine> lines;
  std::map<std::string, std::size_t> ended;  // step: the line that tells how its call ended

  void say(std::string step, std::string text, Tone tone) {
    lines.push_back({since_start, std::move(step), std::move(text), tone});
  }
};

std::vector<TimelineLine> Timeline::add(const std::string& at,
                                        const std::vector<api::Entry>& entries) {
  Row row;
  row.at = parse_instant(at);
  if (!start_) start_ = row.at;
  if (row.at && start_) row.since_start = *row.at - *start_;
  for (const api::Entry& entry : entries) add_entry(row, entry);
  return std::move(row.lines);
}

void Timeline::add_entry(Row& row, const api::Entry& entry) {
  const std::string& type = entry.type;
  const std::string step = or_empty(entry.step);
  if (type == "call_started") return call_started(row, entry);
  if (type == "call_ended") return call_ended(row, entry);
  if (type == "step_moved") return step_moved(row, entry);
  if (type == "operator_acted") return operator_acted(row, entry);
  if (type == "notice") return row.say(step, or_empty(entry.reason), Tone::warn);
  if (type == "condition_evaluated") {
    return row.say(step, choice_text({"", entry.result, entry.branch, entry.values}), Tone::plain);
  }
  if (type == "step_deferred") return row.say(step, or_empty(entry.operation), Tone::plain);
  if (type == "snapshot_completed" && called_.contains(step)) return;
  if (type == "label_resolved") return row.say(step, or_empty(entry.runs_on), Tone::plain);
  if (type == "avoidance_ended") return row.say(step, "no other worker is free", Tone::plain);
  if (type == "deferred_started" || type == "arguments_resolved") return;
  if (type == "submitted") return row.say("", "submitted", Tone::plain);
  if (type == "rescheduled") return row.say("", new_start_text(entry), Tone::plain);
  if (type == "admitted") return row.say("", admission_text(entry), Tone::plain);
  if (type == "snapshot_completed") return row.say(step, "its plugin is now loaded", Tone::plain);
  if (type == "attention_raised") return row.say(step, "flagged for attention", Tone::warn);
  if (type == "deadline_passed")
    return row.say("", "the deadline passed without a rollback", Tone::warn);
  if (type == "cancel_noted") {
    const std::string cause = spoken(or_empty(entry.cause));
    return row.say("", "noted, to be decided with the point of no return: " + cause, Tone::warn);
  }
  if (type == "turned_back") {
    cause_ = spoken(or_empty(entry.cause));
    if (cause_ == "step abandoned") cause_ = "step " + step + " was abandoned";
    const std::string why = joined(cause_, ": ", error_text(or_empty(entry.error)));
    return row.say("", "the job rolls back, because: " + why, Tone::warn);
  }
  if (type == "children_spawned") {
    return row.say(step, "starts " + counted(or_empty(entry.count), "job"), Tone::plain);
  }
  if (type == "children_settled") {
    const std::int64_t failed = or_empty(entry.unsuccessful);
    const std::string without = failed == 0 ? "" : ", " + std::to_string(failed) + " unsuccessful";
    return row.say(step,
                   std::to_string(or_empty(entry.settled)) + " of its " +
                       std::to_string(or_empty(entry.spawned)) + " jobs have settled" + without,
                   failed == 0 ? Tone::plain : Tone::warn);
  }
  if (type == "wait_ended") {
    const auto event = entry.event.value_or(std::nullopt);
    if (!event) return row.say(step, "its wait timed out: " + or_empty(entry.key), Tone::plain);
    const std::string data = cut(json_line(event->data), output_shown_max, true);
    return row.say(step, joined("event " + or_empty(entry.key) + " arrived", ": ", data),
                   Tone::good);
  }
  if (type == "settled") {
    const std::string state = or_empty(entry.state);
    return row.say("", "settled: " + state, tone_of_state(state));
  }
  if (const auto told = saga_text(entry, row.at)) return row.say(step, told->text, told->tone);
  row.say(step, spoken(type), Tone::plain);  // paused, resumed, and what a newer daemon writes
}

void Timeline::call_started(Row& row, const api::Entry& entry) {
  const std::string step = or_empty(entry.step);
  const std::string phase = or_empty(entry.phase);
  const std::int64_t call = or_empty(entry.call);
  const std::int64_t attempt = or_empty(entry.attempt);
  called_.insert(step);
  calls_[call] = {row.since_start, phase};
  std::string text = "call " + std::to_string(call) + " started";
  if (attempt > 1) text += " (attempt " + std::to_string(attempt) + ")";
  if (phase == "probe") text += ": did it take effect?";
  if (phase == "compensate") {
    text += ": compensates, because ";
    text += cause_.empty() ? "the job rolled back" : cause_;
    const std::string effect = effect_[step];
    if (effect == "possible") text += " (it may have taken effect)";
  }
  row.say(step, std::move(text), phase == "compensate" ? Tone::warn : Tone::plain);
}

void Timeline::call_ended(Row& row, const api::Entry& entry) {
  const std::string step = or_empty(entry.step);
  const std::string outcome = or_empty(entry.outcome);
  const std::int64_t call = or_empty(entry.call);
  std::string text = "call " + std::to_string(call) + " " + outcome_text(outcome);
  if (const auto found = calls_.find(call); found != calls_.end()) {
    if (outcome != "lost") text += " after " + span_text(row.since_start - found->second.started);
    calls_.erase(found);
  }
  text = joined(std::move(text), " on ", or_empty(entry.worker));
  if (detail_ == Detail::usage) text += usage_text(entry);
  text = joined(std::move(text), ": ", error_text(or_empty(entry.error)));
  text = joined(std::move(text), " → ", cut(summary_line(entry.output), output_shown_max, true));
  row.ended[step] = row.lines.size();
  row.say(step, std::move(text), tone_of_outcome(outcome));
}

void Timeline::step_moved(Row& row, const api::Entry& entry) {
  const std::string step = or_empty(entry.step);
  const std::string state = or_empty(entry.state);
  const std::string effect = or_empty(entry.effect);
  if (!effect.empty()) effect_[step] = effect;
  const std::string text = state_text(entry, row.at);
  if (text.empty()) return;
  const auto ended = row.ended.find(step);
  if (ended == row.ended.end()) {
    const bool told = or_empty(entry.reason) == "operator_verb";  // in the operator's own words
    row.say(step, told ? text : joined(text, ": ", error_text(or_empty(entry.error))),
            tone_of_state(state));
    return;
  }
  TimelineLine& line = row.lines[ended->second];
  if (state == "succeeded" && line.tone == Tone::good) return;
  line.text += "; " + text;
  if (line.tone != Tone::bad) line.tone = tone_of_state(state);
}

void Timeline::operator_acted(Row& row, const api::Entry& entry) {
  const std::string actor = or_empty(entry.actor);
  if (entry.verb == "submit") {
    return row.say("transaction", "reported as committed", Tone::strong);
  }
  if (entry.verb == "hidden_effect") {
    const std::string fact = or_empty(entry.reason);
    return row.say(or_empty(entry.step),
                   fact.empty() ? "no longer flagged" : "flagged for attention: " + fact,
                   Tone::warn);
  }
  if (entry.verb == "clean_up")
    return row.say(or_empty(entry.step), "runs its clean-up", Tone::warn);
  if (entry.verb == "force_cancel") return row.say("", "functions skip their clean-up", Tone::warn);
  if (entry.verb == "quarantine") {
    return row.say("", "stepd quarantined the job: " + or_empty(entry.reason), Tone::bad);
  }
  const std::string who = actor.empty() ? "an operator" : actor;
  if (entry.verb == "accept") {
    const std::string what = or_empty(entry.reason);
    const char* did = what.starts_with("event ") ? " asked to set aside the " : " accepted ";
    return row.say(or_empty(entry.step), who + did + what, Tone::strong);
  }
  std::string text = who + " asked for ";
  text = joined(text + or_empty(entry.verb), ": ", or_empty(entry.reason));
  row.say(or_empty(entry.step), std::move(text), Tone::strong);
}

std::string timeline_text(const std::vector<TimelineLine>& lines, std::size_t step_width,
                          const Screen& screen) {
  constexpr std::size_t time_width = 9;
  for (const TimelineLine& line : lines) {
    step_width = std::max(step_width, width_of(printable(line.step)));
  }
  std::string text;
  for (const TimelineLine& line : lines) {
    const std::string time = "+" + span_text(std::max(line.since_start, Span{0}));
    const std::string step = printable(line.step);
    if (time.size() < time_width) text.append(time_width - time.size(), ' ');
    text += paint(time, Tone::dim, screen) + "  ";
    text += step;
    text.append(step_width - std::min(step_width, width_of(step)) + (step_width > 0 ? 2 : 0), ' ');
    text += paint(printable(line.text), line.tone, screen) + "\n";
  }
  return text;
}

}  // namespace stepd::stepctl
