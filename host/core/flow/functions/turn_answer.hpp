#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "model/outcome.hpp"

namespace stepd::flow {

inline constexpr std::size_t cache_bytes_max = 102;  // This counts its quotation marks.

inline constexpr std::uint32_t operations_max = 10'000;

/// What a replay says about the job's patches (H3). The checksums are decimal numbers.
struct PatchReport {
  std::vector<std::string> missed{};
  std::string before{};
  std::string after{};
};

/// The fields of a function's answer, as docs/reference/workflow-protocol.md names them. The views
/// are JSON objects in the outcome, which must outlive them. The numbers are those of operations.
struct TurnAnswer {
  std::vector<std::string_view> start{};
  std::vector<std::string_view> defer{};
  std::uint32_t deferred_before = 0;
  std::vector<std::uint32_t> discard{};
  std::vector<std::uint32_t> cancelled{};
  std::vector<std::uint32_t> read{};
  std::vector<std::uint32_t> unread{};
  std::vector<std::uint32_t> lost{};
  std::vector<std::uint32_t> lost_to_timer{};
  std::optional<std::uint32_t> failed{};
  std::optional<std::uint32_t> commit{};  // This counts results.
  std::optional<std::vector<std::string>> patches{};
  std::optional<PatchReport> patch_report{};
  std::string cache{};
  std::string_view memo{};
  std::string_view values{};
  std::string_view replies{};
  std::string_view error_replies{};
  std::string_view state{};  // Only a method answers this and the next.
  std::string_view sends{};
  std::vector<std::string_view> unset{};
  std::vector<std::string> skipped{};  // These steps were refused after a cancel (H17).
  /// The function has so many, including the queued ones. Only C++ counts them, and beyond 1,000.
  std::uint32_t operations = 0;
  bool has_more = false;
  bool knows_origins = false;
  bool continues = false;
  bool cleans_up = false;
};

/// Returns whether the function has run until it blocked or ended, and has no bug.
[[nodiscard]] bool is_answer(engine::OutcomeKind kind);

/// The host's outcome for such an answer may also end a clean-up (H17).
[[nodiscard]] inline bool is_answer(const engine::Outcome& outcome) {
  return is_answer(outcome.kind) || (outcome.flow && outcome.flow->ends_cleanup);
}

/// Earlier turns have started `count` operations. Throws TurnRefused.
[[nodiscard]] TurnAnswer parse_answer(const engine::Outcome& outcome, std::uint32_t count);

/// Omits whatever is not a number below `count`. The list may be invalid JSON.
[[nodiscard]] std::vector<std::uint32_t> operation_numbers(std::string_view list,
                                                           std::uint32_t count);

}  // namespace stepd::flow
