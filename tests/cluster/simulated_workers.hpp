#pragma once

#include <chrono>
#include <cstdint>
#include <list>
#include <map>
#include <optional>
#include <span>
#include <vector>

#include "host/core/engine/engine.hpp"

/// Both ends of the worker protocol with call leases (U12, U15 to U17), without its messages. Each
/// call has a session of its own, which is the furthest that U18 can split a worker's calls.
namespace stepd::cluster_tests {

inline constexpr engine::Duration session_lease = std::chrono::seconds(4);
/// This is longer than all of a story's disturbances of hosts together.
inline constexpr engine::Duration worker_outage = std::chrono::seconds(40);

enum class WorkerBug : std::uint8_t {
  none,
  records_session_lease,    // The worker is told a longer lease than the engine has recorded.
  outlives_lease,           // A worker that is cut off does not end its calls.
  acknowledges_at_receipt,  // The worker drops a result that is not on disk yet.
  never_asks_holder,        // A host does not ask for the job of a call that is named to it.
  stops_kept_calls,         // The engine of a stopping host is not told of kept calls.
};

struct World;
class ClusterHost;
class WorkerSessions;

/// One worker of the pool that has the step types `pay` and `ship`.
class Worker {
 public:
  explicit Worker(World& world) : world_(world) {}

  /// `hosts` has an entry for each place, which is null if that host is dead or frozen.
  void tick(std::span<WorkerSessions* const> hosts);
  /// Begins the call, unless the worker is cut off.
  [[nodiscard]] bool begin(const engine::CallRequest& request);
  /// The worker reaches no host for so long. If that is long, its calls may be repeated.
  void cut_off(engine::Duration length);

  std::optional<std::size_t> address;  // Without this place, each connection goes to any host.

 private:
  struct Link {
    std::size_t place = 0;
    engine::SteadyPoint answered_at{};
  };
  struct Call {
    engine::CallRequest request{};
    Link link{};
    engine::SteadyPoint ends_at{};
    bool is_stubborn = false;  // Only a kill ends it early.
    bool is_stopped = false;
    bool is_named = true;  // Otherwise its result is acknowledged, or it was not adopted.
    std::optional<engine::Outcome> result{};
  };

  [[nodiscard]] WorkerSessions* reach(Link& link, std::span<WorkerSessions* const> hosts);
  void run(Call& call);

  World& world_;
  Link link_;
  std::list<Call> calls_;
  engine::SteadyPoint contact_at_{};
};

/// What `host/executors/workers` does between one host's engine and the workers.
class WorkerSessions {
 public:
  enum class Answer : std::uint8_t { none, pong, stop, forget };

  WorkerSessions(World& world, ClusterHost& host) : world_(world), host_(host) {}

  /// Returns whether the host takes the worker's free slots.
  [[nodiscard]] bool offer_slots(Worker& worker);
  /// This is a ping if the host has the call's session, and otherwise a `hello` that names it.
  [[nodiscard]] Answer hear(const engine::CallRequest& call,
                            const std::optional<engine::Outcome>& result);

  /// Returns whether a worker has begun the call.
  [[nodiscard]] bool send(const engine::CallRequest& call);
  void hand_over(const engine::CallId& call) { sessions_.at(call).stage = Stage::handed_over; }
  void stop(const engine::CallId& call);
  /// Concludes the adoption that has asked the engine under this token.
  void take_answer(engine::ReplyToken token, engine::Holder holder);
  /// Another host has asked for the job, so its calls in silent sessions are detached.
  void follow_workers(engine::JobId job);
  /// The host begins to stop, and leaves its calls to the next one.
  void keep_calls();
  /// Ends the sessions whose calls are lost, and reports changes of the pool.
  void tick();

 private:
  enum class Stage : std::uint8_t { named, handed_over, refused, attached, reported };
  struct Session {
    Stage stage = Stage::named;
    engine::SteadyPoint renewed_at{};
    engine::ReplyToken token = 0;
    bool is_stopped = false;
  };
  struct Offer {
    Worker* worker = nullptr;
    engine::SteadyPoint heard_at{};
  };

  void detach(const engine::CallId& call, std::optional<engine::Duration> rest = {});
  [[nodiscard]] bool is_open_on_record(const engine::CallId& call) const;

  World& world_;
  ClusterHost& host_;
  std::map<engine::CallId, Session> sessions_;
  std::vector<Offer> offers_;
  engine::PoolSlots slots_;
  engine::ReplyToken token_ = 0;
};

}  // namespace stepd::cluster_tests
