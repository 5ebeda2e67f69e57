#pragma once

#include <cstddef>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <stop_token>

namespace stepd::plugin {

/// Bounds the bytes that several users hold in memory together. They are served in the order in
/// which they ask, and one that needs more than the whole budget is served alone. Whoever holds a
/// lease must not wait for a second one of the same budget. Any thread may call it.
class ByteBudget {
 public:
  /// The bytes return to the budget with the last copy, which may outlive the budget.
  using Lease = std::shared_ptr<void>;

  explicit ByteBudget(std::size_t bytes_max) : shared_(std::make_shared<Shared>(bytes_max)) {}

  /// Calls `then` at once if the bytes are free, and otherwise on the thread that ends a lease.
  void lease_then(std::size_t bytes, std::function<void(Lease)> then);
  /// Waits for the bytes. Returns null if it is asked to stop first.
  [[nodiscard]] Lease lease(std::size_t bytes, std::stop_token stop = {});

 private:
  struct Request {
    std::size_t bytes = 0;
    std::function<void(Lease)> then{};
  };
  struct Shared {
    explicit Shared(std::size_t limit) : bytes_max(limit) {}
    const std::size_t bytes_max;
    std::mutex mutex;  // It guards the fields below.
    std::size_t taken = 0;
    bool is_serving = false;
    std::deque<Request> waiting;
  };
  static void serve(const std::shared_ptr<Shared>& shared, std::unique_lock<std::mutex> lock);

  const std::shared_ptr<Shared> shared_;  // The leases own it too.
};

}  // namespace stepd::plugin
