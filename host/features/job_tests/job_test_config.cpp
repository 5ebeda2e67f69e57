#include "host/features/config_keys.hpp"

namespace stepd::daemon {

Keys<Config> job_test_keys() {
  return {key_table<Config>("rehearsal", {{"real_steps", &Config::real_steps, true_or_false()}})};
}

}  // namespace stepd::daemon
