#include "host/features/config_keys.hpp"

namespace stepd::daemon {

Keys<Config> worker_keys() {
  return {Key{"worker_lease", &Config::worker_lease, at_least(2s)}.shared(),
          {"worker_outage", &Config::worker_outage, at_least(0s)}};
}

}  // namespace stepd::daemon
