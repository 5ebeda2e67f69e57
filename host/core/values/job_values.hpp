#pragma once

#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "host/core/values/large_values.hpp"
#include "host/core/values/part_cutter.hpp"
#include "host/core/values/parts.hpp"
#include "model/call_request.hpp"
#include "model/definition.hpp"
#include "model/entry.hpp"
#include "model/outcome.hpp"

/// One thread at a time may call the classes of this file. Their functions throw StoreError and
/// DamagedRecord.
namespace stepd::values {

/// Says whether `JobCutter::cut` may change the job.
[[nodiscard]] bool has_large_values(const engine::JobDefinition& job);

/// Replaces the large values of jobs that share one owner, and collects their pieces (Z1, Z3).
class JobCutter {
 public:
  /// The owner is that of the tree of `outermost`. Without one it is new, as for a submitted job.
  /// The first two are borrowed. A part that `parts` has read is not stored again.
  JobCutter(LargeValues& shared, PartReader& parts, const std::string& tenant,
            std::optional<engine::JobId> outermost = {});

  /// Cuts the arguments of a validated job, of its steps and of its bodies, and the outputs that a
  /// resume hands on. What the job's expressions look into is put back, also in its scope (Z4).
  void cut(engine::JobDefinition& job);
  /// Does the same for the arguments and outputs in the job's journal entries.
  void cut(std::vector<engine::Entry>& entries, const engine::JobDefinition& job);
  [[nodiscard]] text::JsonText cut_output(const text::JsonText& output,
                                          const engine::JobDefinition& job, engine::StepIndex step);

  /// These must be stored before a record with the new stand-ins is.
  [[nodiscard]] std::vector<engine::NewPieces> take_pieces() { return std::exchange(pieces_, {}); }

 private:
  void cut_steps(engine::JobDefinition& job);
  [[nodiscard]] text::JsonText cut_value(text::JsonText json, CutRules rules);
  [[nodiscard]] engine::StandIn keep(std::string part, engine::StandIn described);
  [[nodiscard]] const engine::ValueReads& reads_of_arguments();

  LargeValues& shared_;
  PartReader& parts_;
  const engine::NewPieces home_;  // It has no bytes.
  std::shared_ptr<const engine::ValueReads> of_arguments_;
  std::set<std::string> kept_;  // These are the digests of the parts in `pieces_`.
  std::vector<engine::NewPieces> pieces_;
};

/// Says whether the call's arguments, own output or turn have stand-ins.
[[nodiscard]] bool needs_filling(const engine::CallRequest& request);
/// Returns the size of those three once they are filled in.
[[nodiscard]] std::size_t filled_size(const engine::CallRequest& request);
/// Readies an outcome for its report: one with large values gets a `cutter`, and any other loses
/// its `cutter` and its `memory`. Set the call's CallValues as the `cutter` before, if it has some.
/// This neither blocks nor throws.
void attach_cutter(LargeValues& shared, const engine::CallRequest& request,
                   engine::Outcome& outcome);

/// The large values that one call gets and returns (Z2, Z5).
class CallValues final : public engine::OutcomeCutter {
 public:
  /// Only `shared` is borrowed.
  CallValues(LargeValues& shared, const engine::CallRequest& request);

  /// Fills in the arguments, the own output and the turn. It returns an outcome, and throws
  /// nothing, if the call is not to be made: they cannot be read, or the arguments do not fit the
  /// step type.
  [[nodiscard]] std::optional<engine::Outcome> fill(engine::CallRequest& request);
  [[nodiscard]] text::JsonText filled(const text::JsonText& json) { return parts_.filled(json); }

  [[nodiscard]] std::vector<engine::NewPieces> cut(engine::Outcome& outcome) override;

 private:
  LargeValues& shared_;
  PartReader parts_;
  const std::shared_ptr<const engine::JobDefinition> job_;  // The request owns it too.
  const engine::StepIndex step_;
  const engine::JobId outermost_;
};

}  // namespace stepd::values
