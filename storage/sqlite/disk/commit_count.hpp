#pragma once

#include <cstdint>
#include <filesystem>
#include <optional>

#include "model/time.hpp"
#include "storage/sqlite/database.hpp"
#include "storage/sqlite/disk/open_file.hpp"

namespace stepd::storage::sqlite {

/// Acknowledged commits that the store has lost, for example behind a damaged frame of its WAL.
struct MissingCommits {
  std::int64_t count = 0;
  std::optional<engine::TimePoint> noticed_at{};  // This is absent until a start has recorded them.
};

/// The store counts its commits, and the file `stepd.acknowledged` gets the count after each one.
/// That file is never synced, so it may be behind the store but never ahead of it (D10).
class CommitCount {
 public:
  /// If commits are missing, it records that in the store, which then counts on from the file.
  explicit CommitCount(Database& database);

  /// The number of commits that were missing when the store was opened.
  [[nodiscard]] std::int64_t missing() const { return missing_; }

  /// Call the first inside a write transaction, and the second after its commit.
  void count();
  void acknowledge();

 private:
  Statement count_;
  OpenFile file_;
  std::int64_t lineage_ = 0;
  std::int64_t commits_ = 0;
  std::int64_t missing_ = 0;
  Database& database_;
};

/// Those that are missing now, or else those that a start has found last. Any connection will do.
[[nodiscard]] MissingCommits missing_commits(Database& database);

}  // namespace stepd::storage::sqlite
