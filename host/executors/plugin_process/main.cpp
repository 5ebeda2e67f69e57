#include <sys/prctl.h>

#include "base/network/certificate_authorities.hpp"
#include "host/executors/plugin_process/module_main.hpp"
#include "host/executors/plugin_process/trial/host_tricks.hpp"

/// The program that the code of plugins runs in. It links what this room needs and nothing of the
/// daemon's, whose libraries take longer to load than all else that such a process does.
int main(int argc, char** argv) {
  using namespace stepd::contained;
  stepd::network::fall_back_to_system_authorities();
  const HostTricks tricks = argc > 2 && argv[1] == trial_flag ? tricks_of(argv[2]) : HostTricks{};
  if (tricks.may_be_traced) ::prctl(PR_SET_PTRACER, PR_SET_PTRACER_ANY, 0, 0, 0);
  module_main([tricks](std::vector<stepd::plugin::StepModule>& steps) { play(tricks, steps); });
}
