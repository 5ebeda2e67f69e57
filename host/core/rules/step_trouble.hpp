#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "model/entry.hpp"
#include "model/id.hpp"
#include "model/outcome.hpp"

namespace stepd::engine {

struct JobState;

/// What an operator may want to be told of without asking.
struct StepTrouble {
  enum class Kind : std::uint8_t {
    failed,     // a call has, and the step goes on by its policy
    attention,  // the step needs a person, or has been tried for long (C5)
    notice      // The reason is its code, and the error has its message.
  };
  Kind kind = Kind::failed;
  JobId job{};
  std::string step{};
  std::string type{};
  std::uint64_t call = 0;     // its last
  std::string_view reason{};  // how the call ended, or why the step is parked
  Error error{};
  std::string tenant{};
  std::string job_name{};  // A notice has this and the next two for the job's log.
  Phase phase = Phase::execute;
  std::uint32_t attempt = 1;
};

/// What the entry tells of trouble, the job being as it leaves it.
[[nodiscard]] std::optional<StepTrouble> trouble_in(const JobState& job, const Entry& entry);

}  // namespace stepd::engine
