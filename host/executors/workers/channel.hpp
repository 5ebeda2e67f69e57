#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>

#include "host/executors/workers/workers.hpp"

namespace stepd::workers {

/// Keeps the messages to a worker until it acknowledges them, so that a resumed session gets
/// exactly those that it has missed (U6). One thread at a time may call it.
class Channel {
 public:
  /// Queues a message, and returns its number, counted from 1.
  std::uint64_t post(std::string message);
  /// Replaces the message with this number, unless it is acknowledged.
  void replace(std::uint64_t number, std::string message);
  /// Sends what is queued, in as few frames as possible. See `Link::send_at_once`.
  void flush(Link& link, bool at_once);
  /// Forgets the messages up to this number. Throws BadMessage if that one was never sent.
  void acknowledge(std::uint64_t received);
  /// Queues the messages after this number again. Throws BadMessage if they are not all kept.
  void rewind(std::uint64_t received);

  /// Returns roughly how much memory the unacknowledged messages take.
  [[nodiscard]] std::size_t bytes() const { return bytes_ + kept_.size() * sizeof(std::string); }

 private:
  std::deque<std::string> kept_;
  std::uint64_t acknowledged_ = 0;  // So many messages came before `kept_`.
  std::size_t sent_ = 0;            // So many of `kept_` have gone to the link.
  std::size_t bytes_ = 0;
};

}  // namespace stepd::workers
