#include "host/core/flow/functions/patch_record.hpp"

#include <chrono>
#include <set>
#include <variant>

#include "base/encoding/utf8.hpp"
#include "base/json/json_cursor.hpp"
#include "host/core/flow/functions/function_record.hpp"
#include "host/core/flow/functions/operation.hpp"
#include "host/core/rules/function_rules.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "model/codec.hpp"

namespace stepd::flow {
namespace {

constexpr std::size_t shown_patches_bytes_max = 1000;
constexpr std::size_t unequal_replays_max = 3;  // The repeats may go to several builds.

/// These are the checksums with which the current turn has been refused.
struct EarlierRefusals {
  std::set<std::string> repeated{};
  std::set<std::string> unfit{};
  std::set<std::string> overruled{};  // They were unfit before an operator's retry.
};

EarlierRefusals earlier_refusals(const FlowCall& call) {
  EarlierRefusals found;
  const auto job = call.reader.find(call.request.id.job);
  if (!job) return found;
  for (const engine::StoredRow& row : job->rows) {
    for (const engine::Entry& entry : engine::decode_entries(row.entries)) {
      const auto* acted = std::get_if<engine::OperatorActed>(&entry);
      if (acted != nullptr && acted->verb == "retry" &&
          acted->step.value_or(call.request.step_index) == call.request.step_index) {
        found.overruled = found.unfit;
      }
      const auto* ended = std::get_if<engine::CallEnded>(&entry);
      if (ended == nullptr || ended->step != call.request.step_index) continue;
      if (ended->outcome == engine::OutcomeKind::suspended) found = {};
      const std::string_view checksum = text::child(ended->error.details.view(), "checksum");
      if (checksum.empty()) continue;
      if (engine::is_workflow_changed(ended->outcome, ended->error)) found.unfit.emplace(checksum);
      if (engine::is_patch_missed(ended->outcome, ended->error)) found.repeated.emplace(checksum);
    }
  }
  return found;
}

/// Arguments under an `id` may differ in every replay, and then say nothing about the branch. So
/// the turn is first repeated, and the code does not fit only if its checksum comes again.
void refuse_other_branch(const FlowCall& call, std::string_view patches,
                         const std::string& checksum) {
  const EarlierRefusals earlier = earlier_refusals(call);
  if (earlier.overruled.contains(checksum)) return;
  const bool is_stable = earlier.repeated.contains(checksum) || earlier.unfit.contains(checksum);
  if (!is_stable && earlier.repeated.size() >= earlier.unfit.size() + unequal_replays_max) return;
  engine::Error error{.code = std::string(engine::patch_missed_code),
                      .message = "a deploy has removed or put back the patches " +
                                 text::readable(patches, shown_patches_bytes_max) +
                                 ", and has changed a deferred step or the arguments of an "
                                 "earlier operation with an id",
                      .details = text::JsonText(R"({"checksum":)" + checksum + '}')};
  if (!is_stable) {
    throw TurnRefused({.kind = engine::OutcomeKind::not_started,
                       .error = error,
                       .retry_after = std::chrono::seconds(1)});
  }
  error.code = engine::workflow_changed_code;
  error.message +=
      ", so the job would mix two versions; deploy its previous code, or retry the job to continue "
      "with this code anyway";
  throw TurnRefused({.kind = engine::OutcomeKind::retry, .error = error});
}

}  // namespace

void require_same_branch(const FlowCall& call, const PatchReport& last, const PatchReport& report) {
  if (report.missed == last.missed || report.before == last.after) return;
  const auto& patches = report.missed.size() < last.missed.size() ? last.missed : report.missed;
  refuse_other_branch(call, json_of_patches(patches), report.before);
}

}  // namespace stepd::flow
