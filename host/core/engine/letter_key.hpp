#pragma once

#include "model/call_request.hpp"
#include "model/cause_digest.hpp"
#include "model/definition.hpp"

namespace stepd::engine {

/// If the call handles a message of a saga, this derives its idempotency key from that (A11).
inline void key_by_letter(CallRequest& call, const JobDefinition& definition, StoreName lineage) {
  if (!definition.message || !call.handles_letters) return;
  if (!call.letter || !call.letter->keyed_by_id) return;
  const MessageLink& instance = *definition.message;
  call.key_root =
      cause_digest({"letter", std::to_string(lineage.value), definition.tenant, instance.subscriber,
                    instance.correlation, call.letter->type, call.letter->id});
  call.key_root = in_generation(std::move(call.key_root), call.letter->generation);
}

}  // namespace stepd::engine
