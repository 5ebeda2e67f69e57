#pragma once

#include <condition_variable>
#include <memory>
#include <mutex>
#include <vector>

#include "storage/postgres/connection.hpp"

namespace stepd::storage::postgres {

/// Up to `size_max` connections, made as they are needed. Any thread.
class ConnectionPool {
 public:
  ConnectionPool(ConnectionOptions options, std::size_t size_max)
      : options_(std::move(options)), unmade_(size_max) {}

  struct Return {
    ConnectionPool* pool = nullptr;
    void operator()(Connection* connection) const noexcept;
  };
  /// Goes back to the pool, which outlives it, with no transaction open.
  using Borrowed = std::unique_ptr<Connection, Return>;

  /// Waits while all are in use; throws `away` after `silence_max`. Do not borrow two at a time.
  [[nodiscard]] Borrowed borrow();

 private:
  const ConnectionOptions options_;
  std::mutex mutex_;  // guards the rest
  std::condition_variable returned_;
  std::size_t unmade_;
  std::vector<std::unique_ptr<Connection>> idle_;
};

}  // namespace stepd::storage::postgres
