#pragma once

#include <optional>
#include <string>

#include "storage/sqlite/database.hpp"

/// The mark of a job file that has been moved to PostgreSQL. It changes the file's application id,
/// so released versions of stepd refuse the file too.
namespace stepd::storage::sqlite {

struct MoveMark {
  std::string id{};          // random; the database keeps it with the jobs
  std::string target{};      // identifies the server, the database and the schema
  std::string place{};       // the same for people
  bool is_finished = false;  // false: the database may or may not hold the jobs
};

[[nodiscard]] std::optional<MoveMark> move_mark(Database& database);

/// Sets or replaces the mark. It is on disk when this returns, likewise below.
void write_move_mark(Database& database, const MoveMark& mark);
void remove_move_mark(Database& database);

/// Throws if the file has a mark.
void refuse_if_moved(Database& database);

}  // namespace stepd::storage::sqlite
