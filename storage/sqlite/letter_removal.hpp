#pragma once

#include <cstddef>

#include "storage/sqlite/database.hpp"
#include "storage/store.hpp"

namespace stepd::storage::sqlite {

/// What goes of messages, letters and names of instances, within a transaction of the caller's.
class LetterRemoval {
 public:
  explicit LetterRemoval(Database& database);

  /// Up to so many that have outlived their retention; how many rows it has removed.
  std::size_t expire(const Expiry& expiry, std::size_t limit);
  /// See `ErasureRows::blank_messages`.
  [[nodiscard]] std::vector<std::int64_t> blank(const std::vector<std::int64_t>& messages);
  /// Message ids and job keys share these counts (`expired_ids.hpp`).
  void count_expiry(std::int64_t digest) { count_id_.run(digest); }
  [[nodiscard]] std::uint32_t expired_uses(std::int64_t digest);

 private:
  void drop_bodies(TimePoint before, std::size_t limit);
  /// Returns how many it has removed.
  std::size_t drop_ids(TimePoint before, std::size_t limit);

  Database& database_;
  Statement dead_;
  Statement bodies_;
  Statement letters_of_;
  Statement messages_;
  Statement count_id_;
  Statement expired_uses_;
  Statement instances_;
};

}  // namespace stepd::storage::sqlite
