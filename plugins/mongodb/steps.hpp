#pragma once

#include <stepd/plugin.hpp>

namespace mongodb {

/// Adds `mongodb.run` and the step types that all database plugins have.
void describe(stepd::Plugin& plugin);

}  // namespace mongodb
