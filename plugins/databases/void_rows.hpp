#pragma once

#include <condition_variable>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "plugins/databases/pool.hpp"

namespace databases {

/// Without its key the table would take `void` beside `done`. For the transaction that has written
/// a row; throws SqlError.
void require_key(Session& session);

/// Rows that say "not committed". Those that are to be written at the same time share a
/// transaction, for it is the disk that takes the time.
class VoidRows {
 public:
  /// Runs the text that inserts one. False: it is not there because of another row, perhaps its
  /// own: ask for it alone. Throws SqlError where the database does not answer.
  [[nodiscard]] bool write(Pool& pool, const Address& address, const std::string& insert);

 private:
  struct Group {
    std::vector<std::string> inserts{};
    bool is_over = false;
    bool is_written = false;
    std::optional<SqlError> trouble{};
  };

  static void write_all(Pool& pool, const Address& address, Group& group);

  std::mutex mutex_;
  std::condition_variable is_over_;
  std::map<Address, std::shared_ptr<Group>> next_;  // that others may still join
  std::set<Address> writing_;
};

}  // namespace databases
