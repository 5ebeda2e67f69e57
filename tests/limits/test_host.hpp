#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "host/core/engine/engine.hpp"
#include "host/core/runtime/batch.hpp"
#include "tests/limits/judge.hpp"
#include "tests/storage/backends.hpp"

namespace stepd::limits_tests {

/// Commits are counted from 1.
struct CrashPoint {
  std::uint64_t commit = 0;
  bool after = false;
};

struct HostOptions {
  std::size_t window = 64;
  std::size_t calls_max = 16;
  bool on_sqlite = false;
  CrashPoint crash{};
};

struct CommitFaults {
  bool disk_is_full = false;               // the first try fails, and its submits are given up
  std::optional<engine::JobId> refused{};  // the store refuses this job's record
  bool dies_after = false;
};

/// One host in one thread: the real engine, batches, firing function and store. Nothing happens
/// unless it is asked for, and a Judge sees all of it. Requests without an answer are repeated
/// after a restart.
class TestHost {
 public:
  explicit TestHost(const HostOptions& options);

  /// Only one definition may be on its way at a time.
  void define(const DefinitionSpec& spec);
  [[nodiscard]] bool is_defining() const { return edit_.has_value(); }
  void submit(const JobSpec& spec);
  void ask(engine::JobId job, engine::Verb verb);
  /// True: a schedule wants to fire.
  bool poll_schedules();

  struct Call {
    engine::CallRequest request{};
    bool is_stopped = false;
  };
  [[nodiscard]] const std::vector<Call>& calls() const { return calls_; }
  /// Takes an index into `calls`. A step of the type `spawn` that succeeds starts its children.
  void end_call(std::size_t index, engine::OutcomeKind outcome);
  /// Of every call so far, `JOB@MILLISECONDS`, with `~` before a compensation.
  [[nodiscard]] const std::string& timeline() const { return timeline_; }

  void turn();
  [[nodiscard]] std::size_t open_turns() const { return turns_.size(); }
  /// Commits the oldest open turns together.
  void commit(std::size_t turns, const CommitFaults& faults = {});
  /// Works until it has to wait for time or for a call.
  void settle();
  void crash(Duration downtime, Duration leap = {});

  void pass(Duration time);
  void leap(Duration by);
  /// How long it would sleep; absent: for ever.
  [[nodiscard]] std::optional<Duration> sleeps_for();
  /// Once all jobs have settled: lets the remaining timers run out, and checks what is left.
  void finish();

  [[nodiscard]] const engine::Now& now() const { return clock_.now; }
  [[nodiscard]] std::uint64_t commits() const { return commits_; }
  [[nodiscard]] Judge& judge() { return judge_; }

 private:
  struct Edit {
    DefinitionSpec spec{};
    std::uint64_t revision = 0;
  };

  [[nodiscard]] storage::Store& store();
  [[nodiscard]] storage::Reader& reader();
  void start();
  void post_edit();
  void remember_children(const JobSpec& spec);
  void add_children(const engine::CallRequest& request, engine::Outcome& outcome);
  void write(runtime::Batch& batch, const CommitFaults& faults);
  void carry_out(runtime::Consequences consequences);
  void serve(const engine::StoreRequest& request);

  HostOptions options_;
  TestClock clock_;
  Judge judge_{clock_};
  storage::testing::InMemory memory_;
  std::optional<storage::testing::InSqlite> sqlite_;
  engine::Epoch epoch_;
  std::unique_ptr<engine::Engine> engine_;
  std::vector<engine::Event> events_;
  std::deque<std::pair<Duration, engine::Turn>> turns_;  // with their TestClock::elapsed
  std::optional<Edit> edit_;
  std::map<engine::ReplyToken, engine::Event> unanswered_;
  std::map<std::string, std::vector<JobSpec>> children_;  // by the parent's name
  std::vector<Call> calls_;
  std::string timeline_;
  engine::ReplyToken token_ = 0;
  std::uint64_t commits_ = 0;
  bool doubts_schedules_ = false;  // the clock may have been set back
};

}  // namespace stepd::limits_tests
