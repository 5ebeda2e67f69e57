#include "host/executors/plugin_process/pool/process_pool.hpp"

#include <algorithm>
#include <numeric>
#include <utility>

namespace stepd::contained {
namespace {

using Span = ProcessPool::Clock::duration;

/// A build has at most this many processes for suspects, beside its ordinary ones.
constexpr std::uint32_t extra_processes_max = 8;

constexpr Span wait_for_room_max = std::chrono::milliseconds(250);
constexpr Span wait_for_start_max = std::chrono::seconds(5);
/// Further calls do not wait for room, which leaves the host's call slots to other plugins.
constexpr std::size_t waiting_for_room_max = 16;

NotNow not_now(std::string why, Span delay) {
  return {std::move(why), std::chrono::ceil<std::chrono::milliseconds>(delay)};
}

RetryPace& pace_of(ProcessPool::Build& build, const ProcessPool::Demand& demand) {
  return demand.suspect ? build.pace_of_suspects : build.pace;
}

/// A slow start must not use up the call's timeout.
Span patience_for_start(const ProcessPool::Demand& demand) {
  if (demand.timeout == engine::Duration::zero()) return wait_for_start_max;
  return std::clamp<Span>(demand.timeout / 10, wait_for_room_max, wait_for_start_max);
}

/// The multiplication spreads ids whose last digits are equal.
std::uint64_t process_of(engine::JobId job, const ProcessLimits& limits) {
  return ((static_cast<std::uint64_t>(job.value) * 0x9e3779b97f4a7c15U) >> 32U) % limits.count;
}

/// The message of an escaped exception begins with its type, in the plugins of all releases.
bool is_out_of_memory(const engine::Error& error) {
  if (error.code != "exception" && error.code != "host_trouble") return false;
  return error.message.find("bad_alloc") != std::string::npos ||
         error.message.find("Cannot allocate memory") != std::string::npos;
}

}  // namespace

ProcessPool::Lease::Lease(ProcessPool& pool, Slot& slot, std::unique_ptr<LiveProcess::Seat> seat)
    : pool_(pool),
      slot_(slot),
      seat_(std::move(seat)),
      is_alone_(slot.runs_suspect || pool.limits_.concurrency == 1) {}

ProcessPool::Lease::~Lease() {
  if (!seat_) return;
  const std::uint64_t resident_max = pool_.limits_.resident_bytes_max;
  const std::uint64_t resident = resident_max == 0 ? 0 : seat_->process().resident_bytes();
  seat_.reset();
  const std::scoped_lock lock(pool_.mutex_);
  pool_.release(slot_, was_answered_);
  if (lacked_memory_) {
    pool_.replace(slot_, STEPD_LOG_WARNING, "has run out of memory");
  } else if (resident > resident_max) {
    pool_.replace(slot_, STEPD_LOG_INFO,
                  "has " + std::to_string(resident >> 20U) + " MiB, which is over memory_max");
  }
}

void ProcessPool::Lease::note_answered(const engine::Outcome& outcome) {
  was_answered_ = true;
  lacked_memory_ = lacked_memory_ || is_out_of_memory(outcome.error);
}

ProcessPool::ProcessPool(ProcessFloor& floor, std::string plugin)
    : floor_(floor), plugin_(std::move(plugin)), limits_(floor.settings.limits_of(plugin_)) {}

std::variant<ProcessPool::Lease, NotNow> ProcessPool::acquire(const SharedBuild& build,
                                                              const Demand& demand,
                                                              const std::stop_token& stop) {
  Lock lock(mutex_);
  if (auto lease = place(build, demand)) return *std::move(lease);
  const Clock::time_point since = Clock::now();
  while (!stop.stop_requested()) {
    make_room(build, demand);
    auto next = wait_or_refusal(build, demand, since);
    if (auto* refusal = std::get_if<NotNow>(&next)) return std::move(*refusal);
    ++waiting_calls_;
    room_changed_.wait_until(lock, stop, std::get<Clock::time_point>(next),
                             [this, seen = room_changes_] { return room_changes_ != seen; });
    --waiting_calls_;
    if (stop.stop_requested()) break;
    if (auto lease = place(build, demand)) return *std::move(lease);
  }
  return NotNow{"asked to stop before it began", {}};
}

std::vector<std::shared_ptr<LiveProcess>> ProcessPool::processes_with_calls() {
  std::vector<std::shared_ptr<LiveProcess>> processes;
  const std::scoped_lock lock(mutex_);
  for (const Slot& slot : slots_) {
    if (slot.calls != 0 && slot.process) processes.push_back(slot.process);
  }
  return processes;
}

std::optional<ProcessPool::Lease> ProcessPool::try_acquire(const SharedBuild& build,
                                                           std::size_t calls) {
  const std::scoped_lock lock(mutex_);
  return place(build, {.calls = calls});
}

/// Takes a seat in the preferred process, or else in the one that has the fewest calls.
std::optional<ProcessPool::Lease> ProcessPool::place(const SharedBuild& build,
                                                     const Demand& demand) {
  build->was_used = true;
  if (limits_.count > 1 && !build->is_retired) fill(build, Eviction::none);
  const auto rank = [&](const Slot& slot) {
    const bool is_preferred =
        demand.function && process_of(*demand.function, limits_) == slot.number;
    return std::pair(!is_preferred, slot.calls);
  };
  Slot* best = nullptr;
  for (Slot& slot : slots_) {
    if (slot.build != build) continue;
    note_if_dead(slot);
    if (fits(slot, demand) && (best == nullptr || rank(slot) < rank(*best))) best = &slot;
  }
  if (best == nullptr) return std::nullopt;
  auto seat = best->process->take_seat();
  if (!seat) {
    note_if_dead(*best);
    return std::nullopt;
  }
  ++best->calls;
  best->runs_suspect = demand.suspect.has_value();
  if (demand.suspect) {
    // Suspects that are still waiting hold a process again.
    for (Slot& slot : slots_) slot.held_for_suspect_until.reset();
  }
  if (!std::exchange(best->has_served, true)) {
    // Two builds that compete for a number spend at most half of the time on starting.
    best->held_for_build_until = Clock::now() + std::max(best->start_took, 2 * wait_for_room_max);
  }
  pace_of(*build, demand).note_placed();
  best->calls_given += demand.calls;
  if (best->calls_given == limits_.calls_max) {
    replace(*best, STEPD_LOG_DEBUG, "has reached calls_max");
  }
  return Lease(*this, *best, std::move(seat));
}

bool ProcessPool::fits(const Slot& slot, const Demand& demand) const {
  if (slot.stage != Stage::ready || slot.runs_suspect) return false;
  if (limits_.calls_max != 0 && slot.calls_given + demand.calls > limits_.calls_max) return false;
  const bool is_full = limits_.concurrency != 0 && !slot.extra_for &&
                       calls_under_number(slot) >= limits_.concurrency;
  if (is_full) return false;
  if (demand.suspect) {
    return slot.calls == 0 && (slot.extra_for || !uses_extra(*slot.build, demand));
  }
  const bool is_held = slot.held_for_suspect_until && Clock::now() < *slot.held_for_suspect_until;
  return !slot.extra_for && !is_held;
}

/// The calls that replaced processes are finishing count against their successor's `concurrency`.
std::uint32_t ProcessPool::calls_under_number(const Slot& slot) const {
  std::uint32_t calls = slot.calls;
  for (const Slot& other : slots_) {
    if (other.is_replaced && other.build == slot.build && other.number == slot.number) {
      calls += other.calls;
    }
  }
  return calls;
}

/// Any other suspect gets one of the ordinary processes to itself.
bool ProcessPool::uses_extra(const Build& build, const Demand& demand) const {
  return demand.suspect && !limits_.is_exclusive && limits_.concurrency != 1 &&
         Clock::now() >= build.no_extra_before;
}

void ProcessPool::make_room(const SharedBuild& build, const Demand& demand) {
  if (demand.suspect && uses_extra(*build, demand)) return add_extra(build, *demand.suspect);
  const auto has = [&](Stage stage) {
    return std::ranges::any_of(slots_, [&](const Slot& slot) {
      return slot.build == build && !slot.extra_for && slot.stage == stage;
    });
  };
  if (!build->is_retired) {
    fill(build, Eviction::unless_held);
  } else if (!has(Stage::starting)) {
    // A replaced build grows by one process at a time, and takes only one from other builds.
    const Eviction eviction = has(Stage::ready) ? Eviction::none : Eviction::unless_held;
    if (const auto number = next_number(build, eviction)) {
      launch({.build = build, .number = *number});
    }
  }
  if (demand.suspect && limits_.concurrency != 1) hold_for_suspect(build);
}

/// An extra process shares the number that the fewest others have.
void ProcessPool::add_extra(const SharedBuild& build, const StepKey& suspect) {
  std::vector<std::uint32_t> extras(limits_.count);
  for (const Slot& slot : slots_) {
    if (!slot.serves(build) || !slot.extra_for) continue;
    if (slot.extra_for == suspect && slot.calls == 0) return;
    ++extras[slot.number];
  }
  if (std::accumulate(extras.begin(), extras.end(), 0U) >= extra_processes_max) return;
  const auto number = static_cast<std::uint32_t>(std::ranges::min_element(extras) - extras.begin());
  launch({.build = build, .number = number, .extra_for = suspect, .ends_when_idle = true});
}

/// Keeps ordinary calls out of one process, which a steady load would never leave empty.
void ProcessPool::hold_for_suspect(const SharedBuild& build) {
  const auto cost = [](const Slot& slot) {
    return std::pair(!slot.held_for_suspect_until, slot.calls);
  };
  Slot* best = nullptr;
  for (Slot& slot : slots_) {
    if (!slot.serves(build) || slot.extra_for) continue;
    if (best == nullptr || cost(slot) < cost(*best)) best = &slot;
  }
  if (best != nullptr) best->held_for_suspect_until = Clock::now() + held_for;
}

/// Returns until when a call that has been without a place `since` then waits, or why it does not.
std::variant<ProcessPool::Clock::time_point, NotNow> ProcessPool::wait_or_refusal(
    const SharedBuild& build, const Demand& demand, Clock::time_point since) {
  const Clock::time_point now = Clock::now();
  RetryPace& pace = pace_of(*build, demand);
  pace.note_waiting(now);
  const auto extra_for = uses_extra(*build, demand) ? demand.suspect : std::nullopt;
  const Slot* starting = nullptr;
  bool has_process = extra_for.has_value();
  for (const Slot& slot : slots_) {
    if (!slot.serves(build) || slot.extra_for != extra_for) continue;
    has_process = true;
    if (slot.stage == Stage::starting) starting = &slot;
  }
  const Slot* before = starting == nullptr ? nullptr : predecessor_of(*starting);
  const bool awaits_calls =
      before != nullptr && before->stage == Stage::draining && before->calls != 0;
  if (starting != nullptr && !awaits_calls) {
    const auto until =
        std::min(since + patience_for_start(demand), starting->launched_at + wait_for_start_max);
    if (now < until) return until;
    const Span expected = std::min((now - starting->launched_at) / 8, RetryPace::spacing_max);
    return not_now("a process of plugin " + plugin_ + " is starting",
                   pace.delay_until_started(now, expected));
  }
  const Backoff& backoff = *std::ranges::min_element(build->backoffs, {}, &Backoff::not_before);
  if (!has_process && now < backoff.not_before) {
    if (backoff.not_before <= since + wait_for_room_max) return backoff.not_before;
    return not_now(backoff.start_fault.empty()
                       ? "the process of plugin " + plugin_ +
                             " has ended several times in a row, and the next is not started yet"
                       : "plugin " + plugin_ + " " + backoff.start_fault +
                             "; stepd retries the start with backoff",
                   pace.delay_until_started(now, backoff.not_before - now));
  }
  const auto until = since + wait_for_room_max;
  if (now < until && waiting_calls_ < waiting_for_room_max) return until;
  if (awaits_calls && before->is_replaced) {
    return not_now("a replaced process of plugin " + plugin_ + " must finish its calls first",
                   pace.delay_while_full(now));
  }
  const bool awaits_other_build = limits_.is_exclusive && (awaits_calls || !has_process);
  return not_now(awaits_other_build
                     ? "plugin " + plugin_ + " is exclusive, and another build's process must end"
                     : why_full(demand),
                 pace.delay_while_full(now));
}

std::string ProcessPool::why_full(const Demand& demand) const {
  if (demand.suspect) {
    return "the step runs alone since its last process ended, and all processes of plugin " +
           plugin_ + " are busy";
  }
  const bool is_counted = limits_.concurrency != 0 || limits_.is_exclusive;
  return "plugin " + plugin_ + " has no room for another call; to run more at a time, raise " +
         (is_counted ? "processes or concurrency"
                     : "processes, files_max, memory_bytes_max or processes_max") +
         " under [process]";
}

void ProcessPool::release(Slot& slot, bool was_answered) {
  --slot.calls;
  slot.runs_suspect = false;
  note_if_dead(slot);
  if (was_answered && (slot.stage == Stage::ready || slot.is_replaced)) {
    slot.build->backoffs[slot.number].failures = 0;
  }
  if (slot.calls == 0 && (slot.ends_when_idle || slot.stage == Stage::draining)) return drain(slot);
  ++room_changes_;
  if (waiting_calls_ != 0) room_changed_.notify_all();
}

}  // namespace stepd::contained
