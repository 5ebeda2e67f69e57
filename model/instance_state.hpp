#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "base/json/json_text.hpp"
#include "model/time.hpp"

/// The stored state of the instances of classes, and what operators do to instances (I10 to I16).
namespace stepd::engine {

inline constexpr std::size_t instance_state_bytes_max = std::size_t{256} << 10U;

/// Replaces or deletes the state of an instance, unless that has another version by now.
struct StateWrite {
  std::string tenant{};
  std::string saga{};         // This is the name of the class.
  std::string correlation{};  // This is the name of the instance.
  std::uint64_t version = 0;  // It is 0 for an instance without state. The write adds 1.
  text::JsonText state{};     // It is an object, or empty to delete the state.
  TimePoint at{};
  friend bool operator==(const StateWrite&, const StateWrite&) = default;
};

/// Lets the next send start a function's instance afresh, although its job awaits a resume.
struct InstanceReset {
  std::string tenant{};
  std::string saga{};
  std::string correlation{};
};

}  // namespace stepd::engine
