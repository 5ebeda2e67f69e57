#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <set>
#include <string>
#include <string_view>

#include "host/executors/plugin_worker/call.hpp"

namespace stepd::plugin_worker {

/// Keeps the messages to stepd until it acknowledges them (U6, U12). One thread at a time may call
/// it.
class Outbox {
 public:
  struct Entry {
    std::string text{};
    std::uint64_t call = 0;  // It is zero if the message does not pass to a host that adopts calls.
    std::string ticket{};    // Only a result has this and `elapsed`.
    Clock::duration elapsed{};

    /// Such a result is only announced, and stepd fetches it in fragments.
    [[nodiscard]] bool is_large_result() const;
  };

  void post(Entry entry);
  /// Returns the next unsent messages, each followed by a newline.
  [[nodiscard]] std::string take_frame();
  /// Returns the result that `take_frame` has only announced, or an empty text.
  [[nodiscard]] std::string_view large_result(std::uint64_t call) const;
  void acknowledge(std::uint64_t received);
  /// Sends all messages again that are not acknowledged.
  void rewind() { sent_ = 0; }
  /// Returns the outbox of a new session, which has the messages about these calls.
  [[nodiscard]] Outbox about(const std::set<std::uint64_t>& calls) const;

  [[nodiscard]] bool has_unsent() const { return sent_ < entries_.size(); }
  [[nodiscard]] const std::deque<Entry>& entries() const { return entries_; }
  /// Large results do not count, because no other message waits for them.
  [[nodiscard]] std::size_t bytes() const { return bytes_; }

 private:
  std::deque<Entry> entries_;
  std::uint64_t acknowledged_ = 0;
  std::size_t sent_ = 0;
  std::size_t bytes_ = 0;
};

}  // namespace stepd::plugin_worker
