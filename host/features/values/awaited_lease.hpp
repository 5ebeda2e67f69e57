#pragma once

#include <cstddef>
#include <memory>
#include <mutex>
#include <utility>

#include "base/http/reply.hpp"
#include "base/system/byte_budget.hpp"

namespace stepd::http {

/// A lease for which a Pending or a Source waits without a thread (Z6). One thread at a time may
/// call it.
class AwaitedLease {
 public:
  /// The budget is borrowed.
  explicit AwaitedLease(plugin::ByteBudget& budget) : budget_(budget) {}

  /// The first call asks for the bytes, and `wake` is called when they have been granted.
  [[nodiscard]] bool is_held(std::size_t bytes, const Waker& wake) {
    if (!grant_) {
      grant_ = std::make_shared<Grant>();
      budget_.lease_then(bytes, [awaited = std::weak_ptr(grant_), wake](Lease lease) {
        if (const auto grant = awaited.lock()) {
          const std::scoped_lock lock(grant->mutex);
          grant->lease = std::move(lease);
        }
        wake();
      });
    }
    const std::scoped_lock lock(grant_->mutex);
    return grant_->lease != nullptr;
  }

  /// Returns the bytes, or stops waiting for them.
  void end() { grant_.reset(); }

 private:
  using Lease = plugin::ByteBudget::Lease;
  struct Grant {
    std::mutex mutex;  // It guards the lease.
    Lease lease;
  };

  plugin::ByteBudget& budget_;
  std::shared_ptr<Grant> grant_;  // The thread that grants the lease owns it for a moment too.
};

}  // namespace stepd::http
