#include "host/core/call/call_handle.hpp"

#include <array>
#include <stdexcept>

#include "host/core/call/call_context.hpp"

namespace stepd::plugin {
namespace {

/// Far more than calls that one process runs at a time. All of them are zero at first, so that one
/// which is not used takes no memory.
constexpr std::size_t handles_max = std::size_t{1} << 16U;

// A plugin may keep one for as long as the process lives, so nothing that ends earlier can own
// them.
constinit std::array<CallHandle, handles_max> handles;
constinit std::atomic<std::uint32_t> next_handle{0};

}  // namespace

CallHandle& CallHandle::take(CallContext& call) {
  for (std::size_t looked_at = 0; looked_at < handles_max; ++looked_at) {
    CallHandle& handle = handles[next_handle.fetch_add(1) % handles_max];
    if (handle.taken_.exchange(true, std::memory_order_acquire)) continue;
    handle.call_ = &call;
    // A step under test is shown another table.
    if (handle.host != &host_calls()) handle.host = &host_calls();
    handle.state_.fetch_or(open, std::memory_order_release);
    return handle;
  }
  throw std::runtime_error("one process runs " + std::to_string(handles_max) +
                           " calls at a time at most");
}

std::optional<CurrentCall> CallHandle::only_call() noexcept {
  std::optional<CurrentCall> only;
  for (CallHandle& handle : handles) {
    if (!handle.taken_.load(std::memory_order_relaxed)) continue;
    const Visit visit(&handle);
    if (visit.call() == nullptr) continue;
    if (only) return std::nullopt;
    only = visit.call()->current();
  }
  return only;
}

void CallHandle::give_back() { taken_.store(false, std::memory_order_release); }

void CallHandle::close(CallStop& stop) {
  if (state_.fetch_and(~open, std::memory_order_acq_rel) == open) return;
  stop.release();
  for (auto now = state_.load(std::memory_order_acquire); now != 0;
       now = state_.load(std::memory_order_acquire)) {
    state_.wait(now, std::memory_order_acquire);
  }
}

}  // namespace stepd::plugin
