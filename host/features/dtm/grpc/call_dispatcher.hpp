#pragma once

#include <compare>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/http/reply.hpp"
#include "host/features/dtm/grpc/grpc_session.hpp"

namespace stepd::dtm_grpc {

/// Answers a call from the client at the IP address `peer`, now or later. The Reply's status is a
/// Code, and its body is the Response's content. Any thread; it may block.
using CallHandler = std::function<http::Answer(const Request& request, const std::string& peer)>;

struct CallId {
  std::uint64_t connection = 0;
  std::int32_t stream = 0;
  auto operator<=>(const CallId&) const = default;
};

/// Runs calls on up to 256 threads, which it starts as needed. A call whose answer comes later
/// holds no thread meanwhile. The calls' reservations bound the queue. Only the server's I/O thread
/// uses it.
class CallDispatcher {
 public:
  /// `on_finished` is called on any thread when `take_finished` has something new.
  CallDispatcher(CallHandler handler, std::function<void()> on_finished);
  /// Waits for the calls that are running, and drops the others.
  ~CallDispatcher();
  CallDispatcher(const CallDispatcher&) = delete;
  CallDispatcher& operator=(const CallDispatcher&) = delete;

  void begin(std::uint64_t connection, Request request, std::string peer);
  /// The call still runs if it has not yet, but it does not wait for anything.
  void hurry(CallId id);
  /// The same for all calls of a connection.
  void hurry(std::uint64_t connection);
  /// Resumes the calls that asked for a turn by this time.
  void wake_due(Clock::time_point now);

  struct Finished {
    CallId id;
    Response response;
  };
  [[nodiscard]] std::vector<Finished> take_finished();
  /// No call is unfinished, and `take_finished` has nothing.
  [[nodiscard]] bool is_empty() const;

 private:
  struct State;
  std::shared_ptr<State> state_;  // wakers, which may outlive the dispatcher, hold it weakly
};

}  // namespace stepd::dtm_grpc
