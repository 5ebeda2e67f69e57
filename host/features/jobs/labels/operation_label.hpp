#pragma once

#include <string>
#include <string_view>

#include "host/core/rules/job_state.hpp"

/// Describes an operation as its function's code has it (R16).
namespace stepd::http {

/// Returns, for example, "event add" for `wait.event#7`, and "shop.charge" for `shop.charge#1`. A
/// name that the function has chosen stays as it is.
[[nodiscard]] std::string operation_label(std::string_view name, const engine::JobDefinition& body);

/// The operation only waits for an event or a time.
[[nodiscard]] bool is_wait(const engine::JobDefinition& body);

/// The summary of a wait is that of the event that it has got.
[[nodiscard]] text::JsonText operation_summary(const engine::JobState& body,
                                               const engine::Catalogue& catalogue);

}  // namespace stepd::http
