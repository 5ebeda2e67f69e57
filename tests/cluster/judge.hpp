#pragma once

#include <map>
#include <set>
#include <span>
#include <stdexcept>
#include <string>
#include <tuple>
#include <utility>

#include "host/core/engine/engine.hpp"
#include "tests/cluster/shared_record.hpp"

namespace stepd::cluster_tests {

/// A rule is broken. The message begins with its number.
struct Breach : std::runtime_error {
  using std::runtime_error::runtime_error;
};

/// Sees every call of every host, keeps their effects, and throws a Breach.
class Judge {
 public:
  Judge(SharedRecord& shared, const engine::Now& now) : shared_(shared), now_(now) {}

  /// `own`: the step types of the host.
  void call_begins(Epoch host, const engine::Catalogue& own, const engine::CallRequest& call);
  void call_ends(const engine::CallRequest& call, bool succeeded);
  void call_is_adopted(const engine::CallId& call);
  /// The call's worker is out of reach for so long that its step may be called again.
  void allow_repeat(const engine::CallRequest& call);
  void drain_ends(Epoch host) { draining_since_.erase(host); }
  /// Looks for work that is overdue. `well`: the hosts that run and can reach the database.
  void look(std::span<const Epoch> well);
  /// Every job has ended as it should, with the effects that belong to that end.
  void check_jobs() const;

  [[nodiscard]] std::size_t calls_running() const { return running_.size(); }

  // What clients have been promised
  bool limit_is_confirmed = false;
  bool hosts_stay = false;  // none ends or drains, so every build stays available
  std::set<JobId> paused;
  std::map<JobId, bool> cancels;  // true: it was accepted

  std::map<Epoch, std::size_t> calls_by_host;
  std::map<std::string, std::size_t> seen;  // counts situations, to show that stories reach them

 private:
  struct Running {
    Epoch host{};
    bool is_limited = false;
  };
  struct LastCall {
    Epoch host{};
    Epoch token{};
  };

  void check_token(Epoch host, const engine::CallRequest& call);
  void check_build(const engine::Catalogue& own, const engine::CallRequest& call);
  void check_worker_call(const engine::CallRequest& call);
  void look_at_host(const storage::HostLine& host);
  /// The complaint holds now. It is thrown once it has held at every look for so long.
  void note_delay(const std::string& complaint, engine::Duration patience);
  [[nodiscard]] bool has_call_of(JobId job) const;

  SharedRecord& shared_;
  const engine::Now& now_;
  std::map<std::pair<JobId, engine::StepIndex>, Running> running_;
  std::map<JobId, LastCall> last_calls_;
  // These have been called on a worker. The value says whether one more call is allowed.
  std::map<std::tuple<JobId, engine::StepIndex, engine::Phase>, bool> worker_calls_;
  std::set<JobId> jobs_on_workers_;
  std::set<engine::CallId> adopted_;
  std::map<std::pair<JobId, engine::StepIndex>, engine::ModuleHash> executed_by_;
  std::map<JobId, std::set<std::string>> effects_;  // by their idempotency keys
  std::map<Epoch, engine::SteadyPoint> draining_since_;
  std::map<std::string, engine::SteadyPoint> delays_;
  std::map<std::string, engine::SteadyPoint> delays_before_;
};

}  // namespace stepd::cluster_tests
