#include <concepts>

#include "base/http/text.hpp"
#include "base/json/json_cursor.hpp"
#include "host/core/flow/functions/function_record.hpp"
#include "host/features/jobs/render.hpp"
#include "host/features/jobs/search/dtm_secrets.hpp"
#include "model/codec.hpp"
#include "model/names.hpp"
#include "model/notice.hpp"

namespace stepd::http {
namespace {

std::optional<api::Integer> letter_field(engine::EventNumber number) {
  if (number == engine::EventNumber{}) return std::nullopt;
  return number.value;
}

std::optional<api::EntryUsed> usage_field(const engine::Usage& used) {
  if (used == engine::Usage{}) return std::nullopt;
  const auto span = [](const std::optional<engine::Duration>& value) {
    return value ? std::optional(to_text(*value)) : std::nullopt;
  };
  api::EntryUsed field{.waited = span(used.waited), .ran = span(used.ran), .cpu = span(used.cpu)};
  if (used.memory_kib) field.memory_bytes = *used.memory_kib * 1024;
  return field;
}

/// Returns an entry with a field for each of its facts that a reader of journals may need.
class ShownEntry {
 public:
  explicit ShownEntry(const StepIds& steps) : steps_(steps) {}

  api::Entry operator()(const engine::Submitted&) const { return {"submitted"}; }
  api::Entry operator()(const engine::DeadlinePassed&) const { return {"deadline_passed"}; }
  api::Entry operator()(const engine::Paused&) const { return {"paused"}; }
  api::Entry operator()(const engine::Resumed&) const { return {"resumed"}; }

  api::Entry operator()(const engine::SnapshotCompleted& entry) const {
    return {
        .type = "snapshot_completed", .step = id(entry.step), .version = entry.snapshot.version};
  }

  api::Entry operator()(const engine::ArgumentsResolved& entry) const {
    return {.type = "arguments_resolved", .step = id(entry.step), .args = data(entry.args)};
  }

  api::Entry operator()(const engine::LabelResolved& entry) const {
    const std::string_view label = entry.runs_on.view();
    return {
        .type = "label_resolved",
        .step = id(entry.step),
        .runs_on = label.starts_with('"') ? std::optional(text::unquoted(label)) : std::nullopt};
  }

  api::Entry operator()(const engine::AvoidanceEnded& entry) const {
    return {.type = "avoidance_ended", .step = id(entry.step)};
  }

  api::Entry operator()(const engine::CallStarted& entry) const {
    return {.type = "call_started",
            .step = id(entry.step),
            .phase = word(entry.phase),
            .call = entry.call,
            .attempt = entry.attempt,
            .version = entry.version,
            .module = to_text(entry.module)};
  }

  api::Entry operator()(const engine::CallEnded& entry) const {
    return {.type = "call_ended",
            .step = id(entry.step),
            .call = entry.call,
            .outcome = word(entry.outcome),
            .output = data(entry.output),
            .error = error_field(entry.error),
            .used = usage_field(entry.used),
            .worker = unless_empty(entry.worker)};
  }

  /// `due`, `waits_for`, `reason` and `error` are null where the new state has none.
  api::Entry operator()(const engine::StepMoved& entry) const {
    std::optional<engine::TimePoint> due;
    std::string_view waits_for;
    std::string_view reason;
    engine::Error error;
    if (const auto* retrying = std::get_if<engine::Retrying>(&entry.to)) due = retrying->due.at;
    if (const auto* suspended = std::get_if<engine::Suspended>(&entry.to)) {
      if (suspended->wait.due) due = suspended->wait.due->at;
      waits_for = suspended->wait.key;
    }
    if (const auto* stopping = std::get_if<engine::Stopping>(&entry.to)) {
      reason = engine::name_of(stopping->cause);
    }
    if (const auto* parked = std::get_if<engine::Parked>(&entry.to)) {
      reason = engine::name_of(parked->reason);
      error = parked->error;
    }
    if (const auto* abandoned = std::get_if<engine::Abandoned>(&entry.to)) {
      reason = engine::name_of(abandoned->reason);
      error = abandoned->error;
    }
    return {.type = "step_moved",
            .step = id(entry.step),
            .phase = word(entry.phase),
            .state = word(entry.to),
            .effect = word(entry.effect),
            .attempts = entry.attempts,
            .due = maybe_text(due),
            .waits_for = unless_empty(waits_for),
            .reason = unless_empty(reason),
            .error = error_field(error)};
  }

  api::Entry operator()(const engine::AttentionRaised& entry) const {
    return {.type = "attention_raised", .step = id(entry.step)};
  }

  api::Entry operator()(const engine::TurnedBack& entry) const {
    return with_cause("turned_back", entry.cause);
  }

  api::Entry operator()(const engine::CancelNoted& entry) const {
    return with_cause("cancel_noted", entry.cause);
  }

  api::Entry operator()(const engine::Notice& notice) const {
    return {.type = "notice",
            .step = id(notice.step),
            .code = std::string(engine::name_of(notice.code)),
            .reason = engine::message_of(notice)};
  }

  api::Entry operator()(const engine::ChildrenSpawned& entry) const {
    return {.type = "children_spawned", .step = id(entry.step), .count = entry.count};
  }

  api::Entry operator()(const engine::ChildrenSettled& entry) const {
    return {.type = "children_settled",
            .step = id(entry.step),
            .spawned = entry.spawned,
            .settled = entry.settled,
            .unsuccessful = entry.unsuccessful};
  }

  api::Entry operator()(const engine::WaitEnded& entry) const {
    std::optional<api::EntryEvent> field;
    if (const auto& event = entry.as.event) {
      field = {.id = event->id, .data = data(event->data), .at = to_text(event->at)};
    }
    return {.type = "wait_ended", .step = id(entry.step), .key = entry.as.key, .event = field};
  }

  api::Entry operator()(const engine::PriorityChanged& entry) const {
    return {.type = "priority_changed", .priority = entry.priority};
  }

  api::Entry operator()(const engine::BuildBound& entry) const {
    const bool is_bound = entry.module != engine::ModuleHash{};
    return {.type = "build_bound",
            .step = id(entry.step),
            .module = unless_empty(is_bound ? to_text(entry.module) : "")};
  }

  api::Entry operator()(const engine::LetterTaken& entry) const {
    const engine::Letter& letter = entry.letter;
    return {.type = "letter_taken",
            .step = id(entry.step),
            .letter = letter_field(letter.number),
            .message = api::EntryMessage{.id = unless_empty(letter.id),
                                         .type = letter.type,
                                         .correlation = letter.correlation,
                                         .body = letter.body,
                                         .headers = letter.headers,
                                         .at = to_text(letter.at)}};
  }

  api::Entry operator()(const engine::LetterDropped& entry) const {
    return {.type = "letter_dropped",
            .step = id(entry.step),
            .letter = letter_field(entry.letter),
            .error = error_field(entry.error)};
  }

  api::Entry operator()(const engine::TimeoutsSet& entry) const {
    std::vector<api::EntryTimeout> timeouts;
    timeouts.reserve(entry.timeouts.size());
    for (const engine::Timeout& timeout : entry.timeouts) {
      timeouts.push_back({.name = timeout.name, .due = to_text(timeout.due.at)});
    }
    return {.type = "timeouts_set", .step = id(entry.step), .timeouts = std::move(timeouts)};
  }

  api::Entry operator()(const engine::Admitted& entry) const {
    return {.type = "admitted", .gate = word(entry.gate), .key = entry.key};
  }

  api::Entry operator()(const engine::Rescheduled& entry) const {
    const auto& [run_at, delay] = entry.start;
    return {.type = "rescheduled",
            .run_at = maybe_text(run_at),
            .delay = delay ? std::optional(to_text(*delay)) : std::nullopt};
  }

  api::Entry operator()(const engine::StepDeferred& entry) const {
    return {.type = "step_deferred",
            .step = id(entry.step),
            .operation = std::string(flow::operation_name(entry.deferred.operation))};
  }

  api::Entry operator()(const engine::DeferredStarted& entry) const {
    return {.type = "deferred_started", .step = id(entry.step), .iteration = entry.number};
  }

  api::Entry operator()(const engine::ConditionEvaluated& entry) const {
    return {.type = "condition_evaluated",
            .step = id(entry.step),
            .result = entry.choice.branch == 0U,
            .branch = std::optional<api::Integer>(entry.choice.branch),
            .values = or_null(entry.choice.values)};
  }

  api::Entry operator()(const engine::Settled& entry) const {
    return {.type = "settled", .state = word(entry.state)};
  }

 private:
  static std::string word(const auto& value) { return std::string(engine::name_of(value)); }

  [[nodiscard]] std::optional<std::string> id(engine::StepIndex step) const {
    return unless_empty(steps_.id_of(step));
  }

  [[nodiscard]] api::Json data(const text::JsonText& value) const {
    return or_null(without_dtm_secrets(value, steps_.dtm));
  }

  [[nodiscard]] api::Entry with_cause(std::string type, const engine::Cause& cause) const {
    const bool is_of_step = cause.kind == engine::Cause::Kind::step_abandoned;
    return {.type = std::move(type),
            .cause = word(cause.kind),
            .step = is_of_step ? id(cause.step) : std::nullopt,
            .error = error_field(cause.error)};
  }

  const StepIds& steps_;
};

/// Only this type of entry has `step` behind `reason`, so an api::Entry cannot write it.
std::string entry_json(const engine::OperatorActed& entry, const StepIds& steps) {
  std::string text;
  JsonWriter json(text);
  json.begin_object();
  json.member("type", "operator_acted");
  json.member("verb", entry.verb);
  json.member("request_id", entry.request_id);
  json.member_or_null("actor", entry.actor);
  json.member_or_null("reason", entry.reason);
  json.member_or_null("step", entry.step ? steps.id_of(*entry.step) : "");
  json.end_object();
  return text;
}

/// The API shows an entry for which it has no type as the verb that is stored for it.
std::string entry_json(const auto& entry, const StepIds& steps) {
  if constexpr (std::invocable<ShownEntry, decltype(entry)>) {
    return api::to_json(ShownEntry(steps)(entry));
  } else {
    return entry_json(engine::stored_verb(entry), steps);
  }
}

}  // namespace

StepIds step_ids(const engine::JobDefinition& definition) {
  std::vector<std::string> ids;
  ids.reserve(definition.steps.size());
  for (const engine::StepDefinition& step : definition.steps) ids.push_back(step.id);
  return {.ids = std::move(ids), .dtm = definition.dtm};
}

api::Row shown_row(std::uint64_t number, engine::TimePoint at,
                   const std::vector<engine::Entry>& entries, const StepIds& steps) {
  api::Row row{.row = number, .at = to_text(at)};
  row.entries.reserve(entries.size());
  for (const engine::Entry& entry : entries) {
    row.entries.emplace_back(
        std::visit([&steps](const auto& each) { return entry_json(each, steps); }, entry));
  }
  return row;
}

std::vector<api::Row> shown_rows(const std::vector<engine::StoredRow>& rows, const StepIds& steps) {
  std::vector<api::Row> shown;
  shown.reserve(rows.size());
  for (const engine::StoredRow& row : rows) {
    shown.push_back(shown_row(row.number, row.at, engine::decode_entries(row.entries), steps));
  }
  return shown;
}

}  // namespace stepd::http
