#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "host/core/rules/job_state.hpp"
#include "model/call_request.hpp"
#include "model/verb.hpp"
#include "storage/store.hpp"
#include "tests/limits/specs.hpp"

namespace stepd::limits_tests {

/// How often each kind of event has occurred.
using Tally = std::map<std::string, std::uint64_t>;

struct TestClock {
  engine::Now now{time_zero, engine::SteadyPoint{}};
  TimePoint highest_wall = time_zero;
  Duration leapt_ahead{};
  bool was_set_back = false;

  /// What has passed if every leap ahead counts as time. Rates and pauses go by the wall clock.
  [[nodiscard]] Duration elapsed() const { return now.steady.time_since_epoch() + leapt_ahead; }
};

/// Checks a run from the outside. Every function may throw Breach.
///
/// A changed `key`, and a new or deleted definition, apply to new requests only (Q7). A job is
/// therefore held against a queue or limit only if it was accepted after the last such change.
class Judge {
 public:
  explicit Judge(const TestClock& clock) : clock_(clock) {}

  /// It is stored by the commit that `committed` is about to be told of.
  void defined(const DefinitionSpec& spec);
  /// `asked_at`: the `elapsed` of the commit's first turn.
  void committed(storage::Reader& reader, Duration asked_at);
  void call_begins(const engine::CallRequest& request);
  void call_ends(engine::CallId id);
  /// An operator or a refused record may have changed when the job starts.
  void disturbed(engine::JobId job) { disturbed_.insert(job); }
  void clock_leapt() {
    upset_at_ = clock_.now.steady;
    leapt_at_ = clock_.elapsed();
  }
  void restarted() {
    upset_at_ = restarted_at_ = clock_.now.steady;
    has_committed_ = false;
  }

  /// The host has nothing to do until time passes or a call ends. `is_idle`: nor is it short of
  /// memory or call slots.
  void at_rest(storage::Reader& reader, bool is_idle);
  /// All jobs have settled, and the host has no timer left.
  void at_end(storage::Reader& reader) const;

  struct Job {
    engine::JobState state{};
    std::uint64_t born_in = 0;  // a commit
    Duration asked_at{};        // by `elapsed`
    engine::SteadyPoint stored_at{};
    Duration stored_late_by{};                    // at most
    std::vector<storage::SemaphoreName> holds{};  // of its schedule and queue
    std::vector<engine::Permit> permits{};
    /// It replaces the start of the definition, and the three times above are then the verb's.
    std::optional<engine::NewStart> moved{};
    std::int64_t queue_ticket = 0;  // of its latest request
    std::uint64_t waited_in = 0;    // the last commit after which that request was waiting
    std::uint64_t vacant_in = 0;    // the last commit after which it lacked its overall place
    bool was_granted = false;       // by its queue
    bool was_dropped = false;
    bool is_closed = false;  // it has settled, and is not read again
  };
  [[nodiscard]] const std::map<engine::JobId, Job>& jobs() const { return jobs_; }
  [[nodiscard]] const std::map<engine::SemaphoreOwner, ScheduleSpec>& schedules() const {
    return schedules_;
  }

  Tally seen;

 private:
  using Name = storage::SemaphoreName;
  struct Definition {
    SemaphoreSpec spec{};
    std::uint64_t changed_in = 0;   // a commit
    std::uint64_t reshaped_in = 0;  // likewise: it was made or deleted, or got or lost its key
    bool was_changed = false;
    bool has_dropped = false;  // it has had an overlap policy
  };
  struct Call {
    std::string type{};
    std::string key{};
    std::vector<Name> holds{};
    std::optional<Duration> ended_at{};
    std::string tenant{};
  };
  /// What is known of one semaphore since its definition last changed.
  struct Gauge {
    std::vector<Duration> starts{};  // when each was asked for
    // Bounds of its failures in a row: the order of the calls that end in one commit is unknown.
    std::uint32_t failures_least = 0;
    std::uint32_t failures_most = 0;
    std::set<std::string> failed_tenants{};  // Those of `failures_least` are of these tenants.
    std::uint64_t opened_in = 0;             // a commit
    Duration paused_from{};                  // at the earliest
    std::optional<engine::CallId> trial{};
    engine::SteadyPoint granted_at{};  // when it was last seen with an unused grant
    engine::SteadyPoint asked_at{};    // when it was last seen with a new request
    engine::SteadyPoint held_at{};     // when it was last seen with any holder
    // This is the last commit in which a bystander waited, since the last trial began (Q17).
    std::optional<std::uint64_t> bystander_in{};

    [[nodiscard]] bool is_bystander(const std::string& tenant) const {
      return failed_tenants.size() == 1 && !failed_tenants.contains(tenant);
    }
  };
  struct Ending {
    engine::CallId call{};
    engine::OutcomeKind outcome = engine::OutcomeKind::succeeded;
  };

  // judge.cpp: jobs and calls
  struct News {
    std::vector<std::pair<engine::JobId, engine::Gate>> admissions{};
    std::vector<Ending> endings{};
  };
  void read_job(const engine::LoadedJob& loaded, News& news);
  void check_start_time(const Job& job);
  void check_admission(Job& job, engine::Gate gate);
  void check_nesting(const Job& job, const Job& holder);
  void check_order(const Job& job, const Name& name);
  void check_quiet_period(const Job& job, const Name& name);
  void check_settled(const Job& job);
  void check_start(const Name& name, std::size_t running, bool ignores_rate);
  void check_breaker(const Name& name, engine::CallId call);
  void note_endings(const Name& name, const std::vector<Ending>& endings);
  [[nodiscard]] std::vector<Name> queue_of(const Job& job) const;
  [[nodiscard]] std::vector<Name> limit_of(const Job& job, const Call& call) const;
  [[nodiscard]] const Job* holder_above(const Job& job) const;
  [[nodiscard]] engine::SemaphoreLevel level_of(const Name& name) const;
  Gauge& gauge_of(const Name& name);

  // judge_permits.cpp: permit rows and firings
  void check_counts(storage::Reader& reader);
  void check_waiters(const Name& name, const storage::PermitCounts& counts);
  void note_waiter(const Job& job, const engine::Permit& permit);
  void note_queue_request(Job& job, const engine::Permit& permit);
  void check_debounced_waiters() const;
  void check_resting_job(const Job& job) const;
  void note_firing(const Job& job);
  void check_firings(storage::Reader& reader, const ScheduleSpec& spec);

  const TestClock& clock_;
  std::uint64_t commit_ = 0;
  Duration asked_at_{};
  engine::SteadyPoint upset_at_{};  // by a restart, a leap or a changed definition
  engine::SteadyPoint restarted_at_ = engine::SteadyPoint::min();
  Duration leapt_at_{};        // by `elapsed`
  bool has_committed_ = true;  // since the last restart
  std::uint64_t limits_reshaped_in_ = 0;
  std::map<engine::SemaphoreOwner, Definition> definitions_;
  std::map<engine::SemaphoreOwner, ScheduleSpec> schedules_;
  std::set<engine::SemaphoreOwner> once_paused_;  // schedules
  std::set<std::pair<std::string, TimePoint>> fired_;
  std::map<engine::JobId, Job> jobs_;
  std::set<engine::JobId> disturbed_;
  std::map<engine::CallId, Call> calls_;
  std::map<std::tuple<engine::JobId, engine::StepIndex, engine::Phase>, std::uint32_t> attempts_;
  std::map<Name, Gauge> gauges_;
  std::set<std::pair<Name, std::uint64_t>> asked_in_;  // the commits with a request for a queue
  std::set<std::int64_t> tickets_;                     // These permits have been on record.
  std::map<Name, storage::PermitCounts> counts_;       // from the permit rows
};

/// That of the job's definition, with the start that an operator has moved it to.
[[nodiscard]] engine::Admission admission_in(const Judge::Job& job);
[[nodiscard]] std::string name_text(const storage::SemaphoreName& name);

}  // namespace stepd::limits_tests
