#pragma once

#include <stepd/plugin.h>

#include <atomic>
#include <cstdint>
#include <optional>

#include "host/core/call/current_call.hpp"

namespace stepd::plugin {

class CallContext;
class CallStop;

/// What a plugin holds of a call: its stepd_context. It outlives the call, so that code which goes
/// on using it is told that the call is over, and becomes another call's only after tens of
/// thousands of others. Any thread.
class CallHandle final : public stepd_context {
 public:
  constexpr CallHandle() : stepd_context{nullptr} {}
  CallHandle(const CallHandle&) = delete;
  CallHandle& operator=(const CallHandle&) = delete;

  /// One that no call holds. The call is borrowed until the handle is given back. Throws
  /// std::runtime_error when more calls run than there are handles.
  [[nodiscard]] static CallHandle& take(CallContext& call);
  /// After `close`.
  void give_back();
  /// The only call that runs in this process; nothing: none does, or several. Safe in a signal
  /// handler.
  [[nodiscard]] static std::optional<CurrentCall> only_call() noexcept;

  /// Nobody is let in any more, whoever waits for the stop is released, and nobody is inside when
  /// it returns.
  void close(CallStop& stop);

  /// The call, for as long as this lives.
  class Visit {
   public:
    explicit Visit(stepd_context* handle) : handle_(*static_cast<CallHandle*>(handle)) {
      if ((handle_.state_.fetch_add(1, std::memory_order_acquire) & open) != 0) {
        call_ = handle_.call_;
      }
    }
    ~Visit() {
      if (handle_.state_.fetch_sub(1, std::memory_order_acq_rel) == 1) {
        handle_.state_.notify_all();
      }
    }
    Visit(const Visit&) = delete;
    Visit& operator=(const Visit&) = delete;

    /// Null: it is over.
    [[nodiscard]] CallContext* call() const { return call_; }

   private:
    CallHandle& handle_;
    CallContext* call_ = nullptr;
  };

 private:
  static constexpr std::uint32_t open = 1U << 31U;

  std::atomic<std::uint32_t> state_{0};  // how many are inside, and whether others are let in
  std::atomic<bool> taken_{false};
  CallContext* call_ = nullptr;  // changes only while nobody is let in
};

}  // namespace stepd::plugin
