#pragma once

#include <sqlite3.h>

#include <cstdint>
#include <filesystem>
#include <stdexcept>
#include <string>
#include <vector>

#include "storage/sqlite/job_file.hpp"

namespace stepd::bench {

/// The file and statements of a floor. The daemon's own code opens and checkpoints the file, so a
/// floor has the daemon's settings, its preallocated WAL and its (empty) tables.
class BareSqlite {
 public:
  /// Creates the file in `folder`, and deletes what was there.
  explicit BareSqlite(const std::filesystem::path& folder)
      : file_(emptied(folder) / "floor.sqlite", {}) {}
  ~BareSqlite() {
    for (sqlite3_stmt* statement : statements_) sqlite3_finalize(statement);
  }
  BareSqlite(const BareSqlite&) = delete;
  BareSqlite& operator=(const BareSqlite&) = delete;

  void run(const std::string& sql) { file_.database().run(sql); }
  void begin() { step(begin_); }
  void commit() {
    step(commit_);
    file_.checkpoint_when_large();
  }
  /// Moves the WAL into the file, and returns the file's size in bytes.
  std::uintmax_t checkpoint() {
    file_.database().checkpoint();
    return std::filesystem::file_size(file_.database().file());
  }
  /// Freed at the end.
  sqlite3_stmt* prepare(const char* sql) {
    sqlite3_stmt* statement = nullptr;
    if (sqlite3_prepare_v3(file_.database().handle(), sql, -1, SQLITE_PREPARE_PERSISTENT,
                           &statement, nullptr) != SQLITE_OK) {
      fail();
    }
    return statements_.emplace_back(statement);
  }
  void step(sqlite3_stmt* statement) {
    int code = SQLITE_ROW;
    while (code == SQLITE_ROW) code = sqlite3_step(statement);
    if (code != SQLITE_DONE) fail();
    sqlite3_reset(statement);
  }
  /// Runs it with these values for its parameters, in order.
  template <class... Values>
  void step(sqlite3_stmt* statement, const Values&... values) {
    int place = 0;
    (bind(statement, ++place, values), ...);
    step(statement);
  }

 private:
  static std::filesystem::path emptied(const std::filesystem::path& folder) {
    std::filesystem::remove_all(folder);
    std::filesystem::create_directories(folder);
    return folder;
  }
  static void bind(sqlite3_stmt* statement, int place, std::int64_t value) {
    sqlite3_bind_int64(statement, place, value);
  }
  static void bind(sqlite3_stmt* statement, int place, const std::string& value) {
    sqlite3_bind_text(statement, place, value.data(), static_cast<int>(value.size()),
                      SQLITE_STATIC);
  }
  [[noreturn]] void fail() {
    throw std::runtime_error(std::string("floor: ") + sqlite3_errmsg(file_.database().handle()));
  }

  storage::sqlite::JobFile file_;
  std::vector<sqlite3_stmt*> statements_;
  sqlite3_stmt* begin_ = prepare("BEGIN");
  sqlite3_stmt* commit_ = prepare("COMMIT");
};

}  // namespace stepd::bench
