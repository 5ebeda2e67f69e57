#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "host/core/definition/job_parser.hpp"
#include "host/core/schedule/schedule.hpp"
#include "model/record.hpp"

namespace stepd::schedule {

/// A job that reads this variable also has it as a tag, from which the next firing inherits it if
/// the job never starts (K2).
inline constexpr std::string_view previous_run_name = "previous_run_at";

/// Says whether the JSON text names one of the times of a firing.
[[nodiscard]] bool names_firing_time(std::string_view json);

struct Firing {
  TimePoint scheduled_at{};
  bool patient = false;                    // caught up or backfilled (K4)
  std::optional<TimePoint> previous_at{};  // absent: the timetable's instant before this one
  std::string previous_run_at{};           // This is RFC 3339, or empty to equal `previous_at`.
  friend bool operator==(const Firing&, const Firing&) = default;
};

/// What a job is validated against. The references are borrowed.
struct JobContext {
  const engine::Catalogue& catalogue;
  const engine::PolicyDefaults& defaults;
  const engine::Limits& limits;
  engine::WorkflowLookup workflows{};  // of the schedule's tenant
};

/// The job of one firing, with its times put into its arguments and tags
/// (K2). Pointers of problems and warnings begin with /job.
[[nodiscard]] engine::Validated job_of(const engine::DefinitionKey& key, const Schedule& schedule,
                                       const Firing& firing, const JobContext& context);

/// The submit key of an instant. No user can choose it, because it has a control character (S1).
[[nodiscard]] engine::SubmitKey key_of_instant(std::string_view schedule, TimePoint instant);
/// The same for a request to run the schedule now.
[[nodiscard]] engine::SubmitKey key_of_request(std::string_view schedule, std::string_view request);

}  // namespace stepd::schedule
