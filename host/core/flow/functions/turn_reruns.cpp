#include <algorithm>
#include <limits>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "host/core/flow/functions/function_turn.hpp"
#include "host/core/flow/functions/kept_history.hpp"
#include "host/core/rules/wait_rules.hpp"
#include "model/codec.hpp"
#include "model/function_instance.hpp"

/// A turn marks its operations for a later rerun, and a rerun's turns go on from such a mark (H12).
namespace stepd::flow {
namespace {

/// A wait that starts again loses its place among the kept results (guarantee 3).
void note_lost_place(const FlowCall& call, const KeptHistory& kept) {
  const auto returned = std::ranges::find_if(kept.results, [](const std::string& result) {
    return string_field(result, "state") == "returned";
  });
  if (kept.results.end() - returned < 2) return;
  const auto name_of = [&](const std::string& result) {
    const std::uint32_t number = operation_of(text::child(result, "operation"));
    return text::in_quotes(operation_name(kept.operations.at(number).operation));
  };
  call.notice(engine::NoticeCode::wait_restarted,
              name_of(*returned) + " again, so it can lose a race to " + name_of(*(returned + 1)));
}

}  // namespace

engine::TurnMark FunctionTurn::mark() const {
  engine::TurnMark turn{.operations = recorded_.operations,
                        .results_before = recorded_.kept_results + recorded_.seen,
                        .results_after = state_.kept_results + state_.seen,
                        .patches = json_of_patches(recorded_.patches)};
  for (const auto& [operation, kind] : recorded_.open) {
    if (kind == OpenOperation::discarded) turn.discarded.push_back(operation);
  }
  return turn;
}

void FunctionTurn::keep_first_id() {
  constexpr std::uint32_t all_results = std::numeric_limits<std::int32_t>::max();
  const engine::JobDefinition& job = *call_.request.flow_job;
  if (job.first_id == engine::JobId{} || job.enclosure) return;
  std::string first = engine::to_text(job.first_id);
  if (engine::is_continuation(job)) {  // Each job of an instance has an id of its own (I21).
    if (recorded_.origins.empty()) return;
    first = recorded_.origins.front().job;
  }
  recorded_.origins.push_back({all_results, recorded_.key, std::move(first)});
}

std::string FunctionTurn::take_kept_history() {
  KeptHistory kept = KeptHistory::from(*recorded_.kept);
  recorded_.operations = static_cast<std::uint32_t>(kept.operations.size());
  recorded_.started_at_ms = static_cast<std::int64_t>(kept.started_at_ms);
  recorded_.patches = parse_patches(kept.patches);
  recorded_.memo = text::JsonText(std::move(kept.memo));
  recorded_.origins = parse_origins(kept.origins);
  keep_first_id();
  recorded_.kept_results = kept.replayed;
  state_ = recorded_;
  note_lost_place(call_, kept);
  for (std::uint32_t number = 0; number < state_.operations; ++number) {
    const KeptOperation& each = kept.operations[number];
    if (each.restart.empty()) continue;
    const auto body =
        std::make_shared<engine::JobDefinition>(engine::decode_definition(each.restart));
    const bool waits = std::ranges::all_of(body->steps, engine::is_wait);
    state_.open[number] = waits ? OpenOperation::wanted_wait : OpenOperation::wanted;
    spawns_.push_back(
        {.key = std::to_string(number), .definition = body, .operation = each.operation});
  }
  for (const std::string& result : kept.results) state_.results_bytes += result.size();
  std::string results;
  while (state_.kept_results < kept.results.size()) {
    const std::string& result = kept.results[state_.kept_results++];
    results.append(results.empty() ? "" : ",") += result;
    const std::uint32_t number = operation_of(text::child(result, "operation"));
    if (kept.operations.at(number).is_discarded) recorded_.open[number] = OpenOperation::discarded;
  }
  return results;
}

void FunctionTurn::check_answer_of_rerun(engine::OutcomeKind kind) const {
  const auto changed = [](std::string message) {
    return TurnRefused({.kind = engine::OutcomeKind::retry,
                        .error = {.code = std::string(engine::workflow_changed_code),
                                  .message = std::move(message)}});
  };
  if (!answer_.knows_origins) {
    throw changed(
        "the function's SDK is too old to keep the random draws of a rerun from an operation; "
        "upgrade the package or rebuild the plugin, and retry the job");
  }
  if (kind != engine::OutcomeKind::suspended || answer_.discard.empty()) return;
  const KeptHistory kept = KeptHistory::from(*recorded_.kept);
  std::set<std::uint32_t> successes;
  for (const std::string& result : kept.results) {
    if (string_field(result, "state") == "succeeded")
      successes.insert(operation_of(text::child(result, "operation")));
  }
  for (const std::uint32_t number : answer_.discard) {
    if (!successes.contains(number)) continue;
    const std::string& operation = kept.operations.at(number).operation;
    throw changed("the function discards " + text::in_quotes(operation_name(operation)) +
                  ", which this rerun has kept and cannot undo; cancel the job, and rerun from "
                  "that operation");
  }
}

}  // namespace stepd::flow
