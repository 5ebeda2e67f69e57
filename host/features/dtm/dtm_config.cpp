#include "host/features/config_keys.hpp"

namespace stepd::daemon {

Keys<Config> dtm_keys() {
  using StepTypes = decltype(Config::dtm_steps);
  const Form<StepTypes> step_types{[](TomlReader& at, std::string_view key) {
    return at.texts(key).transform([](const auto& all) { return StepTypes(std::from_range, all); });
  }};
  return {key_table<Config>("dtm", {{"grpc_without_token", &Config::listen_dtm_grpc, a_text()},
                                    {"listen_without_token", &Config::listen_dtm, a_text()},
                                    {"steps", &Config::dtm_steps, step_types}})};
}

}  // namespace stepd::daemon
