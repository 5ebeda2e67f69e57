#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/json/json_text.hpp"
#include "model/enumerators.hpp"
#include "model/id.hpp"
#include "model/time.hpp"

namespace stepd::engine {

/// The order is recorded: append only.
enum class DefinitionKind : std::uint8_t {
  workflow,
  subscription,
  queue,
  limit,
  schedule,
  function,  // A host has seen a workflow function of this name. Users cannot store such a row.
  webhook,
  worker,    // The worker of this name is drained (U22). Users cannot apply such a row.
  settings,  // A step type last declared these fields for its jobs (U19). Users cannot either.
  position,  // A broker's source is read from here (M36). Users cannot either.
  instance   // A host has seen a class of this name, with these methods (I10). Users cannot either.
};

[[nodiscard]] constexpr std::string_view kind_name(DefinitionKind kind) {
  return enumerators<DefinitionKind>.at(static_cast<std::size_t>(kind));
}

/// Identifies one stored definition.
struct DefinitionKey {
  std::string tenant{};  // empty for a limit, which belongs to the host
  DefinitionKind kind = DefinitionKind::workflow;
  std::string name{};
  std::uint32_t version = 0;  // from 1; kinds without versions always have 1
  friend auto operator<=>(const DefinitionKey&, const DefinitionKey&) = default;
};

/// How far a schedule has fired (S1). A `DefinitionEdit` sets only `is_retimed`, `due` and its
/// origin (host/core/schedule/due_origin.hpp). The store keeps the rest, so an edit that races with
/// a firing loses nothing.
struct ScheduleProgress {
  std::uint64_t writes = 0;            // grows with every edit and firing of the row
  std::optional<TimePoint> due{};      // the next instant; absent: paused, deleted or past its end
  std::optional<TimePoint> last_at{};  // the instant of the last firing
  std::optional<JobId> last_job{};
  /// Every instant from this one to `last_at` has fired. It matters when the clock is set back.
  std::optional<TimePoint> unbroken_since{};
  std::uint64_t missed = 0;   // instants that were dropped or refused
  std::string error{};        // why the last firing was refused; if set, it asks for attention
  std::uint64_t skipped = 0;  // firings that the overlap policy dropped; only the store counts them
  /// An edit has changed the instants since the last firing, so `last_at` is the next
  /// `previous_at`.
  bool is_retimed = false;
  friend bool operator==(const ScheduleProgress&, const ScheduleProgress&) = default;
};

/// A schedule that is not deleted, and has missed or skipped a firing or had its last one refused.
struct ScheduleTrouble {
  DefinitionKey schedule{};
  std::uint64_t missed = 0;
  bool refused = false;
  std::uint64_t skipped = 0;
  friend bool operator==(const ScheduleTrouble&, const ScheduleTrouble&) = default;
};

/// A document of a definition file (V1). A deleted one keeps its row, so that its version is never
/// given to other content (V2).
struct StoredDefinition {
  DefinitionKey key{};
  text::JsonText content{};
  bool applied = true;  // stored by `apply`, so `--prune` may delete it
  TimePoint at{};
  std::optional<TimePoint> deleted_at{};
  bool paused = false;          // of a queue, limit or schedule
  ScheduleProgress progress{};  // of a schedule
  bool damaged = false;  // The content fails its checksum, also after the row is rewritten (D10).
  friend bool operator==(const StoredDefinition&, const StoredDefinition&) = default;
};

}  // namespace stepd::engine
