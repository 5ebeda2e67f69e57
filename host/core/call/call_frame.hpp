#pragma once

#include <stepd/plugin.h>

#include <exception>
#include <mutex>

#include "base/encoding/utf8.hpp"
#include "host/core/call/borrowed.hpp"
#include "host/core/call/call_context.hpp"
#include "model/definition.hpp"

/// What the functions of a call have in common.
namespace stepd::plugin {

/// The frame of every function that does something: refused once the call is over, and no exception
/// crosses.
template <class Work>
stepd_status in_call(stepd_context* context, Work work) {
  const CallHandle::Visit visit(context);
  if (visit.call() == nullptr) return STEPD_FENCED;
  try {
    return work(*visit.call());
  } catch (const std::exception&) {
    return STEPD_UNAVAILABLE;
  }
}

/// The same for what changes the answer.
template <class Work>
stepd_status in_answer(stepd_context* context, Work work) {
  return in_call(context, [&work](CallContext& call) {
    const std::lock_guard lock(call.answer_mutex);
    return work(call.answer);
  });
}

/// The same for what a saga's call cannot do: it has one letter in its hand, all that it wants goes
/// with its outcome (M9), and the next letter ends its wait.
template <class Work>
stepd_status in_step_call(stepd_context* context, Work work) {
  return in_call(context, [&work](CallContext& call) -> stepd_status {
    return call.request.handles_letters ? STEPD_INVALID : work(call);
  });
}

/// Whether it can name an event, a wait, a job or a message.
[[nodiscard]] inline bool is_key(stepd_str key) {
  return is_sound(key) && key.len > 0 && key.len <= engine::Limits{}.name_bytes_max &&
         text::utf8_prefix(view(key)) == key.len;
}

}  // namespace stepd::plugin
