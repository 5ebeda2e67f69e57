#include "host/core/runtime/call_slot.hpp"

#include <algorithm>
#include <utility>

#include "model/call_silence.hpp"

namespace stepd::runtime {

namespace {

using engine::SteadyPoint;

/// A time-out of centuries is none.
SteadyPoint later(SteadyPoint now, engine::Duration span) {
  return span > SteadyPoint::max() - now ? SteadyPoint::max() : now + span;
}

}  // namespace

std::stop_token CallSlot::begin(const engine::CallRequest& request, SteadyPoint now,
                                std::optional<engine::Duration> stuck_after,
                                const CallBudget* budget) {
  const std::scoped_lock lock(mutex_);
  call_ = request.id;
  request_ = &request;
  stop_ = std::stop_source();
  const bool bounded = request.timeout > engine::Duration::zero();
  timeout_at_ = bounded ? later(now, request.timeout) : SteadyPoint::max();
  stuck_at_ = stuck_after ? later(now, *stuck_after) : SteadyPoint::max();
  heartbeat_ = request.heartbeat;
  silence_max_ = engine::silence_max_of(request);
  budget_ = budget == nullptr ? CallBudget{} : *budget;
  began_ = now;
  budget_ends_at_ = budget_.time ? later(now, *budget_.time) : SteadyPoint::max();
  cpu_look_at_ = SteadyPoint::max();
  seen_ = {};
  last_sign_.store(now.time_since_epoch().count(), std::memory_order_relaxed);
  return stop_.get_token();
}

SteadyPoint CallSlot::measure(plugin::CpuClock cpu, SteadyPoint now) {
  const std::scoped_lock lock(mutex_);
  if (!call_ || !budget_.cpu) return SteadyPoint::max();
  cpu_ = std::move(cpu);
  cpu_look_at_ = later(now, *budget_.cpu);
  return cpu_look_at_;
}

CallSlot::Seen CallSlot::end() {
  const std::scoped_lock lock(mutex_);
  call_.reset();
  stop_ = std::stop_source(std::nostopstate);
  cpu_ = nullptr;
  return std::exchange(seen_, {});
}

void CallSlot::sign_of_life(SteadyPoint now) {
  last_sign_.store(now.time_since_epoch().count(), std::memory_order_relaxed);
}

void CallSlot::pause(SteadyPoint now) {
  const std::scoped_lock lock(mutex_);
  if (pauses_++ == 0) paused_at_ = now;
}

void CallSlot::resume(SteadyPoint now) {
  const std::scoped_lock lock(mutex_);
  if (--pauses_ != 0) return;
  const engine::Duration waited = std::max(now - paused_at_, engine::Duration::zero());
  for (SteadyPoint* time : {&timeout_at_, &budget_ends_at_, &began_}) *time = later(*time, waited);
  sign_of_life(now);
}

std::optional<std::string> CallSlot::type_if_silent_since(SteadyPoint time) {
  const std::scoped_lock lock(mutex_);
  if (!call_ || request_->quick || pauses_ != 0) return std::nullopt;
  if (last_sign_.load(std::memory_order_relaxed) > time.time_since_epoch().count())
    return std::nullopt;
  return request_->type;
}

bool CallSlot::stop(const engine::CallId& call) {
  std::stop_source stop(std::nostopstate);
  {
    const std::scoped_lock lock(mutex_);
    if (call_ != call) return false;
    stop = stop_;
  }
  // Outside the lock: it runs what the call has hung on its token.
  stop.request_stop();
  return true;
}

CallSlot::Look CallSlot::look(SteadyPoint now) {
  const std::scoped_lock lock(mutex_);
  Look look;
  if (!call_) return look;
  if (now >= stuck_at_) {
    look.stuck = call_;
    stuck_at_ = SteadyPoint::max();
  }
  look.next = stuck_at_;
  if (seen_.overran || pauses_ != 0) return look;
  look_at_budget(now);
  const SteadyPoint last{engine::Duration(last_sign_.load(std::memory_order_relaxed))};
  const engine::Duration patience = std::max(heartbeat_, silence_max_);
  const auto silent_at =
      patience > engine::Duration::zero() ? later(last, patience) : SteadyPoint::max();
  const bool too_long = now >= timeout_at_ || seen_.over_budget;
  if (!too_long && now >= silent_at && heartbeat_ == engine::Duration::zero()) {
    silence_max_ = {};
    // NOLINTNEXTLINE(bugprone-unchecked-optional-access): an idle slot has returned above
    look.overran = engine::CallOverran{.call = *call_, .is_stuck = true};
    look.next = now;  // Its budget still needs watching.
    return look;
  }
  if (too_long || now >= silent_at) {
    seen_.overran = true;
    look.overran = engine::CallOverran{.call = *call_, .silent = !too_long};
    return look;
  }
  look.next = std::min({look.next, timeout_at_, silent_at, budget_ends_at_, cpu_look_at_});
  return look;
}

/// A call has had a processor for no longer than time has passed: until what is left of its budget
/// has passed, too, nobody needs to look again.
void CallSlot::look_at_budget(SteadyPoint now) {
  constexpr engine::Duration between_looks_min = std::chrono::milliseconds(10);
  if (now >= budget_ends_at_) seen_.over_budget = over_time_budget(budget_, now - began_);
  if (now < cpu_look_at_) return;
  const auto used = cpu_();
  if (used) seen_.cpu = used;
  const auto left = *budget_.cpu - used.value_or(engine::Duration::zero());
  if (left < engine::Duration::zero()) seen_.over_budget = over_cpu_budget(budget_, *used);
  cpu_look_at_ = later(now, std::max(left, between_looks_min));
}

}  // namespace stepd::runtime
