#pragma once

#include <stepd/plugin.h>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "host/core/engine/engine.hpp"
#include "model/definition.hpp"
#include "model/message.hpp"

/// What a call is offered for messages, as the ABI has it. Any thread.
namespace stepd::plugin {

[[nodiscard]] stepd_status letter(stepd_context* context, stepd_str* json);
[[nodiscard]] stepd_status publish(stepd_context* context, const stepd_message* message,
                                   stepd_str* refusal);
[[nodiscard]] stepd_status set_timeout(stepd_context* context, stepd_str name, std::int64_t ms);

/// Why no call can publish this, for the step's author; nothing: it can.
[[nodiscard]] std::optional<std::string> fault_of(const engine::Publish& message,
                                                  const engine::Limits& limits);
/// The call handles the last message that a chain may have: it publishes none (M18).
[[nodiscard]] bool ends_chain(const engine::CallRequest& request);
/// How many time-outs an instance has that had these and gets what a call wishes, each name once.
[[nodiscard]] std::size_t timeouts_left(const std::vector<std::string>& set,
                                        const std::vector<engine::TimeoutWish>& wishes);

}  // namespace stepd::plugin
