#pragma once

#include <string_view>

#include "model/record.hpp"

/// What the host makes of a message from a broker's source that has a route (M23, M24).
namespace stepd::engine {

/// A call's message of this type is stored as an event, with the correlation id as its key. So the
/// event is in the commit of the call's checkpoint. No step can publish this type.
inline constexpr std::string_view event_message_type = "event:";

/// A call's message of this type replaces a source's position, in the commit of the messages before
/// it (M36). Its id names the source. No step can publish this type either.
inline constexpr std::string_view position_message_type = "position:";

/// A dead letter with this error is replayed when its type gets a subscription (M35).
inline constexpr std::string_view unheard_code = "awaits_subscription";

/// This is the `Publish::name` of a message that the replay of a dead letter has routed.
inline constexpr std::string_view rerouted_name = "stepd:rerouted";

/// The event's id stays taken for as long as the first event with that id is stored.
[[nodiscard]] inline SentEvent event_in(const SentMessage& message) {
  return {.tenant = message.tenant,
          .id = message.id,
          .key = message.correlation,
          .data = message.body,
          .at = message.at,
          .by = message.by};
}

[[nodiscard]] inline DefinitionKey position_key(const std::string& tenant,
                                                const std::string& source) {
  return {tenant, DefinitionKind::position, source, 1};
}

}  // namespace stepd::engine
