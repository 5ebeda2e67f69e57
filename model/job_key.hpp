#pragma once

#include <cstddef>
#include <string>
#include <string_view>

/// The keys of jobs that no user has chosen (J3). Their texts are stored, and so never change.
namespace stepd::engine {

/// A client marks the keys that it generates, which expire sooner (A15).
[[nodiscard]] inline bool is_generated_key(std::string_view key) {
  constexpr std::string_view mark = "auto~";
  constexpr std::size_t digits = 32;
  return key.size() == mark.size() + digits && key.starts_with(mark);
}

/// stepd's own keys begin with a control character, which no user's key can have.
[[nodiscard]] inline bool is_internal_key(std::string_view key) { return key.starts_with('\x1f'); }

/// Returns the internal key of a job that a function submits without a key (H8).
[[nodiscard]] inline std::string key_of_function_submit(std::string_view key_root) {
  return std::string("\x1fsubmit/").append(key_root);
}
[[nodiscard]] inline bool is_key_of_function_submit(std::string_view key) {
  return key.starts_with(key_of_function_submit(""));
}

/// Returns the internal key of a schedule's job, which `part` names among the others (S1).
[[nodiscard]] inline std::string key_in_schedule(std::string_view schedule, std::string_view part) {
  return std::string("\x1fschedule/").append(schedule).append("/").append(part);
}

}  // namespace stepd::engine
