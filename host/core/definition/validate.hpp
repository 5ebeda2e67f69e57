#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/json/problem.hpp"
#include "model/catalogue.hpp"
#include "model/definition.hpp"

namespace stepd::engine {

/// The code of the warning of a step type that is not loaded.
inline constexpr std::string_view unknown_step_type_code = "unknown_step_type";

/// Says which of these fields a job has.
struct Stated {
  bool workflow = false;
  bool expressions = false;
};

struct Validated {
  JobDefinition definition{};  // snapshots taken and defaults filled in where the type is known
  std::vector<text::Problem> problems{};  // any: the job is refused, nothing recorded (J6)
  std::vector<text::Problem> warnings{};  // a step type that is not loaded (J8); see lint.hpp
};

/// An application that is deployed with its workers may send an argument that they do not know yet.
/// Their schema does not refuse such a job, which then waits for newer workers (U4).
enum class Sender : std::uint8_t { any, knows_code };

/// Judges a definition whole and completes it from the catalogue (J2, J6, J7, J8).
[[nodiscard]] Validated validate(JobDefinition definition, const Catalogue& catalogue,
                                 const PolicyDefaults& defaults, const Limits& limits,
                                 Sender sender = Sender::any);

}  // namespace stepd::engine
