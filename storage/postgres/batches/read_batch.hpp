#pragma once

#include <cstddef>
#include <list>
#include <optional>
#include <variant>
#include <vector>

#include "storage/postgres/connection_pool.hpp"

namespace stepd::storage::postgres {

/// Runs one call of `Reader::read_each`, on the thread that made it (N20).
///
/// Each item runs until its first unanswered read, which is recorded and interrupts it. One round
/// trip then answers the recorded reads of all items. Each item runs again from its start, gets the
/// answers so far in their order, and so comes one read further. An item thus sees what it would
/// have seen alone: each of its reads has a snapshot that is newer than that of the one before.
class ReadBatch {
 public:
  /// Both arguments are borrowed.
  ReadBatch(ConnectionPool& pool, const ItemReads& reads);

  /// Returns the batch for this pool of which an item is running on this thread, or null.
  [[nodiscard]] static ReadBatch* current(const ConnectionPool* pool);

  [[nodiscard]] std::size_t run();

  /// The running item sends its statements here.
  [[nodiscard]] Connection& connection() { return recorder_; }
  /// The running item reads a job. The jobs of one round are loaded by the same statements.
  [[nodiscard]] std::optional<LoadedJob> find(JobId id);
  /// The running item's further reads go to the server at once, and do not interrupt it.
  void go_on_alone() { running_->runs_alone = true; }

 private:
  struct Read {
    std::variant<std::vector<Statement>, JobId> asked;
    std::optional<LoadedJob> job{};
    bool is_answered = false;
  };
  struct Item {
    std::size_t index = 0;
    std::vector<Read> reads{};  // Only the last one may be unanswered.
    std::size_t reads_replayed = 0;
    bool runs_alone = false;  // Its further reads go to the server at once.
  };

  /// Returns whether the item has run to its end.
  [[nodiscard]] bool run_item(Item& item);
  [[nodiscard]] const Read& answer_to(Read read);
  void read_round();
  /// Returns the size of the statements' results.
  std::size_t answer(const std::vector<Read*>& reads);
  void load_jobs(const std::vector<Read*>& reads, const std::vector<JobId>& ids);

  ConnectionPool& pool_;
  const ItemReads& reads_;
  Connection recorder_;
  std::list<Item> items_;  // These have begun, in the order of their indexes.
  Item* running_ = nullptr;
  std::size_t width_;               // So many items may be under way.
  std::size_t rows_width_;          // A round answers so many reads that are not of jobs.
  std::size_t read_bytes_max_ = 1;  // This is the largest mean size of such reads in a round.
};

}  // namespace stepd::storage::postgres
