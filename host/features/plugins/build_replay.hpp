#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "host/core/runtime/host.hpp"
#include "host/executors/plugin_loader/containment.hpp"

namespace stepd::http {

/// A running function that a build could not continue, or a stored state that it cannot read.
struct UnfitFunction {
  engine::JobId job{};  // This is the outermost job. It is zero for a state.
  std::string tenant{};
  std::string step{};
  std::string type{};
  std::string message{};
};

struct BuildReplay {
  std::size_t functions = 0;
  std::vector<UnfitFunction> unfit{};
};

/// Replays the histories of all tenants' running functions in a staged build (J15), and loads up to
/// 1,000 states of each of its classes (I15). It runs no step and changes no job. Throws
/// StoreError.
[[nodiscard]] BuildReplay replay_in(const plugin::ContainedPlugin& build, runtime::Host& host);

}  // namespace stepd::http
