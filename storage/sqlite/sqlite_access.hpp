#pragma once

#include <filesystem>
#include <mutex>

#include "storage/access_store.hpp"
#include "storage/sqlite/database.hpp"
#include "storage/sqlite/lasting_locks.hpp"

namespace stepd::storage {

/// The file in a state folder.
[[nodiscard]] std::filesystem::path access_file(const std::filesystem::path& folder);

/// Tokens and the audit in a file of their own, so that neither waits for the jobs' writer.
class SqliteAccess final : public AccessStore {
 public:
  /// Whoever writes holds the folder. With `read` the file is there, and stays as it is.
  SqliteAccess(const std::filesystem::path& folder, sqlite::Database::Access access);
  ~SqliteAccess() override { locks_.release(); }

  [[nodiscard]] SharedAccess* shared() override { return nullptr; }
  [[nodiscard]] std::vector<TokenRow> tokens() override;
  void keep(const TokenRow& token) override;
  void append(const AuditRow& row) override;
  [[nodiscard]] std::optional<AuditRow> last() override;
  [[nodiscard]] std::vector<AuditRow> rows(std::int64_t after, std::size_t limit) override;
  [[nodiscard]] std::vector<AuditRow> deeds(const AuditFilter& filter, std::size_t limit) override;
  void remove_before(engine::TimePoint time) override;

 private:
  sqlite::LastingLocks locks_;
  std::mutex mutex_;  // guards database_
  sqlite::Database database_;
};

}  // namespace stepd::storage
