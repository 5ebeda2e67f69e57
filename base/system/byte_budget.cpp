#include "base/system/byte_budget.hpp"

#include <condition_variable>
#include <utility>

namespace stepd::plugin {

/// One thread serves at a time, so that a lease which ends inside `then` does not recurse.
void ByteBudget::serve(const std::shared_ptr<Shared>& shared, std::unique_lock<std::mutex> lock) {
  if (std::exchange(shared->is_serving, true)) return;
  while (!shared->waiting.empty()) {
    const std::size_t bytes = shared->waiting.front().bytes;
    if (shared->taken != 0 && shared->taken + bytes > shared->bytes_max) break;
    auto then = std::move(shared->waiting.front().then);
    shared->waiting.pop_front();
    shared->taken += bytes;
    lock.unlock();
    std::exchange(then, {})(Lease(shared.get(), [shared, bytes](void*) {
      std::unique_lock returning(shared->mutex);
      shared->taken -= bytes;
      serve(shared, std::move(returning));
    }));
    lock.lock();
  }
  shared->is_serving = false;
}

void ByteBudget::lease_then(std::size_t bytes, std::function<void(Lease)> then) {
  std::unique_lock lock(shared_->mutex);
  shared_->waiting.push_back({bytes, std::move(then)});
  serve(shared_, std::move(lock));
}

ByteBudget::Lease ByteBudget::lease(std::size_t bytes, std::stop_token stop) {
  struct Answer {
    std::mutex mutex;
    std::condition_variable_any given;
    Lease lease;
  };
  const auto answer = std::make_shared<Answer>();  // The request owns it too, also after a stop.
  lease_then(bytes, [answer](Lease lease) {
    const std::scoped_lock lock(answer->mutex);
    answer->lease = std::move(lease);
    answer->given.notify_one();
  });
  std::unique_lock lock(answer->mutex);
  answer->given.wait(lock, std::move(stop), [&answer] { return answer->lease != nullptr; });
  return std::move(answer->lease);
}

}  // namespace stepd::plugin
