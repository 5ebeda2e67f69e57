#pragma once

#include <cstdint>
#include <vector>

#include "storage/postgres/log_row.hpp"

namespace stepd::storage::postgres {

/// The end of the commit log as one reader knows it: the last exclusive row, which is the anchor,
/// and the shared rows after it.
///
/// A shared row's number is above all that its writer has read, and leaves the host's number as its
/// remainder by 64, so concurrent writers never collide. Each host's rows become visible in their
/// order, but those of different hosts in any, so the reader keeps a cursor for each host. An
/// exclusive write sees all earlier rows, and its own row sums them up.
class LogTail {
 public:
  /// Takes the rows of one read in the order of their numbers.
  void take(const LogRow& row);

  [[nodiscard]] const LogPlace& anchor() const { return anchor_; }
  [[nodiscard]] std::int64_t anchor_ordinal() const { return anchor_ordinal_; }
  [[nodiscard]] const Totals& totals() const { return totals_; }
  /// Lists by host number the last shared row after the anchor, or 0.
  [[nodiscard]] const std::vector<std::int64_t>& cursors() const { return cursors_; }
  [[nodiscard]] std::int64_t shared_rows() const { return shared_rows_; }

  /// These return the row that follows, without its writer, server and news.
  [[nodiscard]] LogRow next_exclusive_row() const;
  [[nodiscard]] LogRow next_shared_row(std::uint32_t host) const;
  /// Replaces the job counts of a shared row, which is about to be written, by their changes.
  void keep_only_changes(LogRow& row) const;
  /// Undoes that, and puts the row behind those that have been taken since.
  void move_behind(LogRow& row) const;

 private:
  LogPlace anchor_;
  std::int64_t anchor_ordinal_ = 0;
  Totals totals_;
  std::vector<std::int64_t> cursors_;
  std::int64_t shared_rows_ = 0;
  std::int64_t highest_number_ = 0;
};

}  // namespace stepd::storage::postgres
