#pragma once

#include "storage/postgres/connection.hpp"
#include "storage/postgres/sharing/access.hpp"
#include "storage/postgres/totals.hpp"

namespace stepd::storage::postgres {

/// A transaction that has the locks of its access (N2), as `CommitLog::write` hands it to its work.
///
/// `BEGIN` and `begin_write` are only queued when the work starts, so that its first reads share
/// their round trip. What the work leaves queued goes out with the log row and `COMMIT`. See
/// `begin_transaction` for the planner's settings.
class WriteTransaction {
 public:
  virtual ~WriteTransaction() = default;

  [[nodiscard]] virtual Connection& connection() = 0;
  [[nodiscard]] virtual Epoch epoch() const = 0;
  [[nodiscard]] virtual Access access() const { return Access::store; }
  /// Throws AccessTooNarrow unless the transaction has this access.
  void require(Access needed) const {
    if (!includes(access(), needed)) throw AccessTooNarrow();
  }
  /// Widens `Access::jobs` to `Access::permits`. What is queued from here on runs under that lock.
  virtual void take_permit_lock() {}
  /// As of the last commit; what the work makes of them is stored. It waits for the lock if that
  /// has not been answered yet, so queue the first reads before.
  [[nodiscard]] virtual Totals& totals() = 0;
  [[nodiscard]] virtual LogNews& news() = 0;
  /// The work has changed nothing: the transaction is rolled back, and leaves no log row.
  virtual void discard() = 0;
};

}  // namespace stepd::storage::postgres
