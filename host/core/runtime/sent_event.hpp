#pragma once

#include <variant>

#include "host/core/call/call_question.hpp"
#include "host/core/runtime/host.hpp"

namespace stepd::runtime {

/// The event that a call wants sent, for the engine.
[[nodiscard]] inline engine::EventSent event_of(const engine::CallRequest& call,
                                                plugin::SendEvent& wish) {
  return {.reply = {},
          .event = {.tenant = call.tenant,
                    .id = std::move(wish.id),
                    .key = std::move(wish.key),
                    .data = std::move(wish.data)},
          .by = call.id};
}

/// What became of it, as the call hears it.
[[nodiscard]] inline plugin::SendStatus status_of(const EventAnswer& answer) {
  using plugin::SendStatus;
  if (std::holds_alternative<EventAccepted>(answer)) return SendStatus::stored;
  if (std::holds_alternative<EventIdTaken>(answer)) return SendStatus::id_taken;
  if (std::holds_alternative<NoAddressee>(answer)) return SendStatus::no_addressee;
  if (std::holds_alternative<SenderOver>(answer)) return SendStatus::fenced;
  return SendStatus::not_now;
}

}  // namespace stepd::runtime
