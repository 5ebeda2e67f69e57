#include <memory>

#include "plugins/brokers/steps.hpp"

STEPD_PLUGIN("kafka", "0.1.2", plugin) {
  brokers::describe(plugin, std::make_shared<brokers::Brokers>(brokers::kafka));
}
