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

  struct DeadDelivery {
    std::int64_t number = 0;  // 0: there is none
    bool keys_spent = false;
  };
  /// The dead letter of the delivery that a rerun stands for, whichever job has had it last. A
  /// later message under the same id is another delivery (M16).
  [[nodiscard]] DeadDelivery dead_delivery(const NewJob& rerun);
  /// A rerun of the job that a message made stands for that: the letter is dead no more (M16).
  void revive(const NewJob& rerun);

 private:
  void drop_bodies(TimePoint before, std::size_t limit);

  Database& database_;
  Statement dead_;
  Statement bodies_;
  Statement letters_of_;
  Statement messages_;
  Statement instances_;
  Statement dead_delivery_;
  Statement revive_;
};

}  // namespace stepd::storage::sqlite
