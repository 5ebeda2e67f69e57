#include "tools/bench/floor.hpp"

#include <sys/resource.h>

#include <algorithm>
#include <string>
#include <vector>

#include "host/core/runtime/committer.hpp"
#include "tools/bench/bare_sqlite.hpp"
#include "tools/bench/trial.hpp"

namespace stepd::bench {
namespace {

const std::string job_payload(300, 'j');
const std::string step_payload(100, 's');

double cpu_seconds() {
  rusage used{};
  getrusage(RUSAGE_SELF, &used);
  const auto seconds = [](const timeval& time) {
    return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_usec) / 1e6;
  };
  return seconds(used.ru_utime) + seconds(used.ru_stime);
}

/// The floor's own tables: one row a job, one a recorded step.
class BareFile {
 public:
  BareFile(const std::filesystem::path& folder, const FloorWork& work)
      : work_(work), file_(folder) {
    file_.run(
        "CREATE TABLE bare_job (id INTEGER PRIMARY KEY, state INTEGER, created INTEGER,"
        " due INTEGER, body TEXT)");
    file_.run(
        "CREATE TABLE bare_step (job INTEGER, row INTEGER, at INTEGER, body TEXT,"
        " PRIMARY KEY (job, row)) WITHOUT ROWID");
    file_.run("CREATE INDEX bare_job_due ON bare_job (due) WHERE due IS NOT NULL");
    accept_ = file_.prepare("INSERT INTO bare_job VALUES (?1, 0, ?1, ?1, ?2)");
    read_ = file_.prepare("SELECT id, body FROM bare_job WHERE due BETWEEN ?1 AND ?2");
    record_ = file_.prepare("INSERT INTO bare_step VALUES (?1, ?2, ?1, ?3)");
    end_ = file_.prepare(work.sets_timer
                             ? "UPDATE bare_job SET state = 2, due = due + (1 << 40) WHERE id = ?1"
                             : "UPDATE bare_job SET state = 1, due = NULL WHERE id = ?1");
    begin();
    record(1, static_cast<std::int64_t>(work.queued), 0);
    commit();
    file_.checkpoint();
  }

  void begin() { file_.begin(); }
  void commit() { file_.commit(); }

  /// Records one phase of the jobs `first` to `last`: 0 accepts them, each later phase records a
  /// row, and the last one also ends them. Queued jobs are read before their first row.
  void record(std::int64_t first, std::int64_t last, std::int64_t phase) {
    if (phase == 1 && work_.queued != 0) file_.step(read_, first, last);
    for (std::int64_t job = first; job <= last; ++job) {
      if (phase == 0) {
        file_.step(accept_, job, job_payload);
      } else {
        file_.step(record_, job, phase, step_payload);
      }
      if (phase == work_.rows) file_.step(end_, job);
    }
  }

  [[nodiscard]] double bytes() { return static_cast<double>(file_.checkpoint()); }

 private:
  FloorWork work_;
  BareSqlite file_;
  sqlite3_stmt* accept_ = nullptr;
  sqlite3_stmt* read_ = nullptr;
  sqlite3_stmt* record_ = nullptr;
  sqlite3_stmt* end_ = nullptr;
};

}  // namespace

Floor measure_floor(const std::filesystem::path& folder, const FloorWork& work) {
  BareFile file(folder, work);
  const int first_phase = work.queued == 0 ? 0 : 1;
  const auto phases = static_cast<std::size_t>(work.rows + 1 - first_phase);
  const auto together = static_cast<std::int64_t>(
      std::min(runtime::CommitterSettings{}.items_max / phases, work.accepted_together_max));
  const auto jobs = static_cast<std::int64_t>(work.jobs);
  const double cpu_before = cpu_seconds();
  const auto begin = Clock::now();
  // Each transaction holds every phase, each for another group of jobs.
  for (std::int64_t newest = 1; newest - (work.rows - first_phase) * together <= jobs;
       newest += together) {
    file.begin();
    for (int phase = work.rows; phase >= first_phase; --phase) {
      const std::int64_t first = newest - (phase - first_phase) * together;
      if (first >= 1) file.record(first, std::min(first + together - 1, jobs), phase);
    }
    file.commit();
  }
  const double seconds = seconds_since(begin);
  const auto done = static_cast<double>(jobs);
  return {done / seconds, (cpu_seconds() - cpu_before) / done * 1e6,
          file.bytes() / static_cast<double>(std::max(work.jobs, work.queued))};
}

double measure_accepting(const std::filesystem::path& folder, const Senders& senders) {
  BareFile file(folder, {});
  const auto together = static_cast<std::int64_t>(senders.connections);
  const auto begin = Clock::now();
  std::int64_t accepted = 0;
  for (; accepted < static_cast<std::int64_t>(senders.jobs); accepted += together) {
    file.begin();
    file.record(accepted + 1, accepted + together, 0);
    file.commit();
  }
  return static_cast<double>(accepted) / seconds_since(begin);
}

std::chrono::microseconds measure_four_commits(const std::filesystem::path& folder,
                                               std::size_t jobs) {
  constexpr int steps = 3;
  BareFile file(folder, {.rows = steps});
  std::vector<std::chrono::microseconds> times;
  for (std::int64_t job = 1; job <= static_cast<std::int64_t>(jobs); ++job) {
    const auto begin = Clock::now();
    for (int phase = 0; phase <= steps; ++phase) {
      file.begin();
      file.record(job, job, phase);
      file.commit();
    }
    times.push_back(std::chrono::duration_cast<std::chrono::microseconds>(Clock::now() - begin));
  }
  std::ranges::nth_element(times, times.begin() + static_cast<std::ptrdiff_t>(times.size() / 2));
  return times[times.size() / 2];
}

}  // namespace stepd::bench
