#include <memory>
#include <optional>

#include "plugins/remote/steps.hpp"

STEPD_PLUGIN("remote", "0.3.5", plugin) {
  remote::describe(plugin, std::make_shared<std::optional<http::Client>>());
}
