#pragma once

#include <condition_variable>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "host/core/cluster/lease.hpp"
#include "host/core/runtime/attempt_runner.hpp"

namespace stepd::cluster {

/// Lets calls run only within the host's lease (N4). It wraps the call runner and the runner's
/// sink. Outside the lease it holds starts back and stops running calls, which end as `lost` (N6).
/// It also repeats a call's questions while the database is away. The process is not killed for
/// the calls of workers, which have a lease of their own (U6). For a call with an extension, the
/// lease ends so much later. Any thread.
class LeaseGuard final : public runtime::AttemptRunner, public runtime::AttemptSink {
 public:
  struct Surroundings {
    runtime::AttemptSink& sink;                // borrowed
    std::function<engine::SteadyPoint()> now;  // see Lease
    // Sets when the process is killed, by that clock; absent: never.
    std::function<void(std::optional<engine::SteadyPoint>)> kill_at;
    std::function<bool()> is_store_away;
  };
  LeaseGuard(Surroundings surroundings, engine::Duration lease);

  /// Before the first start. `runner` is borrowed and reports to this guard.
  void wrap(runtime::AttemptRunner& runner) { runner_ = &runner; }

  [[nodiscard]] engine::SteadyPoint now() const { return at_.now(); }
  /// See Lease. It starts the calls that were held back.
  void renew(engine::SteadyPoint sent_at);
  /// The epoch has ended: no call may run any more.
  void revoke();

  struct Standing {
    bool allows_calls = false;
    std::size_t running = 0;  // Outside the lease, these are only the calls that must end.
  };
  /// To be called several times a second: stops the calls once the lease requires it.
  Standing enforce();
  [[nodiscard]] std::size_t running() const;
  [[nodiscard]] bool has_lease() const;

  void start(std::vector<engine::BoxedCall> requests) override;
  void stop(const engine::CallId& call, engine::StopCause cause) override;
  void shut_down() override { runner_->shut_down(); }

  void ended(std::vector<engine::CallReported> reports) override;
  void overran(engine::CallOverran overran) override;
  [[nodiscard]] plugin::HostAnswer answer(const engine::CallRequest& call,
                                          plugin::CallQuestion question) override;
  void add_outbox_jobs(const engine::CallRequest& call, engine::Outcome& outcome) override;
  void progressed(const engine::CallRequest& call, std::uint32_t permille,
                  std::string note) override;

 private:
  enum class Stopped : std::uint8_t { no, by_engine, by_lease };
  struct Running {
    explicit Running(const engine::CallRequest& call);

    bool on_worker = false;
    bool has_own_lease = false;    // It outlasts an outage of the database (U15).
    engine::Duration extension{};  // See `CallRequest::lease_extension`.
    Stopped stopped = Stopped::no;
  };

  // These five need `mutex_`.
  [[nodiscard]] bool allows_calls() const { return !is_revoked_ && lease_.allows_calls(now()); }
  [[nodiscard]] std::vector<engine::BoxedCall> admit_held();
  [[nodiscard]] bool must_end(const Running& call) const;
  [[nodiscard]] engine::SteadyPoint kill_time() const;
  void update_timer();

  void note_stop(const engine::CallId& call);
  /// False: the call is to stop, so its question is not repeated.
  [[nodiscard]] bool pause(const engine::CallId& call);

  const Surroundings at_;
  runtime::AttemptRunner* runner_ = nullptr;

  // Taken first, and held while the runner is called, so that no stop overtakes its start.
  std::mutex runner_mutex_;
  mutable std::mutex mutex_;  // guards what follows
  std::condition_variable stopped_;
  Lease lease_;
  bool is_revoked_ = false;
  std::optional<engine::SteadyPoint>
      armed_for_;  // It is always set while a call runs in this host.
  std::vector<engine::BoxedCall> held_;
  std::map<engine::CallId, Running> running_;
  std::size_t running_here_ = 0;  // These of `running_` are not on workers.
};

}  // namespace stepd::cluster
