#pragma once

#include <chrono>
#include <cstddef>
#include <list>
#include <memory>
#include <mutex>

namespace mail {

/// Says farewell, and does not wait for the answer.
struct EndSession {
  void operator()(void* handle) const;
};
/// A handle of libcurl's, with the connection that it has left open.
using Session = std::unique_ptr<void, EndSession>;

/// The sessions with one server that are between two mails. They stay open only while other mails
/// to it are under way: a server lets few in at a time. Any thread.
class Sessions {
 public:
  /// One mail is under way while this lives.
  class Turn {
   public:
    explicit Turn(Sessions& sessions);
    ~Turn();
    Turn(const Turn&) = delete;
    Turn& operator=(const Turn&) = delete;

    /// At first one that is open, if there is one. What is here at the end is kept for the next.
    Session session;

   private:
    Sessions& sessions_;
  };

  /// A new session waits for its greeting, perhaps for the place of one of these: they end, and for
  /// a while none is kept.
  void make_room();

 private:
  using Clock = std::chrono::steady_clock;
  struct Kept {
    Session session;
    Clock::time_point until;
  };

  std::mutex mutex_;
  std::list<Kept> kept_;  // the latest last
  std::size_t under_way_ = 0;
  Clock::time_point crowded_until_{};
};

}  // namespace mail
