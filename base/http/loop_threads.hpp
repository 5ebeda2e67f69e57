#pragma once

#include <array>
#include <atomic>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <list>
#include <mutex>
#include <thread>

#include "base/http/reply.hpp"

namespace stepd::http {

/// The threads of an event loop. Few of them run the loop. One that begins work which may block
/// keeps that work and leaves the loop to a spare thread, so no request waits for a hand-off. A
/// watchdog does the same for quick work that blocks after all. Any thread.
class LoopThreads {
 public:
  /// `run_one` waits for one event and handles it; false: the loop has been stopped.
  explicit LoopThreads(std::function<bool()> run_one) : run_one_(std::move(run_one)) {}
  ~LoopThreads() { join(); }
  LoopThreads(const LoopThreads&) = delete;
  LoopThreads& operator=(const LoopThreads&) = delete;

  void start();
  /// After the loop has been stopped. May be called twice and before `start`.
  void join();

  /// Takes a place in a lane other than `quick`. False: it is full, and `resume` is returned by a
  /// later `end_work`, together with the place.
  [[nodiscard]] bool take_place(Lane lane, std::function<void()> resume);

  /// A thread of the loop brackets its work with these, and holds a place in the lane.
  void begin_work(Lane lane);
  [[nodiscard]] std::function<void()> end_work(Lane lane);

  /// Quick work is blocked at the moment, so further quick work would probably block, too.
  [[nodiscard]] bool is_stalled() const { return is_stalled_; }

 private:
  using Threads = std::list<std::thread>;
  struct Places {
    std::size_t free = 0;
    std::deque<std::function<void()>> waiting{};
  };

  void call_spare();
  void add_thread(bool is_spare);
  void run(Threads::iterator own, bool is_spare);
  [[nodiscard]] bool wait_as_spare(std::unique_lock<std::mutex>& lock);
  void watch();

  const std::function<bool()> run_one_;
  std::thread watchdog_;
  std::atomic<bool> is_stalled_ = false;  // written under the lock

  std::mutex mutex_;  // guards what follows
  std::condition_variable spare_needed_;
  std::condition_variable work_began_;
  Threads threads_;
  std::thread retired_;  // the last thread that has ended by itself
  // These are in the order of Lane.
  std::array<Places, 5> places_{Places{0}, Places{256}, Places{16}, Places{4}, Places{4}};
  std::size_t runners_wanted_ = 1;
  std::size_t runners_ = 0;  // threads in the loop that are not at work
  std::size_t spares_ = 0;   // including those that are being started
  std::size_t quick_ = 0;    // threads at quick work
  std::uint64_t works_begun_ = 0;
  bool is_watched_ = false;
  bool is_over_ = false;
};

}  // namespace stepd::http
