#pragma once

#include <chrono>
#include <compare>
#include <condition_variable>
#include <cstdint>
#include <filesystem>
#include <list>
#include <memory>
#include <mutex>
#include <optional>
#include <stop_token>
#include <string>
#include <thread>
#include <variant>
#include <vector>

#include "host/executors/plugin_process/live_process.hpp"
#include "host/executors/plugin_process/pool/retry_pace.hpp"

namespace stepd::contained {

/// Says why a call has not begun, and when it may.
struct NotNow {
  std::string why;
  std::chrono::milliseconds again_after{};
};

/// The processes of all builds of one plugin (A13). Any thread may call it.
class ProcessPool final {
  struct Slot;

 public:
  using Clock = std::chrono::steady_clock;

  /// Delays the next process of one number after deaths or failed starts.
  struct Backoff {
    std::uint32_t failures = 0;  // They are counted until a call is answered.
    Clock::time_point not_before{};
    std::string start_fault{};  // It is empty if the last start has succeeded.
  };
  /// One build with one configuration. The pool's mutex guards the fields that can change.
  struct Build {
    const std::filesystem::path module;
    const std::string configuration;  // This is a JSON object, which may name the secrets.
    const plugin::SecretPlaces secrets;
    std::vector<Backoff> backoffs;  // There is one for each process number.
    bool has_started = false;
    bool is_retired = false;
    bool was_used = true;  // A call has wanted it since the last `end_if_unused`.
    Clock::time_point no_extra_before{};
    RetryPace pace{};
    RetryPace pace_of_suspects{};
    const bool runs_init = true;
  };
  /// A build is owned by its module and by the slots that run it.
  using SharedBuild = std::shared_ptr<Build>;

  struct StepKey {
    engine::JobId job{};
    engine::StepIndex step = 0;
    friend auto operator<=>(const StepKey&, const StepKey&) = default;
  };
  struct Demand {
    std::optional<StepKey> suspect{};  // The call must run alone.
    engine::Duration timeout{};        // It runs while the call waits. Zero means none.
    std::size_t calls = 1;             // So many are sent ahead together.
    /// The turns of this job prefer one process, which may keep its function (H2).
    std::optional<engine::JobId> function{};
  };

  /// A call's place in a process.
  class Lease final {
   public:
    Lease(ProcessPool& pool, Slot& slot, std::unique_ptr<LiveProcess::Seat> seat);
    ~Lease();
    Lease(Lease&&) noexcept = default;
    Lease& operator=(Lease&&) = delete;

    [[nodiscard]] LiveProcess::Seat& seat() const { return *seat_; }
    /// No other call can enter the process.
    [[nodiscard]] bool is_alone() const { return is_alone_; }
    void note_answered(const engine::Outcome& outcome);

   private:
    ProcessPool& pool_;
    Slot& slot_;
    std::unique_ptr<LiveProcess::Seat> seat_;
    bool is_alone_;
    bool was_answered_ = false;
    bool lacked_memory_ = false;
  };

  /// The floor is borrowed until `close` has returned.
  ProcessPool(ProcessFloor& floor, std::string plugin);
  ~ProcessPool() { close(); }
  ProcessPool(const ProcessPool&) = delete;
  ProcessPool& operator=(const ProcessPool&) = delete;

  /// Starts a new build's first process, and returns the fault if that fails. `opened` has
  /// described the build. Under `exclusive`, it first waits for another build's calls to end.
  [[nodiscard]] std::optional<std::string> start(const SharedBuild& build,
                                                 std::shared_ptr<LiveProcess> opened);
  /// Makes `start` fail instead of waiting, now and later.
  void cancel_starts();

  /// Places a call, and starts the processes that are missing. It waits for a few seconds at most.
  /// Both throw std::exception if the host lacks the means for another call.
  [[nodiscard]] std::variant<Lease, NotNow> acquire(const SharedBuild& build, const Demand& demand,
                                                    const std::stop_token& stop);
  /// Places so many ordinary calls on one seat, but only if there is room now.
  [[nodiscard]] std::optional<Lease> try_acquire(const SharedBuild& build, std::size_t calls);

  [[nodiscard]] std::vector<std::shared_ptr<LiveProcess>> processes_with_calls();

  /// See plugin::ContainedModule for these three.
  void retire(const SharedBuild& build);
  void recall(const SharedBuild& build);
  [[nodiscard]] std::optional<std::string> quiesce(const SharedBuild& build,
                                                   std::chrono::milliseconds budget);

  /// Ends the build's processes if no call has wanted them since this was last called.
  void end_if_unused(const SharedBuild& build);
  /// Ends the processes of a build that gets no more calls, without waiting for them.
  void remove(const SharedBuild& build);
  /// Ends all processes and threads. No call may be running.
  void close();

 private:
  using Lock = std::unique_lock<std::mutex>;

  /// A slot only moves forward through these. From `draining` on, it takes no calls and its number
  /// can be given to a successor, which starts once the slot has `ended`. Only the successor of a
  /// replaced process may start while that finishes its calls.
  enum class Stage : std::uint8_t { starting, ready, draining, died, ended, finished };

  /// One process, and the thread that starts and ends it.
  struct Slot {
    SharedBuild build{};
    std::uint32_t number = 0;
    std::optional<StepKey> extra_for{};  // The process was added for this suspect.
    std::shared_ptr<LiveProcess> process{};
    Stage stage = Stage::starting;
    std::uint32_t calls = 0;
    std::uint64_t calls_given = 0;
    bool is_replaced = false;
    bool runs_suspect = false;
    bool has_served = false;
    bool ends_when_idle = false;
    Clock::time_point launched_at = Clock::now();
    Clock::duration start_took{};
    Clock::time_point held_for_build_until{};
    std::optional<Clock::time_point> held_for_suspect_until{};
    std::jthread thread{};

    [[nodiscard]] bool finishes_calls() const { return is_replaced && calls != 0; }
    [[nodiscard]] bool is_live() const { return stage <= Stage::ready; }
    [[nodiscard]] bool serves(const SharedBuild& wanted) const {
      return is_live() && build == wanted;
    }
  };
  /// Which processes of other builds may be ended to free a number under `exclusive`.
  enum class Eviction : std::uint8_t { none, unless_held, any };

  /// A process is held this long for a call that was told to return.
  static constexpr Clock::duration held_for = 2 * RetryPace::spacing_max;

  // The caller of these holds the mutex.
  [[nodiscard]] std::optional<Lease> place(const SharedBuild& build, const Demand& demand);
  [[nodiscard]] bool fits(const Slot& slot, const Demand& demand) const;
  [[nodiscard]] bool uses_extra(const Build& build, const Demand& demand) const;
  void make_room(const SharedBuild& build, const Demand& demand);
  void add_extra(const SharedBuild& build, const StepKey& suspect);
  void hold_for_suspect(const SharedBuild& build);
  [[nodiscard]] std::variant<Clock::time_point, NotNow> wait_or_refusal(const SharedBuild& build,
                                                                        const Demand& demand,
                                                                        Clock::time_point since);
  [[nodiscard]] std::string why_full(const Demand& demand) const;
  [[nodiscard]] std::uint32_t calls_under_number(const Slot& slot) const;
  void release(Slot& slot, bool was_answered);

  [[nodiscard]] Slot* holder_of(const SharedBuild& build, std::uint32_t number);
  [[nodiscard]] std::optional<std::uint32_t> next_number(const SharedBuild& build,
                                                         Eviction eviction);
  void fill(const SharedBuild& build, Eviction eviction);
  void launch(Slot planned);
  void drain(Slot& slot);
  void replace(Slot& slot, std::int32_t level, const std::string& why);
  void note_if_dead(Slot& slot);
  void note_failed_start(Slot& slot, std::string fault);
  void announce();
  [[nodiscard]] bool works_in_background(const Slot& slot) const;
  [[nodiscard]] const Slot* predecessor_of(const Slot& slot) const;

  // These run on the slot's thread, which does not hold the mutex when it calls them.
  void keep(Slot& slot);
  void bring_up(Slot& slot);
  [[nodiscard]] std::optional<std::string> start_process(Slot& slot);
  void end_gently(LiveProcess& process) const;
  void log_death(LiveProcess& process) const;

  ProcessFloor& floor_;
  const std::string plugin_;
  const ProcessLimits limits_;

  std::mutex mutex_;  // It guards what follows, and is taken before a process's own mutex.
  std::condition_variable stage_changed_;
  std::condition_variable_any room_changed_;
  std::uint64_t room_changes_ = 0;
  std::size_t waiting_calls_ = 0;
  bool are_starts_cancelled_ = false;
  std::list<Slot> slots_;
};

}  // namespace stepd::contained
