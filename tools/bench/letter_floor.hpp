#pragma once

#include <cstddef>
#include <filesystem>

/// Messages a second to sagas, as a bare SQLite writes them; it reads nothing.
namespace stepd::bench {

/// One call publishes this many messages, which the daemon and the floors commit together.
inline constexpr std::size_t published_together = 1000;

/// Each saga gets two messages, in two passes.
struct MessageRates {
  double to_new_sagas = 0;
  double to_waiting_sagas = 0;
};

/// The rows that stepd writes for a letter, into stepd's own tables and indexes.
[[nodiscard]] MessageRates measure_same_writes(const std::filesystem::path& folder,
                                               std::size_t letters);

/// The least that any design would write: a row for the message, found by its id, and one for its
/// letter, which is marked once it is taken; then a row of the journal, and the saga's state in
/// place of the one before, found by its name.
[[nodiscard]] MessageRates measure_least_writes(const std::filesystem::path& folder,
                                                std::size_t letters);

}  // namespace stepd::bench
