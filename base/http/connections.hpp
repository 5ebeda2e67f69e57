#pragma once

#include <atomic>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <mutex>
#include <unordered_set>

namespace stepd::http {

struct ConnectionFigures {
  std::size_t limit = 0;
  std::size_t open = 0;  // including the next two
  std::size_t waiting = 0;
  std::size_t streams = 0;
  std::uint64_t connections_refused = 0;
  std::uint64_t streams_refused = 0;
};

/// The most sockets that are open at once under this limit.
[[nodiscard]] std::size_t sockets_at_most(std::size_t connections_max);

/// Counts the open connections against their limit. Beyond the limit, the unix sockets and the
/// ports each keep a reserve for requests and one for streams: strangers at a port cannot lock the
/// operator out, and streams cannot keep requests out. Further connections enter the overflow,
/// where they get one answer: a probe's, or a refusal. When the overflow is full, its oldest
/// connection is evicted, so that idle and slow clients cannot keep probes out (X46). Any thread.
class Connections {
  struct Side {
    std::size_t requests = 0;  // connections that are no stream
    std::size_t streams = 0;
  };

 public:
  explicit Connections(std::size_t limit);

  /// One connection's entry. Destroy it before the socket is closed.
  class Place {
   public:
    ~Place();
    Place(const Place&) = delete;
    Place& operator=(const Place&) = delete;

    [[nodiscard]] bool is_in_overflow() const { return count_ == &all_.overflow_; }
    /// Exempts a connection in the overflow from eviction, for a request that may block. False:
    /// half of the overflow is exempt already.
    [[nodiscard]] bool pin();
    void count_refusal();
    /// False: there is no room for another stream.
    [[nodiscard]] bool become_stream();
    /// A WebSocket takes the room of a stream, and outlasts `stop`.
    [[nodiscard]] bool become_websocket();
    void set_waiting(bool is_waiting);
    /// Accounts for the part of a body that is held in memory. False: other connections hold too
    /// much already.
    [[nodiscard]] bool hold_body_bytes(std::size_t bytes);

   private:
    friend class Connections;
    Place(Connections& all, int descriptor, Side& side, std::size_t& count)
        : all_(all), descriptor_(descriptor), side_(side), count_(&count) {}

    Connections& all_;
    const int descriptor_;
    Side& side_;
    std::size_t* count_;  // the counter that includes it
    std::size_t body_bytes_ = 0;
    bool is_waiting_ = false;
    bool is_pinned_ = false;
  };

  /// May wait briefly for an evicted connection to end. Null: none has ended, so there is no room.
  [[nodiscard]] std::unique_ptr<Place> admit(int descriptor, bool is_unix);

  /// Ends what clients send, so that connections end once they have answered; returns when all
  /// have. Nothing may be admitted afterwards. WebSockets go on.
  void stop();
  /// Does the same for WebSockets, after `stop`.
  void close_websockets();

  [[nodiscard]] ConnectionFigures figures() const;

 private:
  [[nodiscard]] std::size_t open() const { return descriptors_.size() - overflow_; }
  [[nodiscard]] bool make_room_in_overflow(std::unique_lock<std::mutex>& lock);

  const std::size_t limit_;
  const std::size_t reserve_;
  const std::size_t overflow_max_;
  std::atomic<std::size_t> waiting_ = 0;
  std::atomic<std::size_t> body_bytes_ = 0;

  mutable std::mutex mutex_;  // guards what follows
  std::condition_variable all_ended_;
  std::unordered_set<int> descriptors_;
  std::unordered_set<int> websockets_;  // These are in `descriptors_`, too.
  Side unix_;
  Side ports_;
  std::condition_variable overflow_shrank_;
  std::size_t overflow_ = 0;
  std::size_t pinned_ = 0;
  std::list<int> evictable_;  // These are descriptors in the overflow, the oldest first.
  std::uint64_t connections_refused_ = 0;
  std::uint64_t streams_refused_ = 0;
};

}  // namespace stepd::http
