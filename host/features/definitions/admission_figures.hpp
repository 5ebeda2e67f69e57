#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "storage/store.hpp"

/// Figures of queues, limits and schedules for the status and the metrics. They come from stored
/// counts, so their cost does not depend on the number of jobs. Equal names of different tenants
/// are summed, and at most 200 names are listed (X27): the rest is summed under `other_names`.
namespace stepd::http {

inline constexpr std::size_t figure_names_max = 200;
/// No definition can have this name.
inline constexpr const char* other_names = "(others)";

struct SemaphoreFigures {
  std::int64_t waiting = 0;  // overall and at keys
  std::int64_t running = 0;
  std::int64_t breakers_open = 0;
  /// The next request in line has waited since then, apart from pauses and quiet periods (X61).
  engine::TimePoint waiting_since = engine::TimePoint::max();
};

/// By name, of queues or of limits; the listed names are the busiest ones.
[[nodiscard]] std::map<std::string, SemaphoreFigures> semaphore_figures(storage::Reader& reader,
                                                                        engine::DefinitionKind kind,
                                                                        engine::TimePoint now);

/// Of all limits and their keys; it counts up to 10,000.
[[nodiscard]] std::size_t count_open_breakers(storage::Reader& reader);

struct ScheduleFigures {
  // Both are by name, and have the schedules that have missed, skipped or refused a firing.
  std::map<std::string, std::uint64_t> missed{};
  std::map<std::string, std::uint64_t> skipped{};
  std::vector<engine::DefinitionKey> failing{};  // their last firing was refused
};
[[nodiscard]] ScheduleFigures schedule_figures(storage::Reader& reader);

}  // namespace stepd::http
