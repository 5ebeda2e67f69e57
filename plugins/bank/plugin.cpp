#include <memory>

#include "plugins/bank/steps.hpp"

STEPD_PLUGIN("bank", "0.1.6", plugin) {
  bank::describe(plugin, std::make_shared<std::optional<bank::Ledgers>>());
}
