#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "host/core/flow/functions/operation.hpp"

namespace stepd::flow {

/// Returns the body of a multi-wait (E15) or a send (I8), or null for any other operation.
/// `subject` names the operation in messages. Throws TurnRefused.
[[nodiscard]] std::shared_ptr<engine::JobDefinition> built_in_body(const FlowCall& call,
                                                                   const CheckJob& check,
                                                                   std::string_view operation,
                                                                   const std::string& subject);

/// Gives the body's step and its compensation their snapshots if they are calls to an instance
/// (I13). Throws likewise, as does the next.
void complete_calls(engine::JobDefinition& body, const FlowCall& call, const CheckJob& check,
                    std::string_view operation, const std::string& subject);

/// Reads a send of a function or method, and finds its recipient (I8, I12).
[[nodiscard]] engine::InstanceSend checked_send(const FlowCall& call, const CheckJob& check,
                                                std::string_view json, const std::string& subject);

}  // namespace stepd::flow
