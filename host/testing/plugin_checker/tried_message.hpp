#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "model/catalogue.hpp"

namespace stepd::workshop {

/// The step type as a trial calls it, with one of the messages that it hears: that one stands first
/// in `hears`, and of a message saga its body is what the arguments are. `message` may be empty,
/// for one that begins an instance, and of a saga "timeout:NAME". Nothing: it hears no such
/// message.
[[nodiscard]] std::optional<engine::StepType> tried_with(engine::StepType type,
                                                         std::string_view message);

/// "site.registration hears site.register_user, site.mail_sent"
[[nodiscard]] std::string heard_by(const engine::StepType& type);

}  // namespace stepd::workshop
