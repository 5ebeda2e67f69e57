#include <algorithm>
#include <exception>
#include <system_error>
#include <utility>

#include "host/executors/plugin_process/pool/process_pool.hpp"

/// The parts of ProcessPool that start and end processes.
namespace stepd::contained {
namespace {

using std::chrono::milliseconds;

/// A plugin whose process is no longer needed gets this long to end its threads.
constexpr milliseconds ends_threads_within{1000};

/// After an extra process has failed to start, suspects use the ordinary ones for this long.
constexpr std::chrono::minutes without_extras_for{1};

milliseconds doubled(milliseconds first, std::uint32_t times) {
  return first * (1U << std::min(times, 10U));
}

/// The first death is followed by a new process at once.
milliseconds backoff_after_death(std::uint32_t failures) {
  if (failures < 2) return milliseconds::zero();
  return std::min(doubled(milliseconds(100), failures - 2), milliseconds(10'000));
}

milliseconds backoff_after_failed_start(std::uint32_t failures) {
  return std::min(doubled(milliseconds(1000), failures - 1), milliseconds(30'000));
}

/// It returns once the process is gone.
void end_process(LiveProcess& process) {
  process.kill(Death::ByHost::trouble);
  static_cast<void>(process.death());
}

}  // namespace

std::optional<std::string> ProcessPool::start(const SharedBuild& build,
                                              std::shared_ptr<LiveProcess> opened) {
  // The opened process has the variables of number 0, which another build may keep.
  if (limits_.is_exclusive) end_process(*std::exchange(opened, nullptr));
  Lock lock(mutex_);
  const std::uint32_t number = next_number(build, Eviction::any).value_or(0);
  const Slot* holder = holder_of(build, number);
  const SharedBuild displaced = holder == nullptr ? nullptr : holder->build;
  launch({.build = build, .number = number, .process = std::move(opened)});
  const auto is_starting = [&build](const Slot& slot) {
    return slot.build == build && slot.stage == Stage::starting;
  };
  stage_changed_.wait(
      lock, [&] { return are_starts_cancelled_ || std::ranges::none_of(slots_, is_starting); });
  if (are_starts_cancelled_) return "was not started, because stepd is stopping";
  std::string fault = build->backoffs[number].start_fault;
  if (fault.empty()) return std::nullopt;
  if (displaced && !displaced->is_retired) fill(displaced, Eviction::none);
  return fault;
}

void ProcessPool::cancel_starts() {
  const std::scoped_lock lock(mutex_);
  are_starts_cancelled_ = true;
  announce();
}

/// Background work must not go on beside that of the new build. The processes of builds that were
/// replaced earlier end too, so that a series of deploys does not pile them up.
void ProcessPool::retire(const SharedBuild& build) {
  const std::scoped_lock lock(mutex_);
  if (std::exchange(build->is_retired, true)) return;
  for (Slot& slot : slots_) {
    if (!slot.is_live() || !slot.build->is_retired) continue;
    if (slot.build == build && slot.has_served && !works_in_background(slot)) continue;
    slot.ends_when_idle = true;
    if (slot.calls == 0) drain(slot);
  }
}

void ProcessPool::recall(const SharedBuild& build) {
  const std::scoped_lock lock(mutex_);
  build->is_retired = false;
  for (Slot& slot : slots_) {
    if (slot.build == build && !slot.extra_for) slot.ends_when_idle = false;
  }
  fill(build, Eviction::any);
}

std::optional<std::string> ProcessPool::quiesce(const SharedBuild& build, milliseconds budget) {
  const Clock::time_point end = Clock::now() + budget;
  std::vector<std::shared_ptr<LiveProcess>> processes;
  {
    const std::scoped_lock lock(mutex_);
    for (const Slot& slot : slots_) {
      if (slot.build == build && slot.stage == Stage::ready) processes.push_back(slot.process);
    }
  }
  std::optional<std::string> trouble;
  for (const auto& process : processes) {
    const auto left = std::chrono::ceil<milliseconds>(end - Clock::now());
    if (auto fault = process->quiesce(std::max(left, milliseconds::zero()))) trouble.swap(fault);
    end_process(*process);
  }
  remove(build);
  return trouble;
}

void ProcessPool::end_if_unused(const SharedBuild& build) {
  const std::scoped_lock lock(mutex_);
  const bool is_busy = std::ranges::any_of(slots_, [&build](const Slot& slot) {
    return slot.serves(build) && (slot.calls != 0 || slot.stage == Stage::starting);
  });
  const bool is_unused = !std::exchange(build->was_used, is_busy) && !is_busy;
  for (Slot& slot : slots_) {
    if (slot.build != build || slot.stage != Stage::ready || slot.calls != 0) continue;
    // The suspect for which an extra process was started may never return.
    const bool ends = slot.extra_for
                          ? Clock::now() >= slot.held_for_build_until
                          : is_unused && (build->is_retired || !works_in_background(slot));
    if (ends) drain(slot);
  }
}

void ProcessPool::remove(const SharedBuild& build) {
  const std::scoped_lock lock(mutex_);
  build->is_retired = true;
  for (Slot& slot : slots_) {
    if (slot.build == build) drain(slot);
  }
}

void ProcessPool::close() {
  Lock lock(mutex_);
  for (Slot& slot : slots_) drain(slot);
  const auto is_finished = [](const Slot& slot) { return slot.stage == Stage::finished; };
  stage_changed_.wait(lock, [&] { return std::ranges::all_of(slots_, is_finished); });
  slots_.clear();
}

/// Each build has its own numbers, unless the plugin is exclusive.
ProcessPool::Slot* ProcessPool::holder_of(const SharedBuild& build, std::uint32_t number) {
  const auto found = std::ranges::find_if(slots_, [&](const Slot& slot) {
    return slot.is_live() && slot.number == number && !slot.extra_for &&
           (limits_.is_exclusive || slot.build == build);
  });
  return found == slots_.end() ? nullptr : &*found;
}

/// Returns a free number, or else that of the other builds' process with the fewest calls.
std::optional<std::uint32_t> ProcessPool::next_number(const SharedBuild& build, Eviction eviction) {
  const Clock::time_point now = Clock::now();
  const Slot* best = nullptr;
  for (std::uint32_t number = 0; number < limits_.count; ++number) {
    if (now < build->backoffs[number].not_before) continue;
    const Slot* holder = holder_of(build, number);
    if (holder == nullptr) return number;
    if (holder->build == build || eviction == Eviction::none) continue;
    const bool is_held = holder->stage == Stage::starting || now < holder->held_for_build_until;
    if (is_held && eviction == Eviction::unless_held) continue;
    if (best == nullptr || holder->calls < best->calls) best = holder;
  }
  return best == nullptr ? std::nullopt : std::optional(best->number);
}

void ProcessPool::fill(const SharedBuild& build, Eviction eviction) {
  while (const auto number = next_number(build, eviction)) {
    launch({.build = build, .number = *number});
  }
}

void ProcessPool::launch(Slot planned) {
  std::erase_if(slots_,
                [](const Slot& slot) { return slot.stage == Stage::finished && slot.calls == 0; });
  Slot* holder = planned.extra_for ? nullptr : holder_of(planned.build, planned.number);
  if (holder != nullptr) drain(*holder);
  Slot& slot = slots_.emplace_back(std::move(planned));
  try {
    slot.thread = std::jthread([this, &slot] { keep(slot); });
  } catch (const std::system_error& error) {
    note_failed_start(slot, std::string("cannot be started: ") + error.what());
    slots_.pop_back();
  }
}

void ProcessPool::drain(Slot& slot) {
  if (slot.stage == Stage::starting && slot.process) slot.process->kill(Death::ByHost::trouble);
  if (slot.is_live()) slot.stage = Stage::draining;
  announce();
}

/// The successor starts at once, because the plugin may work in the background (A13).
void ProcessPool::replace(Slot& slot, std::int32_t level, const std::string& why) {
  if (slot.stage != Stage::ready || slot.extra_for) return;
  floor_.settings.log(
      plugin_, level,
      "its process " + std::to_string(slot.process->number()) + " " + why + ", and is replaced");
  slot.is_replaced = true;
  drain(slot);
  if (!slot.build->is_retired) fill(slot.build, Eviction::none);
}

/// Only an unexpected death of a shared process delays the next one.
void ProcessPool::note_if_dead(Slot& slot) {
  if (slot.stage != Stage::ready || !slot.process->is_ending()) return;
  slot.stage = Stage::died;
  announce();
  if (slot.extra_for || slot.process->has_overrun()) return;
  Backoff& backoff = slot.build->backoffs[slot.number];
  backoff.not_before = Clock::now() + backoff_after_death(++backoff.failures);
}

void ProcessPool::note_failed_start(Slot& slot, std::string fault) {
  drain(slot);
  if (slot.extra_for) {
    slot.build->no_extra_before = Clock::now() + without_extras_for;
    return;
  }
  Backoff& backoff = slot.build->backoffs[slot.number];
  backoff.not_before = Clock::now() + backoff_after_failed_start(++backoff.failures);
  backoff.start_fault = std::move(fault);
}

void ProcessPool::announce() {
  ++room_changes_;
  room_changed_.notify_all();
  stage_changed_.notify_all();
}

bool ProcessPool::works_in_background(const Slot& slot) const {
  return !limits_.idle_after || slot.process->has_threads();
}

/// Returns a process that must end before that of the slot starts, or null. The processes that are
/// finishing their calls need no bound of their own, because each of them holds a call slot.
const ProcessPool::Slot* ProcessPool::predecessor_of(const Slot& slot) const {
  const auto found = std::ranges::find_if(slots_, [&](const Slot& other) {
    return !other.is_live() && other.stage < Stage::ended && other.number == slot.number &&
           (limits_.is_exclusive || (other.build == slot.build && !other.finishes_calls()));
  });
  return found == slots_.end() ? nullptr : &*found;
}

void ProcessPool::keep(Slot& slot) {
  bring_up(slot);
  Lock lock(mutex_);
  stage_changed_.wait(lock, [&slot] {
    return slot.stage == Stage::died || (slot.stage == Stage::draining && slot.calls == 0);
  });
  const bool has_died = slot.stage == Stage::died;
  const std::shared_ptr<LiveProcess> process = std::exchange(slot.process, nullptr);
  lock.unlock();
  if (has_died) {
    static_cast<void>(process->death());
  } else if (process) {
    end_gently(*process);
  }
  lock.lock();
  slot.stage = Stage::ended;
  announce();
  lock.unlock();
  if (process) plugin::remove_scratch_folder(process->scratch());
  if (has_died && !slot.extra_for) log_death(*process);
  lock.lock();
  slot.stage = Stage::finished;
  announce();
}

/// Afterwards the slot is ready, or it is draining.
void ProcessPool::bring_up(Slot& slot) {
  Lock lock(mutex_);
  stage_changed_.wait(lock, [&] { return !slot.is_live() || predecessor_of(slot) == nullptr; });
  if (!slot.is_live()) return;
  slot.launched_at = Clock::now();
  lock.unlock();
  const std::optional<std::string> fault = start_process(slot);
  lock.lock();
  if (!slot.is_live()) return;
  if (fault) {
    note_failed_start(slot, *fault);
    // The caller of `start` reports the failure of a build's first process.
    if (!slot.build->has_started) return;
    lock.unlock();
    return floor_.settings.log(plugin_, STEPD_LOG_WARNING, "a new process " + *fault);
  }
  slot.stage = Stage::ready;
  slot.start_took = Clock::now() - slot.launched_at;
  slot.held_for_build_until = Clock::now() + held_for;
  slot.build->has_started = true;
  slot.build->backoffs[slot.number].start_fault.clear();
  announce();
}

std::optional<std::string> ProcessPool::start_process(Slot& slot) try {
  const Build& build = *slot.build;
  if (!slot.process) {
    auto process = LiveProcess::start(floor_, plugin_, build.module, slot.number);
    {
      const std::scoped_lock lock(mutex_);
      slot.process = std::move(process);
      if (!slot.is_live()) return std::nullopt;
    }
    auto described = slot.process->open(build.configuration, build.secrets);
    if (auto* fault = std::get_if<LiveProcess::Fault>(&described)) return std::move(fault->fact);
  }
  auto fault = slot.process->start_plugin(build.runs_init);
  return fault ? std::optional(std::move(fault->fact)) : std::nullopt;
} catch (const std::exception& error) {
  return std::string("cannot be started: ") + error.what() + "; free memory and processes";
}

void ProcessPool::end_gently(LiveProcess& process) const {
  try {
    if (process.has_threads()) static_cast<void>(process.quiesce(ends_threads_within));
  } catch (const std::exception& error) {
    floor_.settings.log(plugin_, STEPD_LOG_WARNING,
                        std::string("its process ends without on_quiesce: ") + error.what());
  }
  end_process(process);
}

void ProcessPool::log_death(LiveProcess& process) const {
  // If a call is blamed, that call logs the report.
  const Death shown = blamed(process.death(), limits_.concurrency == 1)
                          ? without_trace(process.death())
                          : process.diagnosed_death();
  floor_.settings.log(plugin_, STEPD_LOG_WARNING, in_words(shown, "its process"));
  for (const std::string& block : crash_report(shown)) {
    floor_.settings.log(plugin_, STEPD_LOG_WARNING, block);
  }
}

}  // namespace stepd::contained
