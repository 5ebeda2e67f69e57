#include "host/contained/process_module.hpp"

#include <algorithm>
#include <exception>
#include <utility>

namespace stepd::contained {
namespace {

using engine::OutcomeKind;
using std::chrono::milliseconds;
using std::chrono::steady_clock;

/// After the first death a process is there again at once; later ones are kept apart.
constexpr milliseconds back_off_first{100};
constexpr milliseconds back_off_max{10'000};

/// Not worth a call that has not begun.
constexpr milliseconds waited_for_at_most{250};

/// Of a plugin that was replaced; then its process is killed.
constexpr milliseconds ends_threads_within{1000};

constexpr milliseconds until_a_process_may_be_had{1000};
constexpr milliseconds until_room_max{30'000};
constexpr milliseconds until_the_suspect_before_may_be_over{2000};

/// Of jobs that never call again, too; the oldest are forgotten.
constexpr std::size_t suspects_max = 10'000;

milliseconds back_off(std::uint32_t deaths_in_row) {
  if (deaths_in_row < 2) return milliseconds::zero();
  const auto doublings = std::min<std::uint32_t>(deaths_in_row - 2, 10);
  return std::min(back_off_first * (1U << doublings), back_off_max);
}

engine::Outcome unsuccessful(OutcomeKind kind, engine::Error error) {
  engine::Outcome outcome;
  outcome.kind = kind;
  outcome.error = std::move(error);
  return outcome;
}

Death without_trace(Death death) {
  death.backtrace.clear();
  return death;
}

}  // namespace

ProcessModule::ProcessModule(ProcessFloor& floor, std::filesystem::path module, std::string plugin,
                             std::shared_ptr<LiveProcess> first, std::string configuration,
                             plugin::SecretPlaces secrets)
    : floor_(floor),
      module_(std::move(module)),
      plugin_(std::move(plugin)),
      configuration_(std::move(configuration)),
      secrets_(std::move(secrets)),
      process_(std::move(first)) {}

ProcessModule::~ProcessModule() {
  if (process_) process_->kill(Death::ByHost::trouble);
}

std::optional<std::string> ProcessModule::start() {
  auto fault = process_->start_plugin();
  --calls_;
  if (!fault) return std::nullopt;
  return std::move(fault->fact);
}

engine::Outcome ProcessModule::run(const engine::CallRequest& request, plugin::CallPorts& ports,
                                   std::stop_token stop) {
  const Call call{request, ports, std::move(stop)};
  const CountedCall counted(*this);
  const Standing standing = standing_of(request);
  auto ended = standing == Standing::good ? run_beside_others(call) : run_alone(call, standing);
  if (auto* outcome = std::get_if<engine::Outcome>(&ended)) return std::move(*outcome);
  auto& not_now = std::get<NotNow>(ended);
  auto outcome = unsuccessful(OutcomeKind::not_started, {"no_process", std::move(not_now.why), {}});
  outcome.retry_after = not_now.again_after;
  return outcome;
}

ProcessModule::Standing ProcessModule::standing_of(const engine::CallRequest& request) {
  if (all_is_well_) return Standing::good;
  const std::scoped_lock lock(mutex_);
  const auto known = suspects_.find({request.id.job, request.step_index});
  return known == suspects_.end() ? Standing::good : known->second;
}

ProcessModule::CountedCall::CountedCall(ProcessModule& module) : module_(module) {
  ++module_.calls_;
  if (!module_.used_) module_.used_ = true;
}

ProcessModule::CountedCall::~CountedCall() {
  if (--module_.calls_ == 0 && module_.retired_) module_.end_if_idle();
}

/// The process of a retired module that runs no call.
void ProcessModule::end_if_idle() {
  Process idle;
  {
    const std::scoped_lock lock(mutex_);
    if (retired_ && calls_ == 0) idle = std::exchange(process_, nullptr);
  }
  end_gently(idle);
}

void ProcessModule::end_if_unused() {
  const std::scoped_lock lock(mutex_);
  if (calls_ != 0) used_ = true;
  if (calls_ != 0 || used_.exchange(false) || !process_ || process_->has_threads()) return;
  process_->kill(Death::ByHost::trouble);
  process_.reset();
}

void ProcessModule::end_gently(const Process& process) {
  if (!process) return;
  (void)process->quiesce(ends_threads_within);
  process->kill(Death::ByHost::trouble);
}

void ProcessModule::retire() {
  retired_ = true;
  end_if_idle();
}

void ProcessModule::recall() { retired_ = false; }

std::variant<engine::Outcome, ProcessModule::NotNow> ProcessModule::run_beside_others(
    const Call& call) {
  std::optional<steady_clock::time_point> waits_until;  // for room
  while (true) {
    auto found = process(call.stop);
    if (auto* not_now = std::get_if<NotNow>(&found)) return std::move(*not_now);
    const auto& live = std::get<Process>(found);
    std::variant<engine::Outcome, NotRun> ran;
    try {
      ran = run_in(live, call, false);
    } catch (const std::exception& error) {
      return NotNow{"the host has no means to call plugin " + plugin_ + " now: " + error.what(),
                    until_a_process_may_be_had};
    }
    if (auto* outcome = std::get_if<engine::Outcome>(&ran)) return std::move(*outcome);
    if (std::get<NotRun>(ran) == NotRun::process_ends) {
      count_death(*live);
    } else {
      // Only briefly: the wait holds a worker, and counts towards the call's time-out.
      if (!waits_until) waits_until = steady_clock::now() + waited_for_at_most;
      if (!live->wait_for_room(*waits_until)) return without_room(*live);
    }
    if (call.stop.stop_requested()) return NotNow{"asked to stop before it began", {}};
  }
}

/// In a process of its own: whatever ends it is its own doing.
std::variant<engine::Outcome, ProcessModule::NotNow> ProcessModule::run_alone(const Call& call,
                                                                              Standing standing) {
  std::unique_lock turn(alone_, std::defer_lock);
  if (standing == Standing::suspect && !turn.try_lock()) {
    return NotNow{
        "a call of plugin " + plugin_ +
            " has ended its process, it is not known which, and each that may have done it runs "
            "alone: another one does now",
        until_the_suspect_before_may_be_over};
  }
  if (call.stop.stop_requested()) return NotNow{"asked to stop before it began", {}};
  auto started = new_process();
  if (auto* not_now = std::get_if<NotNow>(&started)) return std::move(*not_now);
  KillUnlessKept live(std::get<Process>(started));
  try {
    auto ran = run_in(std::get<Process>(started), call, true);
    if (auto* outcome = std::get_if<engine::Outcome>(&ran)) return std::move(*outcome);
    if (std::get<NotRun>(ran) == NotRun::no_room) return without_room(*std::get<Process>(started));
    return NotNow{in_words(live->death(), "the process of plugin " + plugin_),
                  until_a_process_may_be_had};
  } catch (const std::exception& error) {
    return NotNow{"the host has no means to call plugin " + plugin_ + " now: " + error.what(),
                  until_a_process_may_be_had};
  }
}

/// Throws when the host has no means for the call.
std::variant<engine::Outcome, ProcessModule::NotRun> ProcessModule::run_in(const Process& process,
                                                                           const Call& call,
                                                                           bool alone) {
  const auto seat = process->take_seat();
  if (!seat) return process->is_ending() ? NotRun::process_ends : NotRun::no_room;
  const auto printed = process->prints_for(&call.ports);
  auto heard = converse(*seat, call.request, call.ports, call.stop, floor_.settings.limits);
  if (auto outcome = judged(std::move(heard), *seat, call.request, call.ports, alone))
    return *std::move(outcome);
  return seat->was_refused() ? NotRun::no_room : NotRun::process_ends;
}

/// The longer the running calls last, the less often the waiting ones ask.
ProcessModule::NotNow ProcessModule::without_room(const LiveProcess& process) const {
  return {"the process of plugin " + plugin_ +
              " has no room for another call; to run more at a time, raise files_max, "
              "memory_bytes_max or processes_max under [process]",
          std::min(process.since_last_call_ended() / 4, until_room_max)};
}

/// Nothing: the process has ended before it began with the call.
std::optional<engine::Outcome> ProcessModule::judged(std::variant<engine::Outcome, Unheard> heard,
                                                     LiveProcess::Seat& seat,
                                                     const engine::CallRequest& request,
                                                     plugin::CallPorts& ports, bool alone) {
  if (auto* outcome = std::get_if<engine::Outcome>(&heard)) {
    is_well(seat.process(), request);
    return std::move(*outcome);
  }
  const auto& unheard = std::get<Unheard>(heard);
  if (!unheard.has_begun) return std::nullopt;
  if (!alone) count_death(seat.process());
  const auto culprit = blamed(seat.process().death(), alone);
  const bool is_at_fault = culprit == seat.number();
  // Resolving a trace may take seconds, in which an innocent call could time out.
  Death death = culprit && !is_at_fault ? without_trace(seat.process().death())
                                        : seat.process().diagnosed_death();
  death.printed.insert(0, unheard.printed);
  // A sanitizer's report may show values of another tenant's call.
  if (!is_at_fault && death.in_flight.size() > 1) death.sanitizer_report.clear();
  if (is_at_fault || (!culprit && has_suspects(death))) {
    ports.log(STEPD_LOG_ERROR, in_words(death, "the process of plugin " + plugin_), {});
    for (const std::string& block : crash_report(death)) ports.log(STEPD_LOG_ERROR, block, {});
  }
  return outcome_of(death, seat.number(), request, alone);
}

std::variant<ProcessModule::Process, ProcessModule::NotNow> ProcessModule::process(
    const std::stop_token& stop) {
  std::unique_lock lock(mutex_);
  while (true) {
    if (!started_.wait(lock, stop, [this] { return !starting_; })) {
      return NotNow{"asked to stop before it began", {}};
    }
    const Process found = process_;
    if (found && found->is_alive()) return found;
    if (!found) {
      const auto left = not_before_ - steady_clock::now();
      if (left <= steady_clock::duration::zero() || left > waited_for_at_most) break;
      started_.wait_until(lock, stop, not_before_, [] { return false; });
      if (stop.stop_requested()) break;
      continue;
    }
    lock.unlock();
    count_death(*found);
    lock.lock();
  }
  const auto now = steady_clock::now();
  if (now < not_before_) {
    return NotNow{"the process of plugin " + plugin_ +
                      " has ended several times in a row, and the next one is not started yet",
                  std::chrono::ceil<milliseconds>(not_before_ - now)};
  }
  starting_ = true;
  lock.unlock();
  auto started = new_process();
  lock.lock();
  starting_ = false;
  started_.notify_all();
  if (const auto* live = std::get_if<Process>(&started)) {
    process_ = *live;
  } else {
    not_before_ = steady_clock::now() + until_a_process_may_be_had;
  }
  return started;
}

std::variant<ProcessModule::Process, ProcessModule::NotNow> ProcessModule::new_process() const {
  try {
    KillUnlessKept live(LiveProcess::start(floor_, plugin_, module_));
    const auto described = live->open(configuration_, secrets_);
    if (const auto* fault = std::get_if<LiveProcess::Fault>(&described)) {
      return NotNow{"plugin " + plugin_ + " " + fault->fact, until_a_process_may_be_had};
    }
    if (const auto fault = live->start_plugin()) {
      return NotNow{"plugin " + plugin_ + " " + fault->fact, until_a_process_may_be_had};
    }
    return live.keep();
  } catch (const std::exception& error) {
    return NotNow{"no process for plugin " + plugin_ + " is to be had: " + error.what() +
                      "; free memory and processes",
                  until_a_process_may_be_had};
  }
}

/// Each death once, by the first that tells of it.
void ProcessModule::count_death(LiveProcess& process) {
  const Death& death = process.death();
  {
    const std::scoped_lock lock(mutex_);
    if (process_.get() != &process) return;
    process_.reset();
    if (death.by_host != Death::ByHost::overran) {
      all_is_well_ = false;
      ++deaths_in_row_;
      not_before_ = steady_clock::now() + back_off(deaths_in_row_);
    }
  }
  // If a call is blamed, that call logs the report.
  const Death shown = blamed(death, false) ? without_trace(death) : process.diagnosed_death();
  floor_.settings.log(plugin_, STEPD_LOG_WARNING, in_words(shown, "its process"));
  for (const std::string& block : crash_report(shown)) {
    floor_.settings.log(plugin_, STEPD_LOG_WARNING, block);
  }
}

/// A call has come back.
void ProcessModule::is_well(const LiveProcess& process, const engine::CallRequest& request) {
  if (all_is_well_) return;
  // What one that has died had answered before says nothing of the next.
  const bool is_alive = process.is_alive();
  const std::scoped_lock lock(mutex_);
  if (is_alive) deaths_in_row_ = 0;
  suspects_.erase({request.id.job, request.step_index});
  all_is_well_ = suspects_.empty();
}

/// Under the lock.
void ProcessModule::note(const Suspect& step, Standing standing) {
  all_is_well_ = false;
  if (suspects_.size() == suspects_max) suspects_.erase(suspects_.begin());
  suspects_[step] = standing;
}

engine::Outcome ProcessModule::outcome_of(const Death& death, std::uint32_t line,
                                          const engine::CallRequest& request, bool alone) {
  const Suspect step{request.id.job, request.step_index};
  const auto culprit = blamed(death, alone);
  const std::string fact = in_words(death, "the process of plugin " + plugin_);
  const std::scoped_lock lock(mutex_);
  // Its next attempt is not to end those beside it once more.
  if (culprit == line) note(step, Standing::culprit);
  if (culprit == line && death.by_host == Death::ByHost::overran) {
    // Nobody knows what it has done until then.
    auto killed =
        unsuccessful(OutcomeKind::effect_unknown,
                     {"killed",
                      "did not stop within " + std::to_string(floor_.settings.stop_grace.count()) +
                          " ms after it was asked to, so its process was killed" + in_place(death),
                      details_of(death)});
    killed.used = death.used;
    return killed;
  }
  if (culprit == line) {
    auto crashed =
        unsuccessful(OutcomeKind::crashed,
                     {"crashed", with_print(fact + " in a call of " + request.type, death.printed),
                      details_of(death)});
    crashed.used.memory_kib = death.used.memory_kib;
    if (death.culprit == line) crashed.used.cpu = death.used.cpu;
    return crashed;
  }
  if (culprit) {
    text::JsonText details;
    if (death.by_host == Death::ByHost::overran) details = text::JsonText(R"({"killed":true})");
    return unsuccessful(OutcomeKind::interrupted,
                        {"interrupted", fact + ", through a call of another step", details});
  }
  if (!has_suspects(death)) {
    return unsuccessful(OutcomeKind::interrupted, {"interrupted", fact + ", through no call", {}});
  }
  note(step, Standing::suspect);
  return unsuccessful(
      OutcomeKind::interrupted,
      {"interrupted",
       with_print(fact + ", and it is not known which call ended it: this one runs alone next time",
                  death.printed),
       {}});
}

std::optional<std::string> ProcessModule::quiesce(milliseconds budget) {
  Process live;
  {
    const std::scoped_lock lock(mutex_);
    live = process_;
  }
  if (!live) return std::nullopt;
  auto trouble = live->quiesce(std::max(budget, milliseconds::zero()));
  live->kill(Death::ByHost::trouble);
  // What it has started ends before that is noted.
  static_cast<void>(live->death());
  return trouble;
}

}  // namespace stepd::contained
