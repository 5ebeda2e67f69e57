#pragma once

#include <string>

#include "host/core/engine/engine.hpp"
#include "storage/store.hpp"

namespace stepd::runtime {

/// Returns the request that has a dead letter routed once more (M16).
[[nodiscard]] inline engine::LetterAsked replay_of(const storage::LetterLine& letter,
                                                   const std::string& tenant) {
  const storage::MessageLine& message = letter.message;
  return {.tenant = tenant,
          .letter = letter.number,
          .subscriber = letter.subscriber,
          .message = {.id = message.id,
                      .type = message.type,
                      .correlation = message.correlation,
                      .body = message.body,
                      .headers = message.headers},
          .keys_spent = letter.keys_spent,
          .published_at = message.at};
}

}  // namespace stepd::runtime
