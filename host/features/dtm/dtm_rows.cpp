#include "host/features/dtm/dtm_rows.hpp"

#include <boost/json/array.hpp>
#include <boost/json/serialize.hpp>
#include <chrono>
#include <map>
#include <utility>
#include <variant>

#include "base/encoding/base64.hpp"
#include "base/encoding/utf8.hpp"
#include "base/http/text.hpp"
#include "base/json/json_value.hpp"
#include "host/features/dtm/dtm_text.hpp"
#include "host/features/dtm/dtm_verbs.hpp"
#include "host/features/jobs/search/dtm_secrets.hpp"

namespace stepd::http {
namespace {

namespace json = boost::json;

json::object object_in(std::string_view text) {
  return text.starts_with('{') ? text::value_of(text).as_object() : json::object();
}

void put_unless_empty(json::object& to, std::string_view name, const std::string& value) {
  if (!value.empty()) to[name] = value;
}

/// How and when the two operations of a step have ended.
struct Ends {
  std::string_view action = "prepared";
  std::optional<engine::TimePoint> acted_at{};
  std::optional<engine::TimePoint> compensated_at{};
  bool is_stopping = false;
};

void note_ends(std::vector<Ends>& ends, const Scope& scope, engine::JobId job) {
  const auto loaded = scope.host.reader().find(job);
  if (!loaded) return;
  const auto note = [&ends](const engine::JobState&, const engine::JournalRow& row) {
    for (const engine::Entry& entry : row.entries) {
      const auto* moved = std::get_if<engine::StepMoved>(&entry);
      if (moved == nullptr) continue;
      Ends& step = ends.at(moved->step);
      const auto* abandoned = std::get_if<engine::Abandoned>(&moved->to);
      // A step that is turned back between two calls carries the error of the step that failed.
      const bool has_failed =
          abandoned != nullptr && abandoned->error.code == "failure" &&
          (step.is_stopping || abandoned->reason != engine::AbandonReason::turned_back);
      step.is_stopping = std::holds_alternative<engine::Stopping>(moved->to);
      if (!step.acted_at && (has_failed || std::holds_alternative<engine::Succeeded>(moved->to))) {
        step.action = has_failed ? "failed" : "succeed";
        step.acted_at = row.at;
      }
      if (std::holds_alternative<engine::Compensated>(moved->to)) step.compensated_at = row.at;
    }
  };
  static_cast<void>(engine::fold(*loaded, note));
}

std::vector<DtmRow> rows_of_steps(const Scope& scope, const DtmState& state) {
  std::vector<Ends> ends(state.job.steps.size());
  note_ends(ends, scope, state.job.id);
  std::vector<DtmRow> rows;
  for (std::size_t index = 0; index < ends.size(); ++index) {
    const engine::StepDefinition& step = state.job.definition->steps[index];
    if (step.type != "dtm.branch" && step.type != "dtm.message") continue;
    const json::object args = object_in(dtm_literal(step.args.view()));
    const Ends& end = ends[index];
    const std::string payload = dtm_payload(args);
    if (step.type == "dtm.branch") {
      rows.push_back({step.id, "compensate", dtm_string(args, "compensate"), payload,
                      end.compensated_at ? "succeed" : "prepared", state.job.accepted_at,
                      end.compensated_at});
    }
    rows.push_back({step.id, "action", dtm_string(args, "action"), payload, std::string(end.action),
                    state.job.accepted_at, end.acted_at});
  }
  return rows;
}

/// The step has a memo for each branch that has finished its second phase.
std::map<std::string, engine::TimePoint> finished_branches(const Scope& scope,
                                                           const engine::JobState& job) {
  std::map<std::string, engine::TimePoint> finished;
  const auto step = static_cast<engine::StepIndex>(job.steps.size() - 1);
  for (const engine::StepBlob& blob : scope.host.reader().blobs(job.id, step)) {
    const std::string_view at = dtm_field(blob.bytes, "at_unix_ms");
    finished[blob.key] =
        at.empty() ? job.last_at
                   : engine::TimePoint(std::chrono::milliseconds(text::value_of(at).as_int64()));
  }
  return finished;
}

std::vector<DtmRow> rows_of_registered(const Scope& scope, const DtmState& state) {
  const bool is_xa = state.trans_type == "xa";
  const auto finished = finished_branches(scope, state.job);
  std::vector<DtmRow> rows;
  for (const engine::TakenEvent& event : state.registered) {
    const json::object branch = object_in(dtm_field(event.data.view(), "branch"));
    for (const bool forward : {false, true}) {
      DtmRow& row = rows.emplace_back();
      row.branch_id = dtm_string(branch, "branch_id");
      row.op = is_xa ? (forward ? "commit" : "rollback") : (forward ? "confirm" : "cancel");
      row.url = dtm_string(branch, forward ? "forward" : "back");
      row.payload = dtm_payload(branch);
      row.created = event.at;
      const auto end = finished.find(row.branch_id);
      if (end == finished.end() || forward != state.goes_forward()) continue;
      row.status = "succeed";
      row.finished = end->second;
    }
  }
  return rows;
}

std::vector<DtmRow> rows_of_progress(const Scope& scope, const DtmState& state) {
  const std::vector<engine::TakenEvent> events = kept_dtm_events(scope, state.progress_key());
  std::vector<DtmRow> rows;
  rows.reserve(events.size());
  for (const engine::TakenEvent& event : events) {
    const json::object noted = object_in(event.data.view());
    rows.push_back({.branch_id = dtm_string(noted, "branch_id"),
                    .op = dtm_string(noted, "op"),
                    .payload = dtm_bytes(dtm_string(noted, "bin_data")),
                    .status = dtm_string(noted, "status"),
                    .created = event.at});
  }
  return rows;
}

json::object options_of(const json::object& request, const json::object& manner) {
  json::object options{{"concurrent", false}};
  for (const std::string_view name : {"wait_result", "timeout_to_fail", "request_timeout",
                                      "retry_interval", "retry_limit", "concurrent"}) {
    if (const json::value* value = request.if_contains(name)) options[name] = *value;
  }
  const json::value* headers = manner.if_contains("headers");
  if (headers == nullptr || !headers->is_object() || headers->get_object().empty()) return options;
  json::object& shown = options["branch_headers"].emplace_object();
  for (const auto& header : headers->get_object()) shown[header.key()] = hidden_header;
  return options;
}

void put_next_cron(json::object& facts, const DtmState& state, const json::object& manner) {
  const auto set = text::parse_span(dtm_string(manner, "interval"));
  const engine::Duration interval = set.value_or(std::chrono::seconds(10));
  const engine::Due next =
      next_dtm_try(state).value_or(engine::Due{state.job.last_at + interval, interval});
  facts["next_cron_interval"] = std::chrono::round<std::chrono::seconds>(next.span).count();
  facts["next_cron_time"] = to_text(next.at);
}

json::object row_json(const DtmRow& row, const std::string& gid) {
  json::object shown{{"gid", gid}, {"branch_id", row.branch_id}};
  put_unless_empty(shown, "op", row.op);
  put_unless_empty(shown, "url", without_credentials(row.url));
  put_unless_empty(shown, "bin_data", text::base64(row.payload));
  put_unless_empty(shown, "status", row.status);
  shown["create_time"] = to_text(row.created);
  shown["update_time"] = to_text(row.finished.value_or(row.created));
  if (row.finished) shown["finish_time"] = to_text(*row.finished);
  return shown;
}

/// `steps` and `payloads` as they were sent; gRPC's payloads are not among them.
void put_steps(json::object& facts, const DtmState& state, const std::vector<DtmRow>& rows) {
  const json::object topics = object_in(dtm_field(state.job.definition->args.view(), "topics"));
  json::array steps;
  json::array payloads;
  json::object step;
  for (const DtmRow& row : rows) {
    const std::string number = row.branch_id.substr(0, row.branch_id.find('-'));
    if (row.branch_id != number && row.branch_id != number + "-01") continue;
    step[row.op] =
        topics.contains(number) ? dtm_string(topics, number) : without_credentials(row.url);
    if (row.op != "action") continue;
    steps.push_back(std::exchange(step, {}));
    payloads.emplace_back(text::readable(row.payload, 3 * row.payload.size() + 3));
  }
  if (steps.empty()) return;
  facts["steps"] = std::move(steps);
  if (facts.at("protocol") != "grpc") facts["payloads"] = std::move(payloads);
}

/// A saga that an operator has undone is rolled back, although its own job has succeeded.
std::optional<DtmState> undo_of(const Scope& scope, const DtmState& state) {
  if (state.trans_type != "saga" || !state.job.settled) return std::nullopt;
  const auto undo = scope.host.reader().undo_of(state.job.id);
  return undo ? load_dtm_state(scope, *undo) : std::nullopt;
}

}  // namespace

std::vector<DtmRow> dtm_rows_of(const Scope& scope, const DtmState& state) {
  if (state.is_two_phase()) return rows_of_registered(scope, state);
  return state.has_events() ? rows_of_progress(scope, state) : rows_of_steps(scope, state);
}

json::object dtm_facts_of(const DtmState& state) {
  const engine::JobState& job = state.job;
  const json::object request = object_in(job.definition->args.view());
  const json::object manner = state.manner();
  const DtmStatus status = state.status();
  json::object facts = options_of(request, manner);
  const std::string options = json::serialize(facts);
  facts["options"] = options;
  facts["gid"] = state.gid();
  facts["trans_type"] = state.trans_type;
  facts["status"] = name_of(status);
  facts["protocol"] = "http";
  for (const std::string_view name : {"protocol", "custom_data"}) {
    put_unless_empty(facts, name, dtm_string(request, name));
  }
  put_unless_empty(facts, "query_prepared",
                   without_credentials(dtm_string(request, "query_prepared")));
  put_unless_empty(facts, "rollback_reason", state.rollback_reason());
  if (state.decision) put_unless_empty(facts, "result", dtm_string(*state.decision, "result"));
  facts["create_time"] = to_text(job.accepted_at);
  facts["update_time"] = to_text(job.last_at);
  if (status == DtmStatus::succeed) facts["finish_time"] = to_text(job.last_at);
  if (status == DtmStatus::failed) facts["rollback_time"] = to_text(job.last_at);
  put_next_cron(facts, state, manner);
  return facts;
}

json::object dtm_query(const Scope& scope, const std::string& gid) {
  const auto job = dtm_job_of(scope, gid);
  auto state = job ? load_dtm_state(scope, *job) : std::nullopt;
  if (!state) return {{"transaction", nullptr}, {"branches", json::array()}};
  if (auto undo = undo_of(scope, *state)) state = std::move(undo);
  const std::vector<DtmRow> rows = dtm_rows_of(scope, *state);
  json::object facts = dtm_facts_of(*state);
  if (!state->has_events()) put_steps(facts, *state, rows);
  json::array branches;
  for (const DtmRow& row : rows) branches.push_back(row_json(row, gid));
  json::object answer;
  answer["transaction"] = std::move(facts);
  answer["branches"] = std::move(branches);
  return answer;
}

}  // namespace stepd::http
