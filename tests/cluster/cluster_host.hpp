#pragma once

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "host/core/cluster/host_watch.hpp"
#include "host/core/cluster/lease.hpp"
#include "host/core/runtime/batch.hpp"
#include "tests/cluster/judge.hpp"
#include "tests/cluster/shared_record.hpp"
#include "tests/cluster/simulated_workers.hpp"
#include "tests/support/chance.hpp"

namespace stepd::cluster_tests {

inline constexpr engine::Duration lease_length = std::chrono::seconds(6);
inline constexpr std::size_t workers = 4;

/// What the hosts of one simulation share.
struct World {
  World(std::uint64_t seed, StoreBug bug) : chance(seed), shared(now.wall, bug) {}

  engine::Now now{engine::TimePoint(std::chrono::hours(500'000)),
                  engine::SteadyPoint(std::chrono::hours(1))};
  tests::Chance chance;
  SharedRecord shared;
  Judge judge{shared, now};
  WorkerBug worker_bug = WorkerBug::none;
  std::map<engine::ReplyToken, engine::Event> requests;  // of clients, until they are answered
  std::vector<runtime::ReplyDesk::Delivery> replies;     // on their way to the clients
};

/// One daemon: the real engine, batches, lease and host watch. Its threads take their steps in
/// `tick`, where chance lets each of them fall behind.
class ClusterHost {
 public:
  ClusterHost(World& world, bool other_build);

  void tick();
  void post(engine::Event event) { events_.push_back(std::move(event)); }

  void kill();
  /// Like SIGSTOP: nothing happens, its calls count as running, and the kernel's timer goes on.
  void freeze(engine::Duration length) { frozen_until_ = world_.now.steady + length; }
  /// It cannot reach the database; its engine and calls go on.
  void cut_off(engine::Duration length) { cut_until_ = world_.now.steady + length; }
  void shut_down();

  [[nodiscard]] Epoch epoch() const { return member_.epoch; }
  [[nodiscard]] bool is_alive() const { return engine_ != nullptr; }
  [[nodiscard]] bool is_well() const;

  /// Returns null if the host is dead or frozen.
  [[nodiscard]] WorkerSessions* sessions();
  [[nodiscard]] bool has_lease() const { return lease_.allows_calls(world_.now.steady); }
  [[nodiscard]] bool is_ending() const { return is_ending_; }
  /// Says whether the host begins sessions.
  [[nodiscard]] bool is_serving() const;
  /// Says whether the outcome of this worker's call is not on disk yet.
  [[nodiscard]] bool is_open(const engine::CallId& call) const;
  void offer_pool(engine::PoolState state);
  void ask_for_job(JobId job);

 private:
  struct Call {
    engine::CallRequest request{};
    engine::SteadyPoint began{};
    engine::SteadyPoint ends_at{};
    bool is_stubborn = false;  // it does not stop when asked
    std::optional<engine::OutcomeKind> stopped_as{};
  };
  struct HeldReply {
    runtime::ReplyDesk::Delivery delivery;
    std::uint64_t revision = 0;
  };

  void work_with_database();
  void heartbeat();
  void learn(const storage::HostList& list);
  void offer_catalogue();
  void begin_call(engine::CallRequest request);
  void end_calls();
  void turn();
  void commit();
  void take_reply(runtime::ReplyDesk::Delivery delivery);
  void release_replies();
  void serve(const engine::StoreRequest& request);
  void take_news(storage::NewsWanted wanted, std::vector<engine::Event> results);
  [[nodiscard]] engine::SettingsChanged read_settings(std::uint64_t revision) const;
  [[nodiscard]] bool is_prompt() { return world_.chance.below(4) != 0; }

  World& world_;
  engine::Catalogue own_;
  SharedMemoryStore store_;
  storage::Membership member_;
  cluster::Lease lease_{lease_length};
  cluster::HostWatch watch_;
  std::map<Epoch, bool> hosts_draining_;   // as of the last heartbeat
  std::vector<engine::Catalogue> others_;  // These are the catalogues of those that do not drain.
  std::uint64_t catalogue_revisions_ = 0;  // This is the sum over all hosts.
  bool has_announced_ = true;
  WorkerSessions sessions_{world_, *this};
  std::unique_ptr<engine::Engine> engine_;

  std::vector<engine::BatchOutcome> outcomes_;
  std::vector<engine::Event> events_;
  std::deque<engine::Turn> turns_;
  std::deque<engine::StoreRequest> requests_;
  std::vector<Call> calls_;
  std::vector<HeldReply> held_replies_;  // until all hosts have confirmed the revision (N14)

  engine::SteadyPoint beat_at_{};
  engine::SteadyPoint poll_at_{};
  engine::SteadyPoint frozen_until_{};
  engine::SteadyPoint cut_until_{};
  bool is_ending_ = false;
};

}  // namespace stepd::cluster_tests
