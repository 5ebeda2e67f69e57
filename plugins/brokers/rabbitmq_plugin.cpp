#include <memory>

#include "plugins/brokers/steps.hpp"

STEPD_PLUGIN("rabbitmq", "0.1.7", plugin) {
  brokers::describe(plugin, std::make_shared<brokers::Brokers>(brokers::rabbitmq));
}
