#include "tools/bench/floor.hpp"

#include <sys/resource.h>

#include <algorithm>
#include <string>
#include <vector>

#include "tools/bench/bare_sqlite.hpp"

namespace stepd::bench {
namespace {

using Clock = std::chrono::steady_clock;

constexpr std::size_t jobs_together = 46;  // in one transaction; near the best batch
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

/// The floor's own file: one row a job, one a recorded step.
class BareFile {
 public:
  /// `rows`: how many are recorded of a job.
  BareFile(const std::filesystem::path& path, int rows) : path_(path), rows_(rows), file_(path) {
    file_.run(
        "CREATE TABLE job (id INTEGER PRIMARY KEY, state INTEGER, created INTEGER,"
        " due INTEGER, body TEXT)");
    file_.run(
        "CREATE TABLE step (job INTEGER, row INTEGER, at INTEGER, body TEXT,"
        " PRIMARY KEY (job, row)) WITHOUT ROWID");
    file_.run("CREATE INDEX job_due ON job (due) WHERE due IS NOT NULL");
    accept_ = file_.prepare("INSERT INTO job VALUES (?1, 0, ?2, ?2, ?3)");
    record_ = file_.prepare("INSERT INTO step VALUES (?1, ?2, ?3, ?4)");
    end_ = file_.prepare("UPDATE job SET state = 1, due = NULL WHERE id = ?1");
    begin_ = file_.prepare("BEGIN");
    commit_ = file_.prepare("COMMIT");
  }

  void begin() { file_.step(begin_); }
  void commit() { file_.step(commit_); }

  /// One phase of one job: 0 accepts it, each later one records a row, the last also ends it.
  void record(std::int64_t job, int phase) {
    if (phase == 0) return file_.step(accept_, job, job, job_payload);
    file_.step(record_, job, std::int64_t{phase}, job, step_payload);
    if (phase == rows_) file_.step(end_, job);
  }

  [[nodiscard]] double bytes() {
    file_.run("PRAGMA wal_checkpoint(TRUNCATE)");
    return static_cast<double>(std::filesystem::file_size(path_));
  }

 private:
  std::filesystem::path path_;
  int rows_ = 0;
  BareSqlite file_;
  sqlite3_stmt* accept_ = nullptr;
  sqlite3_stmt* record_ = nullptr;
  sqlite3_stmt* end_ = nullptr;
  sqlite3_stmt* begin_ = nullptr;
  sqlite3_stmt* commit_ = nullptr;
};

}  // namespace

Floor measure_floor(const std::filesystem::path& folder, const FloorWork& work) {
  BareFile file(folder / "floor.sqlite", work.rows);
  const std::size_t groups = (work.jobs + jobs_together - 1) / jobs_together;
  const double cpu_before = cpu_seconds();
  const auto begin = Clock::now();
  // Each transaction holds every phase of as many jobs: accepting some, recording others.
  for (std::size_t turn = 0; turn < groups + static_cast<std::size_t>(work.rows); ++turn) {
    file.begin();
    for (int phase = work.rows; phase >= 0; --phase) {
      const auto group = static_cast<std::int64_t>(turn) - phase;
      if (group < 0 || group >= static_cast<std::int64_t>(groups)) continue;
      for (std::size_t job = 0; job < jobs_together; ++job) {
        file.record(
            group * static_cast<std::int64_t>(jobs_together) + static_cast<std::int64_t>(job) + 1,
            phase);
      }
    }
    file.commit();
  }
  const double seconds = std::chrono::duration<double>(Clock::now() - begin).count();
  const auto done = static_cast<double>(groups * jobs_together);
  return {done / seconds, (cpu_seconds() - cpu_before) / done * 1e6, file.bytes() / done};
}

double measure_accepting(const std::filesystem::path& folder, const Senders& senders) {
  BareFile file(folder / "accepted.sqlite", 1);
  const auto begin = Clock::now();
  std::size_t job = 0;
  while (job < senders.jobs) {
    file.begin();
    for (std::size_t each = 0; each < senders.connections; ++each) {
      file.record(static_cast<std::int64_t>(++job), 0);
    }
    file.commit();
  }
  return static_cast<double>(job) / std::chrono::duration<double>(Clock::now() - begin).count();
}

std::chrono::microseconds measure_four_commits(const std::filesystem::path& folder,
                                               std::size_t jobs) {
  constexpr int steps = 3;
  BareFile file(folder / "alone.sqlite", steps);
  std::vector<std::chrono::microseconds> times;
  for (std::size_t job = 1; job <= jobs; ++job) {
    const auto begin = Clock::now();
    for (int phase = 0; phase <= steps; ++phase) {
      file.begin();
      file.record(static_cast<std::int64_t>(job), phase);
      file.commit();
    }
    times.push_back(std::chrono::duration_cast<std::chrono::microseconds>(Clock::now() - begin));
  }
  std::ranges::nth_element(times, times.begin() + static_cast<std::ptrdiff_t>(times.size() / 2));
  return times[times.size() / 2];
}

}  // namespace stepd::bench
