#pragma once

#include "storage/job_log_rules.hpp"
#include "storage/sqlite/database.hpp"

namespace stepd::storage::sqlite {

/// Writes the logs of jobs within a transaction of the caller's.
class LogRows final : public JobLogRows {
 public:
  explicit LogRows(Database& database);

  void remove_all(JobId job);

 private:
  std::optional<LoggingJob> find(JobId job) override;
  void mark(JobId job) override { mark_.run(job.value); }
  void insert(const LogChunk& chunk, std::uint64_t written,
              std::span<const StepOfJob> ancestors) override;
  std::vector<ChunkOutline> outlines(JobId job) override;
  void remove(JobId job, std::int64_t number) override;
  void set_dropped(JobId job, const ChunkOutline& chunk) override;

  Database& database_;
  Statement find_;
  Statement mark_;
  Statement insert_;
  Statement insert_link_;
  Statement outlines_;
  Statement delete_;
  Statement delete_links_;
  Statement set_dropped_;
  Statement delete_all_;
  Statement delete_all_links_;
};

/// See `JobLogReader::log_chunks`.
[[nodiscard]] std::vector<ListedChunk> read_log_chunks(Database& database, const LogRange& range,
                                                       std::size_t limit);

}  // namespace stepd::storage::sqlite
