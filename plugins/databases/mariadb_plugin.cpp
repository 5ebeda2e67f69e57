#include <memory>

#include "plugins/databases/steps.hpp"

STEPD_PLUGIN("mariadb", "0.2.6", plugin) {
  databases::describe(plugin, std::make_shared<databases::Databases>(databases::mariadb));
}
