#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "host/executors/plugin_loader/plugin_description.hpp"
#include "host/testing/plugin_checker/report.hpp"
#include "model/catalogue.hpp"

namespace stepd::workshop {

/// This follows the name of a workflow function, whose operations need a daemon.
inline constexpr std::string_view function_is_not_called =
    "is a workflow function, which cannot be called alone; submit it to a daemon, or test it with "
    "WorkflowRehearsal from <stepd/testing/workflow_rehearsal.hpp>";

/// Returns the type of this name. If there is none that can be called, reports why and returns
/// null.
[[nodiscard]] const engine::StepType* type_named(const plugin::PluginDescription& description,
                                                 const std::string& name, const std::string& file,
                                                 Report& report);

/// The arguments with their defaults, as a host would hand them over; nothing, and it is said why,
/// when it would refuse them. The text is JSON.
[[nodiscard]] std::optional<text::JsonText> completed(const engine::StepType& type,
                                                      const std::string& text, Report& report);

}  // namespace stepd::workshop
