#pragma once

#include <atomic>
#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <thread>

#include "host/core/engine/engine.hpp"
#include "host/core/runtime/clock.hpp"
#include "host/core/runtime/early_calls.hpp"
#include "host/core/runtime/engine_inbox.hpp"
#include "host/core/runtime/skipping_clock.hpp"

namespace stepd::runtime {

/// The one thread that owns all job state: takes in what has happened, lets the engine decide, and
/// hands on what it wants recorded. It sleeps until there is mail or something is due. Meanwhile
/// another thread may take a short turn in its place.
class EngineThread {
 public:
  /// Borrowed; all outlive the thread.
  struct Surroundings {
    EngineInbox& inbox;
    const Clock& clock;
    std::function<void(engine::Turn)> hand_on;           // to the committer; never blocks
    std::function<void(const std::string&)> on_failure;  // the engine threw: it is over
    // Called before `on_failure`, if it was an assertion. May be absent.
    std::function<void(const engine::FailedAssertion&)> on_assertion{};
    EarlyCalls* early = nullptr;  // It is set if `hand_on` leads through it.
    ObserveCalls observe{};       // It is needed if `EngineSettings::cores_of` is set.
  };

  EngineThread(std::unique_ptr<engine::Engine> engine, Surroundings surroundings);
  ~EngineThread();
  EngineThread(const EngineThread&) = delete;
  EngineThread& operator=(const EngineThread&) = delete;

  /// Closes the inbox and ends once what is in it has been taken in. May be called twice.
  void stop();

  /// Any other thread that holds no lock. If the engine's thread sleeps and has little mail, this
  /// takes that in. Returns false if the caller still has to wake the inbox.
  [[nodiscard]] bool turn_here();

  /// Any other thread. Moves the host's clock to the engine's next timer, but by `most` at most,
  /// and returns how far. It returns nothing while the engine or the committer has work (T2).
  [[nodiscard]] std::optional<engine::Duration> skip_time(
      SkippingClock& clock, engine::Duration most, const std::function<bool()>& is_committer_idle);

  /// Any other thread: starts no more calls, stops all but the requests that may write, and waits
  /// for their end (A12).
  void finish_requests(engine::SteadyPoint until);
  /// Any other thread, once: tells the engine that the end is near and waits until no call is under
  /// way and all is settled. False when `until` comes first.
  [[nodiscard]] bool wind_down(engine::SteadyPoint until);

  /// Any thread; as of the last turn.
  [[nodiscard]] engine::Engine::Load load() const;

  /// Any other thread: waits for the engine to look; nothing when it has ended or is very busy.
  [[nodiscard]] StepsByType steps_now();
  [[nodiscard]] std::optional<engine::JobsInMemory> jobs_in_memory();
  [[nodiscard]] engine::CallsByTenant calls_by_tenant();
  [[nodiscard]] std::optional<engine::OpenWorkerCalls> open_worker_calls();

  /// Any other thread. The time since the last turn. It causes another turn, so the answer stays
  /// below the interval between two calls unless the engine hangs.
  [[nodiscard]] engine::Duration silent_for();

  /// Any other thread. The age of the oldest wake-up by this function or by `steps_now` that no
  /// turn has followed. Unlike `silent_for`, it may be asked at any intervals.
  [[nodiscard]] engine::Duration unresponsive_for();

 private:
  void run();
  // These three need `turn_mutex_`.
  void take_in_mail(bool is_last);
  void turn(EngineMail& mail);
  [[nodiscard]] std::optional<engine::SteadyPoint> wake_at() const;

  const std::unique_ptr<engine::Engine> engine_;
  const Surroundings at_;
  std::atomic<std::size_t> jobs_{0};
  std::atomic<std::size_t> calls_{0};
  std::atomic<engine::SteadyPoint> turned_at_{at_.clock.steady()};
  std::atomic<engine::SteadyPoint> woken_at_{turned_at_.load()};

  std::mutex turn_mutex_;  // It guards the engine and the next six.
  EngineMail mail_;
  engine::Duration skipped_{};  // The engine's steady time is so far ahead of the clock's.
  std::optional<engine::SteadyPoint> sleeps_until_;
  bool is_over_ = false;
  bool winding_down_ = false;
  bool finishing_requests_ = false;

  std::mutex mutex_;  // guards are_calls_over_ and wound_down_
  std::condition_variable changed_;
  bool are_calls_over_ = false;
  bool wound_down_ = false;

  std::jthread thread_;
};

}  // namespace stepd::runtime
