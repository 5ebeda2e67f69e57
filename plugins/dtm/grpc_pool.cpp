#include "plugins/dtm/grpc_pool.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

namespace dtm {
namespace {

constexpr std::size_t idle_connections_max = 256;
constexpr std::chrono::seconds idle_time_max{60};
constexpr std::chrono::seconds polled_every{1};

}  // namespace

std::unique_ptr<GrpcConnection> GrpcPool::take(const std::string& authority) {
  const std::scoped_lock lock{mutex_};
  const auto found = std::ranges::find(idle_.rbegin(), idle_.rend(), authority, &Idle::authority);
  if (found == idle_.rend()) return nullptr;
  std::unique_ptr<GrpcConnection> connection = std::move(found->connection);
  idle_.erase(std::next(found).base());
  return connection;
}

void GrpcPool::keep(const std::string& authority, std::unique_ptr<GrpcConnection> connection) {
  if (!connection->is_reusable()) return;
  const std::scoped_lock lock{mutex_};
  if (idle_.size() == idle_connections_max) idle_.erase(idle_.begin());
  idle_.push_back({authority, std::move(connection), Clock::now()});
}

void GrpcPool::look_after(const std::stop_token& stop) {
  std::unique_lock lock{mutex_};
  while (!wake_.wait_for(lock, stop, polled_every, [&stop] { return stop.stop_requested(); })) {
    const Clock::time_point oldest = Clock::now() - idle_time_max;
    std::erase_if(idle_, [oldest](const Idle& each) {
      return each.since < oldest || !each.connection->poll();
    });
  }
}

}  // namespace dtm
