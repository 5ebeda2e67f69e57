#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "storage/sqlite/database.hpp"
#include "storage/sqlite/exchange_lines.hpp"
#include "storage/sqlite/letter_lines.hpp"
#include "storage/sqlite/permit_rows.hpp"
#include "storage/sqlite/unfiled_rows.hpp"
#include "storage/store.hpp"

namespace stepd::storage::sqlite {

/// Reads whole jobs on one connection; the caller's transaction makes it one moment's view.
class JobRows {
 public:
  JobRows(Database& database, JournalEnds& ends);

  [[nodiscard]] std::optional<LoadedJob> load(JobId id);
  /// Those of the unsettled jobs that exist, in the same order, until they have `claim_bytes_max`.
  [[nodiscard]] Claim load_all(std::span<const JobId> ids);
  [[nodiscard]] std::vector<engine::StoredRow> journal(JobId id, std::uint64_t after,
                                                       std::size_t limit);

  [[nodiscard]] EventLines& events() { return events_; }
  [[nodiscard]] ChildLines& children() { return children_; }
  [[nodiscard]] LetterLines& letters() { return letters_; }
  [[nodiscard]] SqlitePermits& permits() { return permits_; }

 private:
  /// As it stands in its own row, and who started it.
  struct Found {
    LoadedJob job;
    std::string last_rows;
    std::optional<JobId> parent;
    engine::StepIndex parent_step = 0;
    bool is_kept = false;  // see kept_jobs.hpp
  };
  [[nodiscard]] std::optional<LoadedJob> load_without_permits(JobId id);
  [[nodiscard]] static Found job_in(const Rows& found);
  [[nodiscard]] LoadedJob complete(Found found);
  void append_later(JobId id, std::uint64_t after, std::size_t limit,
                    std::vector<engine::StoredRow>& rows);
  void append_end(JobId id, bool settled, std::string_view last_rows, std::uint64_t after,
                  std::vector<engine::StoredRow>& rows);

  /// Siblings are claimed together. It is valid within one load.
  struct LastBrood {
    std::pair<JobId, engine::StepIndex> step;
    ChildLines::FromAbove from_above;
    text::JsonText shared_values;
  };
  std::optional<LastBrood> last_brood_;
  JournalEnds& ends_;

  Statement job_;
  Statement own_rows_;
  Statement later_rows_;
  Statement also_needed_;
  Statement imported_at_;
  EventLines events_;
  ChildLines children_;
  LetterLines letters_;
  SqlitePermits permits_;
};

}  // namespace stepd::storage::sqlite
