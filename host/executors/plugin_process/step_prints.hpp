#pragma once

#include "host/executors/plugin_process/remote_ports.hpp"

namespace stepd::contained {

/// From here on, what this process prints with stdio or iostreams is said by the call on whose
/// thread it is printed. What is printed beside all calls, or past both, goes out as it did. In the
/// process of a plugin, once, before anything of the plugin's is loaded.
void give_prints_to_calls();

/// What the calling thread prints is this call's, for as long as it lives.
class StepPrints final {
 public:
  explicit StepPrints(RemotePorts& ports);
  ~StepPrints();
  StepPrints(const StepPrints&) = delete;
  StepPrints& operator=(const StepPrints&) = delete;
};

}  // namespace stepd::contained
