#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "model/id.hpp"
#include "model/time.hpp"

/// Jobs that a step starts, waits for and reads (W3).
namespace stepd::engine {

/// A job's place below another: the step that started it, and what that step calls it.
struct ParentLink {
  JobId job{};
  StepIndex step = 0;
  std::string key{};
  friend bool operator==(const ParentLink&, const ParentLink&) = default;
};

/// What a compensation calls the undo of the job that execute called `child`. No other name begins
/// so: see is_name_of_undo.
[[nodiscard]] inline std::string name_of_undo(std::string_view child) {
  return "undo:" + std::string(child);
}
[[nodiscard]] inline bool is_name_of_undo(std::string_view key) { return key.starts_with("undo:"); }

/// The name under which the database plugins start a job that an application has committed in its
/// outbox (P16).
inline constexpr std::string_view outbox_child_key = "from the outbox";

/// Only these step types of the database plugins start the jobs of an outbox (P16).
[[nodiscard]] inline bool starts_outbox_jobs(std::string_view type) {
  constexpr std::array<std::string_view, 8> types{
      "sqlite.start",  "sqlite.mend",  "postgres.start", "postgres.mend",
      "mariadb.start", "mariadb.mend", "mongodb.start",  "mongodb.mend"};
  return std::ranges::count(types, type) > 0;
}

/// What a step with bodies tells every body below it (B1). The store keeps one set for each step.
struct BodyMarks {
  bool is_nested = false;  // the step's job is a body, so the marks above that job count too
  bool passes_on = false;  // it has no pivot either, so a rollback or skip from above passes it
  bool paused = false;
  bool turned_back = false;
  bool skipped = false;  // the bodies skip their remaining steps
  bool left = false;     // the undos of the bodies skip their remaining compensations
  bool is_idle = false;  // Its job holds a key's place, and waits for nothing but its bodies (Q19).
  bool has_one_open = false;  // Exactly one body is unsettled. The store keeps this current.
  bool cleans_up = false;     // The bodies are a function's clean-up, and do not roll back (H17).
  bool is_forced = false;     // The functions among the bodies skip their clean-up (H17).
  friend bool operator==(const BodyMarks&, const BodyMarks&) = default;

  /// Says whether a body may have anything to obey.
  [[nodiscard]] bool has_any() const { return paused || turned_back || skipped || left; }
};

/// A step above a job, with its marks.
struct Ancestor {
  JobId job{};
  StepIndex step = 0;
  BodyMarks marks{};
  friend bool operator==(const Ancestor&, const Ancestor&) = default;
};

/// What a wait for children is for. `seen`: how many settled ones the call knew of.
struct ChildWait {
  enum class Until : std::uint8_t { all_settled, another_settled };
  Until until = Until::all_settled;
  std::uint32_t seen = 0;
  friend bool operator==(const ChildWait&, const ChildWait&) = default;
};

/// How many children a step has, as the store counted them when the parent's journal ended with the
/// row `as_of_row`.
struct ChildCounts {
  StepIndex step = 0;
  std::uint32_t spawned = 0;
  std::uint32_t settled = 0;
  std::uint32_t unsuccessful = 0;  // of those settled
  std::uint64_t as_of_row = 0;
  /// Unanswered requests of the settled children count as running until then (C8).
  std::optional<TimePoint> requests_until{};
  friend bool operator==(const ChildCounts&, const ChildCounts&) = default;

  [[nodiscard]] bool all_settled() const { return settled == spawned; }
  [[nodiscard]] bool ends(const ChildWait& wait) const {
    return all_settled() ||
           (wait.until == ChildWait::Until::another_settled && settled > wait.seen);
  }
};

}  // namespace stepd::engine
