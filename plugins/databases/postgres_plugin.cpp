#include <memory>

#include "plugins/databases/steps.hpp"

STEPD_PLUGIN("postgres", "0.2.6", plugin) {
  databases::describe(plugin, std::make_shared<databases::Databases>(databases::postgres));
}
