#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "host/executors/workers/channel.hpp"
#include "host/executors/workers/hello.hpp"
#include "host/executors/workers/receipts.hpp"
#include "host/executors/workers/worker_health.hpp"
#include "model/catalogue.hpp"

/// The records that SessionTable and CallTable share. The hub's lock guards them.
namespace stepd::workers {

struct Call;
struct Session;

/// One WebSocket. Its receiver owns it.
struct Connection {
  const Grant grant;
  std::shared_ptr<Link> link;  // The HTTP server shares it. It is null once stepd has closed it.
  Session* session = nullptr;
  FragmentPace sending{};
  FragmentPace fetching{};
  bool awaits_fragment = false;
};

/// A session only moves forward through these, and skips some.
enum class Stage : std::uint8_t {
  working,
  keeping,   // The host is stopping, and the worker keeps its calls (U12).
  detached,  // Its calls are left to the next host, so its messages are not acknowledged.
  draining,
  ended  // It takes no more messages, and stays until its lease proves that its calls are over
         // (U6).
};

/// A worker's slots for steps, or those for turns (U11).
struct Slots {
  std::size_t announced = 0;  // This is the number in `hello`.
  std::size_t capacity = 0;   // The message `capacity` changes this.
  std::size_t long_calls = 0;
  std::size_t quick_calls = 0;

  [[nodiscard]] std::size_t calls() const { return long_calls + quick_calls; }
  [[nodiscard]] bool is_reduced() const { return capacity < std::max(announced, long_calls); }
  /// Not even a quick call is sent ahead, because the slots may be those of a blocked process.
  [[nodiscard]] bool is_closed() const {
    return capacity == 0 || (is_reduced() && calls() >= capacity);
  }
};

/// One worker, across its connections.
struct Session {
  std::string id{};
  Hello hello{};  // Its pool has the `types`.
  Grant grant{};
  engine::TimePoint connected_at{};
  Connection* connection = nullptr;
  engine::SteadyPoint
      catches_up_at{};  // By then, a worker that has returned has resent its results.
  Stage stage = Stage::working;
  engine::SteadyPoint renewed_at{};  // The last `pong` or `welcome` was sent then.
  bool is_silent = false;            // Half of the lease has passed since.
  bool is_leaving = false;           // The worker has sent `drain`, and has a grace period.
  bool awaits_token = false;  // Its token has ended, and it has not resumed with another (U1).
  bool is_drained = false;    // An operator has drained the worker's name (U22).
  std::optional<engine::SteadyPoint> died_at{};  // Its process was found to have ended then (U15).
  /// Its worker has begun a session on another host then, and has named these calls there (U24).
  std::optional<engine::SteadyPoint> left_at{};
  std::vector<engine::CallId> named_elsewhere{};
  std::uint64_t serial = 0;  // The sessions of a host are numbered in the order of their beginning.
  std::uint32_t share = 0;   // See `engine::PoolSlots::roster`.
  engine::WorkerKey key{};
  std::shared_ptr<WorkerHealth> health{};  // The sessions of one name in one pool share it.
  std::vector<RefusedFile> refusals{};

  Channel channel{};
  Receipts receipts{};
  std::map<std::uint64_t, Call*> calls{};     // The key is the call's number in the session.
  std::deque<std::uint64_t> large_results{};  // These calls' results are fetched in this order.
  Slots steps{};
  Slots turns{};
  std::size_t suspect_calls = 0;
  std::uint64_t last_call = 0;
  std::uint64_t last_turn = 0;  // Equally loaded sessions take turns.

  engine::SteadyPoint log_window{};  // The second in which `log_bytes` are counted began then.
  std::size_t log_bytes = 0;

  /// The JSON list of the calls that it has adopted from `hello.session`. It is kept until the
  /// worker's first message proves that it has got its `welcome` (U12).
  std::string adopted{};
  std::string elsewhere{};  // This list, if any, has its calls whose jobs other hosts hold (U17).

  /// A worker that cannot isolate calls runs one suspect, so that the guilty one is found (U10).
  [[nodiscard]] std::size_t suspects_max() const {
    return std::max<std::size_t>(hello.isolated_slots, 1);
  }
  /// Only a turn may take this further place, so that it never waits for suspect steps (U11).
  [[nodiscard]] std::size_t suspects_reserve() const { return hello.isolated_slots == 0 ? 0 : 1; }
  [[nodiscard]] bool is_reachable() const { return connection != nullptr && !is_silent; }
  [[nodiscard]] bool takes_calls() const {
    return is_reachable() && stage == Stage::working && !is_drained;
  }
  void flush(bool at_once = false) {
    if (connection == nullptr) return;
    channel.flush(*connection->link, at_once,
                  hello.has_fragments ? connection->sending.bytes() : 0);
  }
};

/// The working sessions of a pool at one time. A call goes only to one of those that were working
/// when the engine started it, because the call's record stands for them (U24).
struct Roster {
  std::uint32_t sum = 0;     // This is the sum of their shares.
  std::uint64_t newest = 0;  // This is the highest of their serials.
  friend bool operator==(const Roster&, const Roster&) = default;
};

/// The workers of this host with one description and build label (U2).
struct Pool {
  std::vector<engine::StepType> types{};
  std::size_t description_bytes = 0;
  std::vector<Session*> sessions{};
  std::deque<Roster> rosters{};  // The current one comes first.
  engine::SteadyPoint emptied_at{};
  // The catalogue has these two.
  engine::PoolState state = engine::PoolState::none;
  engine::TimePoint since{};
};

using Pools = std::map<engine::ModuleHash, Pool>;

/// A session with more unacknowledged data gets no calls. With twice as much, it is ended (U8).
inline constexpr std::size_t unacknowledged_bytes_max = 2 * frame_bytes_max;

}  // namespace stepd::workers
