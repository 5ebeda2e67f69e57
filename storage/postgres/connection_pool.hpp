#pragma once

#include <condition_variable>
#include <memory>
#include <mutex>
#include <vector>

#include "storage/postgres/connection.hpp"

namespace stepd::storage::postgres {

class ConnectionPool;

/// The idle connections in all pools of one host, which it outlives (N16). Any thread.
class SpareConnections {
 public:
  /// Removes one from the pool that has the most. It returns null if none is idle.
  [[nodiscard]] std::unique_ptr<Connection> take();

 private:
  friend class ConnectionPool;

  std::mutex mutex_;  // It guards `pools_`, and is locked before the mutex of a pool.
  std::vector<ConnectionPool*> pools_;
};

/// Up to `size_max` connections, made as they are needed. Any thread.
class ConnectionPool {
 public:
  ConnectionPool(ConnectionOptions options, std::size_t size_max);
  ConnectionPool(const ConnectionPool&) = delete;
  ConnectionPool& operator=(const ConnectionPool&) = delete;
  ~ConnectionPool();

  struct Return {
    ConnectionPool* pool = nullptr;
    void operator()(Connection* connection) const noexcept;
  };
  /// Goes back to the pool, which outlives it, with no transaction open.
  using Borrowed = std::unique_ptr<Connection, Return>;

  /// Returns an open connection. It waits while all are in use, also if the server refuses one
  /// more; it throws `away` after `silence_max`. Do not borrow two at a time.
  [[nodiscard]] Borrowed borrow();

  /// Why the pool has no connection, if it has just tried to open one; otherwise empty.
  [[nodiscard]] std::string trouble() const;

 private:
  friend class SpareConnections;

  [[nodiscard]] std::unique_ptr<Connection> open(std::unique_lock<std::mutex>& lock);

  const ConnectionOptions options_;
  const std::size_t size_max_;
  mutable std::mutex mutex_;  // guards the rest
  std::condition_variable returned_;
  std::vector<std::unique_ptr<Connection>> idle_;
  std::size_t borrowed_ = 0;
  std::size_t opening_ = 0;
  std::string refusal_;  // of the last attempt to connect
  std::chrono::steady_clock::time_point refused_at_{};
};

}  // namespace stepd::storage::postgres
