#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "host/testing/job_simulator/job_tree.hpp"

/// Traces a value that a job reads back to where it enters the job: through loop variables, the
/// outputs of bodies, and the arguments of sub-workflows.
namespace stepd::rehearsal {

/// Where a reference or an expression is written.
struct ReadSite {
  const JobNode* node = nullptr;
  const engine::Branch* branch = nullptr;  // its variables are in scope
  const engine::Body* output = nullptr;    // whose job supplies `output`; null: the whole branch
};

struct ValueOrigin {
  enum class Kind : std::uint8_t { step_output, arguments, error };
  Kind kind = Kind::step_output;
  std::string address{};  // of the step, or of the job that has the arguments; empty for `error`
  engine::ValuePath path{};
};

/// Several where branches supply the value; none where an expression computes it.
[[nodiscard]] std::vector<ValueOrigin> origins_of(const JobTree& tree, const ReadSite& site,
                                                  const engine::ValuePath& path);

/// The loop's list is written out, or its expression reads no variable.
[[nodiscard]] bool has_fixed_length(const engine::ForEach& loop);

/// The path, if the expression is nothing but a variable with field names.
[[nodiscard]] std::optional<engine::ValuePath> plain_path(std::string_view expression);

}  // namespace stepd::rehearsal
