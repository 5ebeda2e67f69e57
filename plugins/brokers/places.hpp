#pragma once

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "plugins/brokers/connection.hpp"

namespace brokers {

/// What a job leaves between two of its calls.
struct Reception {
  std::unique_ptr<Receiver> receiver{};
  std::string batch{};  // names what the receiver has handed out and not confirmed; empty: nothing
  std::vector<Incoming> rest{};  // of those, the ones that did not fit into the last call
  /// This doubles with each pause, because a queue may limit how often a message is given back.
  std::chrono::seconds pause_after{5};
  bool is_paused = false;
};

/// Returns the name of a source's place.
[[nodiscard]] inline std::string place_of(const std::string& broker, const std::string& source) {
  return broker + "/" + source;
}

/// Who receives from each source: one job at a time, and the one that goes on for longer when there
/// are two. For any thread.
class Places {
 public:
  struct Claim {
    std::string source;  // of which broker and tenant
    std::string job;
    std::int64_t until = 0;  // the job goes on until then
  };
  enum class Standing : std::uint8_t {
    own,      // to be given back with leave()
    last,     // the same, and the job must take no further messages
    later,    // another one has it, and will soon leave
    replaced  // by another job, for good
  };
  /// With `own` and `last`, what the job has left there.
  [[nodiscard]] std::pair<Standing, Reception> enter(const Claim& claim);
  /// Takes the place between two calls of its owner, to be given back with leave(). Returns nothing
  /// if it is still in use after `wait`.
  [[nodiscard]] std::optional<Reception> borrow(const std::string& source,
                                                std::chrono::milliseconds wait);
  [[nodiscard]] bool has_borrower(const std::string& source);
  /// A job that waits gets the place, and the open receiver, once all messages are confirmed.
  void leave(const Claim& claim, Reception reception) noexcept;
  /// From now on, a thread pauses each receiver whose job is not called any more. A plugin is not
  /// told that the job is paused, or that its host has lost it.
  void pause_when_unused();

 private:
  using Clock = std::chrono::steady_clock;
  struct Place {
    Claim owner{};
    Reception reception{};
    bool is_in_use = false;
    int borrowers = 0;  // These calls wait in borrow().
    Claim successor{};  // waits for the place; without a job: none does
    Clock::time_point left{};
  };

  void watch(const std::stop_token& stop);

  std::mutex mutex_;
  std::map<std::string, Place> places_;
  std::condition_variable vacated_;
  std::jthread watcher_;
};

/// A call's stay at the place of its source.
class Stay {
 public:
  Stay(Places& places, const Places::Claim& claim, Reception left)
      : reception{std::move(left)}, places_{places}, claim_{claim} {}
  ~Stay() { places_.leave(claim_, std::move(reception)); }
  Stay(const Stay&) = delete;
  Stay& operator=(const Stay&) = delete;

  Reception reception;

 private:
  Places& places_;
  const Places::Claim& claim_;
};

}  // namespace brokers
