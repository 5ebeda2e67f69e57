#include <memory>

#include "plugins/brokers/steps.hpp"

STEPD_PLUGIN("mqtt", "0.1.7", plugin) {
  brokers::describe(plugin, std::make_shared<brokers::Brokers>(brokers::mqtt));
}
