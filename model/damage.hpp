#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "model/codec.hpp"
#include "model/record.hpp"

/// How damaged records are reported (D10).
namespace stepd::engine {

/// The code of every error that a damaged record causes.
inline constexpr std::string_view record_damaged_code = "record_damaged";
/// The type of the steps of a job that an operator has written off.
inline constexpr std::string_view lost_step_type = "stepd.lost";

/// A record that cannot be used. `what()` is the fact followed by the remedy.
struct DamagedRecord : UnreadableRecord {
  DamagedRecord(std::string what_is_damaged, std::string what_to_do)
      : UnreadableRecord(what_is_damaged + "; " + what_to_do),
        fact(std::move(what_is_damaged)),
        remedy(std::move(what_to_do)) {}
  [[nodiscard]] Error error() const { return {std::string(record_damaged_code), what()}; }
  std::string fact;
  std::string remedy;
};

/// Absent if no part of the job's record fails its checksum.
[[nodiscard]] std::optional<DamagedRecord> damage_of(const LoadedJob& job);
[[nodiscard]] DamagedRecord damage_of(const DefinitionKey& definition);
[[nodiscard]] DamagedRecord damage_of(const Subscription& subscription);
[[nodiscard]] DamagedRecord damage_of(JobId job, const StepBlob& blob);
[[nodiscard]] DamagedRecord damage_of(const ChildLine& child);
[[nodiscard]] DamagedRecord damage_of_event(std::string_view id);
[[nodiscard]] DamagedRecord damage_of_message(std::string_view id);

/// A view of other jobs treats a damaged job like one that is gone, and so stays readable.
[[nodiscard]] std::optional<LoadedJob> unless_damaged(std::optional<LoadedJob> job);

/// The outcome that parks the step of a call which has met a damaged record, of its own job or of
/// another.
[[nodiscard]] Outcome outcome_of_damage(const DamagedRecord& damage, Phase phase);

[[nodiscard]] bool is_written_off(const JobDefinition& definition);

}  // namespace stepd::engine
