#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "host/core/rules/job_machine.hpp"
#include "model/built_in_operation.hpp"
#include "model/record.hpp"

/// A multi-wait takes one or many events of several keys (E15). It is the only step of a function's
/// operation. Its calls run no code, so the rules begin and end each of them in one journal row.
///
///   ready -> suspended until the timeout -> ready -> succeeded
///                                            |  ^
///                                  suspended until the linger ends
namespace stepd::engine {

/// The arguments of a multi-wait.
struct MultiWait {
  static constexpr std::uint32_t limit_max = 1000;
  /// The host adds this argument to a wait that the function has given to `flow.first`.
  static constexpr std::string_view race_field = "in_race";

  std::vector<std::string> keys{};
  std::optional<Duration> timeout{};
  std::uint32_t limit = 1;
  Duration linger{};
  bool is_in_race = false;
};

/// Returns the arguments, or what is wrong with them and the remedy.
[[nodiscard]] std::variant<MultiWait, std::string> parse_multi_wait(std::string_view args);

// The functions below take only a job for which `is_multi_wait` holds.

[[nodiscard]] MultiWait multi_wait_of(const JobState& job);
[[nodiscard]] WantedEvents wanted_events(const JobState& job);

/// Returns the entries that begin or end the step's next call, if it can have one.
[[nodiscard]] Entries advance_multi_wait(const JobState& job, const Rulebook& rules);

struct EventIntake {
  Entries entries{};
  std::size_t count = 0;  // The wait keeps the first so many events, and returns the others.
};
/// Wakes the suspended step with the events that one commit has given to it.
[[nodiscard]] EventIntake take_events(const JobState& job, std::span<const TakenEvent> events,
                                      std::size_t output_bytes_max);

/// The wait has an event, and counts as ended since then even if it lingers (E13).
[[nodiscard]] bool has_ended_at_first_event(const JobState& job);

}  // namespace stepd::engine
