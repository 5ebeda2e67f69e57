#include <memory>
#include <optional>

#include "plugins/mail/send.hpp"

STEPD_PLUGIN("mail", "0.1.7", plugin) {
  mail::describe(plugin, std::make_shared<std::optional<mail::Servers>>());
}
