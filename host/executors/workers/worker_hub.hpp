#pragma once

#include <memory>
#include <mutex>
#include <set>
#include <vector>

#include "host/core/cluster/periodic_thread.hpp"
#include "host/executors/workers/adoption_table.hpp"
#include "host/executors/workers/session_table.hpp"

namespace stepd::workers {

/// Runs calls on the workers of this host, and passes all other calls to the `local` runner. A call
/// holds no thread: the committer sends it, and the thread of its connection reports it. The hub's
/// own threads start with the first connection. Any thread may call it.
class WorkerHub final : public runtime::AttemptRunner {
 public:
  WorkerHub(runtime::AttemptRunner& local, Surroundings surroundings, Settings settings);

  /// See Workers. The receiver must not outlive the hub.
  [[nodiscard]] std::unique_ptr<Receiver> connect(Grant grant, std::shared_ptr<Link> link);
  [[nodiscard]] std::vector<WorkerLine> list() const;
  [[nodiscard]] SilentCalls silent_calls();
  [[nodiscard]] std::string worker_of(const engine::CallId& call) const;
  /// Only the workers of these names are drained from now on (U22).
  void set_drained(std::set<std::string> names);
  /// The host is about to stop, so the workers leave or keep their calls (U7, U12).
  void begin_stop();
  /// Another host asks for these jobs, because a worker has named their calls there (U17).
  void release_jobs(engine::JobsWanted wanted);
  /// See Workers, but this and `silent_calls` cover only this host.
  void bury(std::vector<engine::CallId> calls);
  void restart_plugin(const std::string& id);
  /// A worker has begun a new session on another host (U24).
  void note_left(engine::SessionLeft left);
  /// The engine has ended with every result on disk.
  void acknowledge_all();
  /// Tells the workers that the host has stopped, and closes their connections.
  void end_sessions();

  void start(std::vector<engine::BoxedCall> requests) override;
  void stop(const engine::CallId& call, engine::StopCause cause) override;
  /// Waits only for local calls. The next host waits for those on workers (U6).
  void shut_down() override { local_.shut_down(); }

 private:
  class Reception;

  /// Runs `work` under the lock, and then does what it has left pending.
  template <class Work>
  void change(const Work& work);
  void prepare_and_send(engine::BoxedCall request);
  void fill_in_and_send(PreparedCall call);
  /// Returns what ends a call's preparation. With an outcome, the call is not sent.
  [[nodiscard]] TaskThreads::Completion sending(PreparedCall call,
                                                std::optional<engine::Outcome> outcome);
  void complete(std::span<const TaskThreads::Completion> completions);
  void saved(const engine::CallId& call, engine::BlobStatus status);
  // Each of these returns the time until its next round.
  engine::Duration keep_time();
  engine::Duration check_tokens();
  void share_lines();
  void check_results();

  runtime::AttemptRunner& local_;
  const Surroundings at_;
  const Settings settings_;

  // It guards all but the threads. Reports and frames are queued under it, to keep their order.
  mutable std::mutex mutex_;
  engine::Now now_;
  Pending pending_;
  CallTable calls_;
  SessionTable sessions_;
  AdoptionTable adoptions_;
  std::set<engine::CallId> preparing_;
  bool is_checking_results_ = false;
  engine::SteadyPoint ticked_at_{};
  engine::SteadyPoint lenient_until_{};
  engine::SteadyPoint shared_at_{};

  TaskThreads tasks_;
  cluster::PeriodicThread timekeeper_;
  cluster::PeriodicThread token_checker_;
};

}  // namespace stepd::workers
