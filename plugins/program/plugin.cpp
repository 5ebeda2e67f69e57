#include <memory>
#include <optional>

#include "plugins/program/steps.hpp"

STEPD_PLUGIN("program", "0.1.7", plugin) {
  program::describe(plugin, std::make_shared<std::optional<program::Commands>>());
}
