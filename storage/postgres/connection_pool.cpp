#include "storage/postgres/connection_pool.hpp"

namespace stepd::storage::postgres {

ConnectionPool::Borrowed ConnectionPool::borrow() {
  std::unique_lock lock(mutex_);
  const auto has_one = [this] { return !idle_.empty() || unmade_ != 0; };
  if (!returned_.wait_for(lock, options_.silence_max, has_one)) {
    throw StoreError(StoreError::Kind::away, "all connections to PostgreSQL at " +
                                                 describe(options_.url) +
                                                 " wait for an answer; try again later");
  }
  if (idle_.empty()) {
    idle_.push_back(std::make_unique<Connection>(options_));
    --unmade_;
  }
  Borrowed borrowed(idle_.back().release(), Return{this});
  idle_.pop_back();
  return borrowed;
}

void ConnectionPool::Return::operator()(Connection* connection) const noexcept {
  connection->roll_back();
  const std::scoped_lock lock(pool->mutex_);
  pool->idle_.emplace_back(connection);
  pool->returned_.notify_one();
}

}  // namespace stepd::storage::postgres
