#pragma once

#include <stepd/context.hpp>

#include "plugins/dtm/participant.hpp"

namespace dtm {

/// Calls the gRPC method at `question.url`, which is `HOST:PORT/package.Service/Method`, with the
/// payload as its request message. Throws stepd::Cancelled. Any thread.
[[nodiscard]] Reply ask_grpc(const stepd::Context& context, const Question& question);

}  // namespace dtm
