#include <stepd/plugin.hpp>

#include "plugins/mongodb/steps.hpp"

STEPD_PLUGIN("mongodb", "0.1.6", plugin) { mongodb::describe(plugin); }
