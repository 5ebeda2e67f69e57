#pragma once

#include <stepd/plugin.h>
#include <sys/resource.h>

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <random>
#include <stepd/workflow/turn.hpp>
#include <string>
#include <system_error>
#include <thread>
#include <utility>

namespace stepd::detail {

/// Holds a workflow function alive between its turns, on a thread of its own. Either that thread
/// runs, or the thread of the call that owns this object. A fiber would be cheaper, but would share
/// the exceptions in flight and the thread-local variables of another job.
///
/// The function's local objects live through its waits, and one may hold a lock that another call
/// needs. So the function is evicted after a short time, even if it is busy. That time grows with
/// its history, so that its replays stay a fixed share of it.
class KeptFunction final {
 public:
  /// It is empty if the function was evicted, and has not answered.
  using Answer = std::optional<stepd_outcome>;
  using Run = std::function<Answer(KeptFunction&)>;
  struct Call {
    stepd_context* context = nullptr;
    Turn turn{};
  };

  /// Starts the first turn. Throws std::system_error if there is no thread.
  explicit KeptFunction(Run run) : thread_([this, run = std::move(run)] { serve(run); }) {}
  /// Evicts the function, and waits for the destructors of its local objects.
  ~KeptFunction() {
    leave_parked(Stage::evicted, {});
    thread_.join();
  }
  KeptFunction(const KeptFunction&) = delete;
  KeptFunction& operator=(const KeptFunction&) = delete;

  /// Starts a further turn. Returns false if the function has been evicted.
  [[nodiscard]] bool resume(Call call) { return leave_parked(Stage::running, std::move(call)); }
  /// Waits for the end of the turn, and throws what the function's thread has thrown.
  [[nodiscard]] Answer answer() {
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [this] { return has_answered_; });
    has_answered_ = false;
    if (error_) std::rethrow_exception(error_);
    return answer_;
  }
  /// Returns the name under which the function is parked, or an empty text.
  [[nodiscard]] std::string cache() {
    const std::scoped_lock lock(mutex_);
    return stage_ == Stage::parked ? next_cache() : "";
  }
  [[nodiscard]] bool is_over() {
    const std::scoped_lock lock(mutex_);
    return stage_ == Stage::over;
  }

  // The function's own thread calls the next three.
  [[nodiscard]] bool has_time_left(std::size_t operations) const {
    return Clock::now() < eviction_time(operations);
  }
  [[nodiscard]] std::string next_cache() const { return name_ + std::to_string(turns_); }
  /// Ends the turn as suspended, and blocks until the next. Returns nothing at an eviction.
  [[nodiscard]] std::optional<Call> park(std::size_t operations) {
    std::unique_lock lock(mutex_);
    stage_ = Stage::parked;
    hand_back(STEPD_SUSPENDED);
    const auto is_woken = [this] { return stage_ != Stage::parked; };
    if (!changed_.wait_until(lock, eviction_time(operations), is_woken)) stage_ = Stage::evicted;
    ++turns_;
    return std::exchange(next_, std::nullopt);
  }

 private:
  using Clock = std::chrono::steady_clock;
  enum class Stage : std::uint8_t { running, parked, evicted, over };

  [[nodiscard]] static std::string random_name() {
    std::random_device device;
    return std::to_string(device()) + '-' + std::to_string(device()) + '-';
  }

  /// The upper bound is below the default timeout of a turn, which may be waiting for a lock.
  [[nodiscard]] Clock::time_point eviction_time(std::size_t operations) const {
    constexpr std::size_t ms_for_each = 10;
    constexpr std::size_t ms_min = 2000;
    constexpr std::size_t ms_max = 20'000;
    return began_ + std::chrono::milliseconds(std::clamp(operations * ms_for_each, ms_min, ms_max));
  }

  bool leave_parked(Stage stage, std::optional<Call> call) {
    std::unique_lock lock(mutex_);
    if (stage_ != Stage::parked) return false;
    stage_ = stage;
    next_ = std::move(call);
    lock.unlock();
    changed_.notify_all();
    return true;
  }

  /// The caller holds the mutex.
  void hand_back(Answer answer) {
    answer_ = answer;
    has_answered_ = true;
    changed_.notify_all();
  }

  void serve(const Run& run) {
    Answer answer;
    std::exception_ptr error;
    try {
      answer = run(*this);
    } catch (...) {
      error = std::current_exception();
    }
    const std::scoped_lock lock(mutex_);
    if (std::exchange(stage_, Stage::over) != Stage::running) return;
    error_ = std::move(error);
    hand_back(answer);
  }

  const std::string name_ = random_name();
  const Clock::time_point began_ = Clock::now();
  std::condition_variable changed_;
  std::mutex mutex_;  // It guards the members from here to `error_`.
  Stage stage_ = Stage::running;
  std::uint64_t turns_ = 0;
  std::optional<Call> next_;
  bool has_answered_ = false;
  Answer answer_;
  std::exception_ptr error_;
  std::thread thread_;
};

/// The functions that a plugin keeps in this process, bounded in number and in the bytes of their
/// turns. One that finds no room is replayed, since it would only displace another. Any thread may
/// call this class.
class KeptFunctions final {
 public:
  /// It is never destroyed, because calls may still be running while the process ends.
  [[nodiscard]] static KeptFunctions& of_plugin() {
    static auto* const functions = new KeptFunctions;
    return *functions;
  }

  /// Takes a function's first turn here. Returns nothing, and runs nothing, if there is no room.
  [[nodiscard]] KeptFunction::Answer start(KeptFunction::Run run, std::size_t bytes) {
    Entry entry{.place = take_place(bytes), .bytes = bytes};
    if (!entry.place) return std::nullopt;
    try {
      entry.function = std::make_unique<KeptFunction>(std::move(run));
    } catch (const std::system_error&) {
      return std::nullopt;
    }
    return finish_turn(std::move(entry));
  }
  /// Takes a further turn. Returns nothing if the function of its `cache` is gone.
  [[nodiscard]] KeptFunction::Answer resume(KeptFunction::Call call, std::size_t bytes) {
    auto found = take(call.turn.cache);
    if (!found || !found.mapped().function->resume(std::move(call))) return std::nullopt;
    found.mapped().bytes += bytes;
    return finish_turn(std::move(found.mapped()));
  }
  void evict(const std::string& cache) { static_cast<void>(take(cache)); }
  void evict_all() {
    Entries all;
    const std::scoped_lock lock(mutex_);
    all.swap(parked_);
  }

 private:
  static constexpr std::size_t bytes_max = std::size_t{256} << 20U;

  struct Entry {
    std::shared_ptr<const int> place{};  // The owners of `places_` count the threads.
    std::unique_ptr<KeptFunction> function{};
    std::size_t bytes = 0;
  };
  using Entries = std::map<std::string, Entry>;

  /// Under a limit on memory or threads, the stacks of 8 MiB take a sixteenth of it.
  [[nodiscard]] static rlim_t threads_max() {
    constexpr rlim_t usual = 256;
    rlimit memory{};
    rlimit threads{};
    ::getrlimit(RLIMIT_AS, &memory);
    ::getrlimit(RLIMIT_NPROC, &threads);
    return std::min({usual, memory.rlim_cur >> 27U, threads.rlim_cur >> 4U});
  }

  [[nodiscard]] Entries::node_type take(const std::string& cache) {
    const std::scoped_lock lock(mutex_);
    return parked_.extract(cache);
  }

  /// The caller holds the mutex.
  [[nodiscard]] bool has_room_for(std::size_t bytes) {
    std::erase_if(parked_, [](const auto& each) { return each.second.function->is_over(); });
    for (const auto& each : parked_) bytes += each.second.bytes;
    return bytes <= bytes_max;
  }

  [[nodiscard]] std::shared_ptr<const int> take_place(std::size_t bytes) {
    const std::scoped_lock lock(mutex_);
    const bool fits = has_room_for(bytes) && std::cmp_less_equal(places_.use_count(), threads_max_);
    return fits ? places_ : nullptr;
  }

  [[nodiscard]] KeptFunction::Answer finish_turn(Entry entry) {
    const KeptFunction::Answer answer = entry.function->answer();
    if (std::string cache = entry.function->cache(); !cache.empty()) {
      const std::scoped_lock lock(mutex_);
      if (has_room_for(entry.bytes)) parked_.emplace(std::move(cache), std::move(entry));
    }
    return answer;
  }

  const rlim_t threads_max_ = threads_max();
  const std::shared_ptr<const int> places_ = std::make_shared<const int>();
  std::mutex mutex_;  // It guards `parked_`, and is never held while a function runs or unwinds.
  Entries parked_;
};

}  // namespace stepd::detail
