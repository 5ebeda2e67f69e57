#pragma once

#include <algorithm>
#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <vector>

#include "storage/sqlite/database.hpp"
#include "storage/store.hpp"

/// Values of the engine as columns, and back.
namespace stepd::storage::sqlite {

/// Stored in every job's row: a code never changes its meaning.
[[nodiscard]] constexpr std::int64_t code_of(engine::JobWord word) {
  return static_cast<std::int64_t>(word);
}
static_assert(code_of(engine::JobWord::prepared) == 0 && code_of(engine::JobWord::queued) == 1 &&
              code_of(engine::JobWord::running) == 2 && code_of(engine::JobWord::waiting) == 3 &&
              code_of(engine::JobWord::paused) == 4 && code_of(engine::JobWord::parked) == 5 &&
              code_of(engine::JobWord::compensating) == 6 &&
              code_of(engine::JobWord::succeeded) == 7 &&
              code_of(engine::JobWord::compensated) == 8 && code_of(engine::JobWord::failed) == 9 &&
              code_of(engine::JobWord::cancelled) == 10 &&
              code_of(engine::JobWord::discarded) == 11);
inline constexpr std::size_t word_count = 12;

/// The unsettled jobs but those that wait for no time, to be followed by AND or the like.
[[nodiscard]] inline std::string open_jobs() {
  return " job INDEXED BY job_open WHERE settled_at IS NULL AND (due IS NOT NULL OR word <> 3) ";
}

[[nodiscard]] constexpr engine::JobWord word_of(std::int64_t code) {
  return static_cast<engine::JobWord>(code);
}

[[nodiscard]] inline std::int64_t column(TimePoint time) { return time.time_since_epoch().count(); }
[[nodiscard]] inline std::optional<std::int64_t> column(const std::optional<TimePoint>& time) {
  return time ? std::optional{column(*time)} : std::nullopt;
}
[[nodiscard]] inline TimePoint time_of(std::int64_t value) {
  return TimePoint{engine::Duration{value}};
}
[[nodiscard]] inline std::optional<TimePoint> time_of(std::optional<std::int64_t> value) {
  return value ? std::optional{time_of(*value)} : std::nullopt;
}

/// Added to the column settled_at of the jobs that do not expire by it (`kept_jobs.hpp`).
inline constexpr std::int64_t kept_offset = std::int64_t{1} << 62;
[[nodiscard]] constexpr bool has_kept_offset(std::optional<std::int64_t> settled_at) {
  return settled_at && *settled_at >= kept_offset / 2;
}
[[nodiscard]] inline std::optional<TimePoint> settled_time(std::optional<std::int64_t> value) {
  if (!value) return std::nullopt;
  return time_of(has_kept_offset(value) ? *value - kept_offset : *value);
}

/// These two read job ids from the first column.
[[nodiscard]] inline std::optional<JobId> first_job_in(Rows&& found) {
  return found.next() ? std::optional(JobId{found.integer(0)}) : std::nullopt;
}
[[nodiscard]] inline std::vector<JobId> jobs_in(Rows&& found) {
  std::vector<JobId> jobs;
  while (found.next()) jobs.push_back({found.integer(0)});
  return jobs;
}

/// JobFilter's `body` and `successful_undo` as SQL, of `job`. Only a child or a compensated job
/// (word 8) costs a lookup. Kind 1 is an undo.
inline constexpr const char* is_body_column = R"sql(
  CASE WHEN job.parent IS NULL THEN 0
    ELSE EXISTS (SELECT 1 FROM body_job WHERE body_job.job = job.id) END)sql";
inline constexpr const char* is_successful_undo_column = R"sql(
  CASE WHEN job.word <> 8 THEN 0
    ELSE EXISTS (SELECT 1 FROM derived_job INDEXED BY derived_job_undoes
                 WHERE derived_job.kind = 1 AND derived_job.job = job.id) END)sql";

/// JobLine's `attention` as SQL, of `job`.
inline constexpr const char* attention_column = R"sql(
  (job.attention OR EXISTS (SELECT 1 FROM body_job INDEXED BY body_job_flagged
                            WHERE body_job.outermost = job.id AND body_job.attention = 1)))sql";

/// A limit as SQL's LIMIT, where a negative number would mean none.
[[nodiscard]] constexpr std::int64_t row_limit(std::uint64_t limit) {
  constexpr std::uint64_t most = std::numeric_limits<std::int64_t>::max();
  return static_cast<std::int64_t>(std::min(limit, most));
}

/// What `queued` reads as once the journal has gone on (see JobLine); also as SQL, of `job`.
[[nodiscard]] constexpr engine::JobWord shown_word(engine::JobWord word, std::uint64_t last_row) {
  return word == engine::JobWord::queued && last_row > 1 ? engine::JobWord::running : word;
}
inline const std::string shown_word_column = R"sql(
  CASE WHEN job.word = 1 AND (EXISTS (SELECT 1 FROM journal WHERE journal.job = job.id)
    OR has_unfiled_rows(job.id)) THEN 2 ELSE job.word END)sql";

}  // namespace stepd::storage::sqlite
