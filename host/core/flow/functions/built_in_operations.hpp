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

}  // namespace stepd::flow
