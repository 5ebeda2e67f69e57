#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <string>

#include "base/system/byte_budget.hpp"
#include "host/executors/workers/workers.hpp"

namespace stepd::workers {

/// The memory of a large message. It returns to its budget at `until` at the latest, so that a slow
/// or absent worker does not hold up the large values of others (Z6).
struct LeasedMemory {
  plugin::ByteBudget::Lease lease{};
  engine::SteadyPoint until{};

  void check_time(engine::SteadyPoint now) {
    if (now >= until) lease.reset();
  }
};

/// Keeps the messages to a worker until it acknowledges them, so that a resumed session gets
/// exactly those that it has missed (U6). One thread at a time may call it.
class Channel {
 public:
  /// Queues a message, and returns its number, counted from 1. The memory is held until the worker
  /// acknowledges the message.
  std::uint64_t post(std::string message, LeasedMemory memory = {});
  /// Replaces the message with this number, unless it is acknowledged.
  void replace(std::uint64_t number, std::string message);
  /// Sends what is queued, in as few frames as possible. See `Link::send_at_once`. Unless
  /// `fragment_bytes` is zero, it stops after one fragment of a long message, until `fetch`.
  void flush(Link& link, bool at_once, std::size_t fragment_bytes);
  /// The worker has the last fragment that was sent. Throws BadMessage if it was due none.
  void fetch();
  /// Forgets the messages up to this number. Throws BadMessage if that one was never sent.
  void acknowledge(std::uint64_t received);
  /// Queues the messages after this number again. Throws BadMessage if they are not all kept.
  void rewind(std::uint64_t received);
  void check_times(engine::SteadyPoint now);

  /// Says whether this message goes in fragments now, or waits for one that does.
  [[nodiscard]] bool holds_back(std::uint64_t number) const {
    return awaits_fetch_ && number > acknowledged_ + sent_;
  }
  /// Says whether a message has outlasted its leased memory.
  [[nodiscard]] bool is_behind() const;
  /// Returns roughly how much memory the unacknowledged messages take that have leased none.
  [[nodiscard]] std::size_t bytes() const { return bytes_ + kept_.size() * sizeof(std::string); }

 private:
  /// The worker has so many bytes of this message, also after its connection has broken.
  struct Progress {
    std::uint64_t message = 0;
    std::size_t received = 0;
    std::size_t sent = 0;
  };

  void send_fragment(Link& link, std::size_t bytes);

  std::deque<std::string> kept_;
  std::map<std::uint64_t, LeasedMemory> leased_;  // The key is the number of a kept message.
  Progress progress_;
  bool awaits_fetch_ = false;
  std::uint64_t acknowledged_ = 0;  // So many messages came before `kept_`.
  std::size_t sent_ = 0;            // So many of `kept_` have gone to the link.
  std::size_t bytes_ = 0;
};

}  // namespace stepd::workers
