#include "host/features/dtm/dtm_service.hpp"

#include <algorithm>
#include <array>
#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>
#include <functional>
#include <mutex>
#include <string_view>
#include <utility>

#include "base/encoding/base64.hpp"
#include "base/encoding/utf8.hpp"
#include "host/features/dtm/dtm_job.hpp"
#include "host/features/dtm/dtm_rows.hpp"
#include "host/features/dtm/dtm_state.hpp"
#include "host/features/dtm/dtm_text.hpp"
#include "host/features/dtm/dtm_verbs.hpp"
#include "host/features/posting.hpp"

namespace stepd::http {
namespace {

namespace json = boost::json;

constexpr std::size_t branch_id_bytes_max = 128;
constexpr std::size_t registered_max = 900;  // each costs one of the 1000 waits of a step
constexpr std::size_t progresses_max = 10'000;
constexpr std::size_t reason_bytes_max = 16U << 10U;

DtmOutcome wrong_status(const std::optional<DtmState>& state, std::string_view wish) {
  const std::string_view status = state ? name_of(state->status()) : "finished and removed";
  return dtm_failure("current status '" + std::string(status) + "', cannot " + std::string(wish) +
                     ".");
}

DtmOutcome not_prepared(const std::string& gid) {
  return dtm_failure("no trans with gid: " + gid + " status: prepared found");
}

std::string field_of(const std::map<std::string, std::string>& fields, const std::string& name) {
  const auto found = fields.find(name);
  return found == fields.end() ? "" : found->second;
}

DtmOutcome started(engine::JobId job, bool waits, bool is_abort = false) {
  if (!waits) return {};
  return {.pass = DtmPass{job, is_abort}};
}

DtmOffered find_or_create(const Scope& scope, const DtmTransaction& transaction, DtmStart start) {
  if (const auto known = dtm_job_of(scope, transaction.gid)) return {*known};
  return offer_dtm_job(scope, transaction, start);
}

enum class Sent : std::uint8_t { given, kept, id_taken, too_late };

/// The event lasts as long as the job (Y4).
Sent send_to(const Scope& scope, const DtmState& state, const std::string& key,
             const std::string& name, std::string data) {
  check_dtm_size("the request's data", data.size(), scope.settings.limits.inline_args_max());
  const runtime::EventAnswer answer = scope.host.send({.tenant = std::string(dtm_tenant),
                                                       .id = key + "/" + name,
                                                       .key = key,
                                                       .job = state.job.id,
                                                       .data = text::JsonText(std::move(data)),
                                                       .by = state.job.id,
                                                       .is_of_dtm = true});
  refuse_unrecorded(scope.host, answer);
  if (std::holds_alternative<runtime::NoAddressee>(answer)) return Sent::too_late;
  const auto* accepted = std::get_if<runtime::EventAccepted>(&answer);
  if (accepted == nullptr || accepted->repeated) return Sent::id_taken;
  return accepted->given_to ? Sent::given : Sent::kept;
}

/// False: another decision was first.
bool decide(const Scope& scope, const DtmState& state, const json::object& decision) {
  const Sent sent = send_to(scope, state, state.event_key(), "decision", json::serialize(decision));
  return sent == Sent::given || sent == Sent::kept;
}

/// Sets `manner` if the submit's options differ from the prepare's, which they override one by one.
void add_submitted_options(json::object& to, const Scope& scope, const DtmState& state,
                           const DtmTransaction& submit) {
  const json::object prepared = state.manner();
  json::object manner = prepared;
  manner.erase("not_before_unix_ms");
  for (const auto& [name, value] : dtm_manner_of(submit, scope.host.now().wall)) {
    if (name != "headers" || !manner.contains(name)) {
      manner[name] = value;
      continue;
    }
    for (const auto& header : value.as_object()) {
      manner[name].as_object()[header.key()] = header.value();
    }
  }
  if (!prepared.empty() && manner != prepared) to["manner"] = std::move(manner);
}

/// False: it is not prepared any more.
bool submit_prepared(const Scope& scope, const DtmState& state, const DtmTransaction& submit) {
  json::object word;
  if (state.is_two_phase()) word["forward"] = true;
  add_submitted_options(word, scope, state, submit);
  if (state.is_two_phase()) return decide(scope, state, word);
  std::string output = word.empty() ? "" : json::serialize(word);
  check_dtm_size("the submit's options", output.size(), engine::transaction_output_bytes_max);
  return act_on_dtm_job(
             scope, state.job.id,
             {.kind = engine::Verb::Kind::submit, .output = text::JsonText(std::move(output))}) &&
         !state.job.cancel_wanted;
}

DtmOutcome end_workflow(const Scope& scope, const std::optional<DtmState>& state,
                        const DtmTransaction& submit) {
  const std::string status = field_of(submit.req_extra, "status");
  if (status != "succeed" && status != "failed") {
    refuse(400, "bad_transaction", "status in req_extra must be succeed or failed");
  }
  const json::object end{
      {"forward", status == "succeed"},
      {"result", field_of(submit.req_extra, "result")},
      {"reason", text::readable(field_of(submit.req_extra, "rollback_reason"), reason_bytes_max)}};
  const bool is_open =
      state && state->trans_type == "workflow" && state->status() == DtmStatus::prepared;
  if (!is_open || !decide(scope, *state, end)) {
    refuse(404, "not_found", "no workflow with gid: " + submit.gid + " status: prepared found");
  }
  return {};
}

/// Refuses a branch that the transaction has no room for.
void check_room(const Scope& scope, const std::vector<engine::TakenEvent>& earlier,
                std::size_t count_max, std::size_t bytes) {
  if (earlier.size() >= count_max) {
    refuse(413, "too_many_branches",
           "the transaction has " + std::to_string(count_max) + " branches, which is the limit");
  }
  for (const engine::TakenEvent& event : earlier) bytes += event.data.view().size();
  check_dtm_size("the transaction", bytes, scope.settings.document_bytes_max);
}

/// Branches that arrive together do not see each other in `check_room`, so the large ones of a
/// transaction take turns (D14).
std::unique_lock<std::mutex> turn_to_register(const DtmBranch& branch) {
  constexpr std::size_t large_bytes = 4096;
  static std::array<std::mutex, 256> turns;
  std::size_t bytes = branch.payload.size();
  for (const auto& [name, value] : branch.data) bytes += value.size();
  if (bytes < large_bytes) return {};
  return std::unique_lock(turns.at(std::hash<std::string>{}(branch.gid) % turns.size()));
}

[[noreturn]] void refuse_duplicate(const DtmBranch& branch) {
  refuse(409, "duplicate_branch", "branch " + branch.branch_id + " is registered already");
}

DtmOutcome note_progress(const Scope& scope, const DtmState& state, const DtmBranch& branch) {
  const std::string op = field_of(branch.data, "op");
  check_dtm_size("op", op.size(), branch_id_bytes_max);
  std::string data = json::serialize(json::object{{"branch_id", branch.branch_id},
                                                  {"op", op},
                                                  {"status", field_of(branch.data, "status")},
                                                  {"bin_data", text::base64(branch.payload)}});
  const std::string key = state.progress_key();
  check_room(scope, kept_dtm_events(scope, key), progresses_max, data.size());
  const Sent sent = send_to(scope, state, key, branch.branch_id + "/" + op, std::move(data));
  if (sent == Sent::id_taken) refuse_duplicate(branch);
  return sent == Sent::too_late ? not_prepared(branch.gid) : DtmOutcome{};
}

DtmOutcome register_two_phase(const Scope& scope, const DtmState& state, const DtmBranch& branch) {
  const bool is_xa = state.trans_type == "xa";
  json::object fields{{"branch_id", branch.branch_id},
                      {"forward", field_of(branch.data, is_xa ? "url" : "confirm")},
                      {"back", field_of(branch.data, is_xa ? "url" : "cancel")}};
  put_dtm_payload(fields, branch.payload);
  std::string data = R"({"branch":)" + json::serialize(fields) + "}";
  check_room(scope, state.registered, registered_max, data.size());
  const std::string key = state.event_key();
  const std::string name = "branch/" + branch.branch_id;
  const Sent sent = send_to(scope, state, key, name, std::move(data));
  if (sent == Sent::id_taken) refuse_duplicate(branch);
  // The step waits only until it has the decision.
  if (sent == Sent::given) return {};
  const auto later = load_dtm_state(scope, state.job.id);
  const bool is_in_time =
      later && std::ranges::count(later->registered, key + "/" + name, &engine::TakenEvent::id) > 0;
  return is_in_time ? DtmOutcome{} : not_prepared(branch.gid);
}

}  // namespace

DtmOutcome dtm_failure(const std::string& message) {
  return {.kind = DtmOutcome::Kind::failure, .message = dtm_ending_in_failure(message)};
}

DtmOutcome dtm_prepare(const Scope& scope, const DtmTransaction& transaction) {
  check_dtm_transaction(transaction);
  const DtmOffered offered = find_or_create(scope, transaction, DtmStart::prepared);
  if (offered.is_new) return {};
  const auto state = load_dtm_state(scope, offered.job);
  if (state && state->status() == DtmStatus::prepared) return {};
  return wrong_status(state, "prepare");
}

DtmOutcome dtm_submit(const Scope& scope, const DtmTransaction& transaction) {
  check_dtm_transaction(transaction);
  if (transaction.trans_type == "workflow") {
    const auto job = dtm_job_of(scope, transaction.gid);
    return end_workflow(scope, job ? load_dtm_state(scope, *job) : std::nullopt, transaction);
  }
  const bool waits = transaction.options.wait_result;
  const bool runs_at_once = transaction.trans_type == "saga" || transaction.trans_type == "msg";
  const DtmOffered offered = find_or_create(scope, transaction, DtmStart::submitted);
  if (offered.is_new && runs_at_once) return started(offered.job, waits);
  auto state = load_dtm_state(scope, offered.job);
  if (state && state->trans_type == "workflow") return wrong_status(state, "submit");
  if (state && state->status() == DtmStatus::prepared) {
    if (submit_prepared(scope, *state, transaction)) return started(offered.job, waits);
    state = load_dtm_state(scope, offered.job);
    // It was prepared when this request came, so the request is no repeat of a finished one.
    if (state && state->status() == DtmStatus::succeed) return {};
  }
  if (!state || state->status() != DtmStatus::submitted) return wrong_status(state, "submit");
  hurry_dtm_job(scope, *state);
  return started(offered.job, waits);
}

DtmOutcome dtm_abort(const Scope& scope, const DtmTransaction& transaction) {
  check_dtm_gid(transaction.gid);
  const auto job = dtm_job_of(scope, transaction.gid);
  if (!job) refuse(404, "not_found", "no trans with gid: " + transaction.gid + " found");
  auto state = load_dtm_state(scope, *job);
  if (state && state->trans_type == "msg" && state->status() == DtmStatus::prepared) {
    if (discard_dtm_job(scope, *job)) return {};
    state = load_dtm_state(scope, *job);
  }
  if (!state || !state->is_two_phase()) return wrong_status(state, "abort");
  if (transaction.trans_type != "tcc" && transaction.trans_type != "xa") {
    return dtm_failure("trans_type must be tcc or xa to abort this transaction.");
  }
  const bool waits = dtm_field(state->job.definition->args.view(), "wait_result") == "true";
  if (state->status() == DtmStatus::prepared) {
    json::object decision{{"forward", false}};
    if (!transaction.rollback_reason.empty()) {
      decision["reason"] = text::readable(transaction.rollback_reason, reason_bytes_max);
    }
    if (decide(scope, *state, decision)) return started(*job, waits, true);
    state = load_dtm_state(scope, *job);
  }
  if (!state || state->status() != DtmStatus::aborting) return wrong_status(state, "abort");
  hurry_dtm_job(scope, *state);
  return started(*job, waits, true);
}

DtmOutcome dtm_register_branch(const Scope& scope, const DtmBranch& branch) {
  check_dtm_gid(branch.gid);
  if (branch.trans_type != "tcc" && branch.trans_type != "xa" && branch.trans_type != "workflow") {
    refuse(400, "unknown_trans_type", "trans_type must be tcc, xa or workflow");
  }
  if (branch.branch_id.empty()) refuse(400, "bad_transaction", "branch_id must not be empty");
  check_dtm_size("branch_id", branch.branch_id.size(), branch_id_bytes_max);
  check_dtm_size("the branch's data", branch.payload.size(),
                 scope.settings.limits.inline_args_max());
  const auto turn = turn_to_register(branch);
  const auto job = dtm_job_of(scope, branch.gid);
  const auto state = job ? load_dtm_state(scope, *job) : std::nullopt;
  if (!state || state->trans_type != branch.trans_type || state->status() != DtmStatus::prepared) {
    return not_prepared(branch.gid);
  }
  return state->is_two_phase() ? register_two_phase(scope, *state, branch)
                               : note_progress(scope, *state, branch);
}

DtmWorkflow dtm_prepare_workflow(const Scope& scope, const DtmTransaction& transaction) {
  check_dtm_transaction(transaction);
  const DtmOffered offered = find_or_create(scope, transaction, DtmStart::prepared);
  if (offered.is_new) return {.status = std::string(name_of(DtmStatus::prepared))};
  const auto state = load_dtm_state(scope, offered.job);
  if (!state) return {.outcome = wrong_status(state, "prepare")};
  DtmWorkflow workflow{.status = std::string(name_of(state->status())),
                       .rollback_reason = state->rollback_reason(),
                       .result = state->decision ? dtm_string(*state->decision, "result") : ""};
  std::vector<DtmRow> rows = dtm_rows_of(scope, *state);
  workflow.progresses.reserve(rows.size());
  for (DtmRow& row : rows) {
    workflow.progresses.push_back({std::move(row.branch_id), std::move(row.op),
                                   std::move(row.status), std::move(row.payload)});
  }
  return workflow;
}

}  // namespace stepd::http
