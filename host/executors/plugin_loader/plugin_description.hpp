#pragma once

#include <stepd/plugin.h>

#include <cstdint>
#include <string>
#include <variant>
#include <vector>

#include "host/core/call/step_module.hpp"

namespace stepd::plugin {

/// What a loaded plugin says of itself, checked and copied. The host fills in the module's hash
/// and the configuration.
struct PluginDescription {
  std::string id;
  std::string version;
  std::string sdk;
  std::vector<StepModule> steps;
};

/// What is wrong with a description, to be read after the file's name.
struct BadDescription {
  std::string fact;
  std::string cure{};  // empty: another build
};

/// Checks all a plugin returned, field by field, and believes no size, pointer, number or text.
/// Without a step type it is of no use, unless those follow from its configuration.
[[nodiscard]] std::variant<PluginDescription, BadDescription> describe(const stepd_plugin* plugin,
                                                                       std::uint32_t steps_min = 1);

}  // namespace stepd::plugin
