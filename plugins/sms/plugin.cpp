#include <memory>
#include <optional>

#include "plugins/sms/send.hpp"

STEPD_PLUGIN("sms", "0.1.7", plugin) {
  sms::describe(plugin, std::make_shared<std::optional<sms::Gateways>>());
}
