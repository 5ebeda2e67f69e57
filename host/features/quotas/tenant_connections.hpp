#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <mutex>
#include <string>

namespace stepd::http {

/// Counts the connections of the tenants that have a quota for them (Q15). Any thread.
class TenantConnections {
 public:
  struct Counts {
    std::size_t open = 0;  // The last counted request of these was the tenant's.
    std::size_t busy = 0;  // These are among the open ones, and that request has not ended.
  };
  using ByTenant = std::map<std::string, Counts, std::less<>>;

  /// Tenants without an open connection are left out.
  [[nodiscard]] ByTenant counts() const;

 private:
  friend class ConnectionSeat;

  mutable std::mutex mutex_;  // It guards `tenants_`.
  ByTenant tenants_;
};

/// One connection's entry in `TenantConnections`, which must outlive it. A proxy sends requests of
/// many tenants over one connection, so each request may move it. One thread at a time.
class ConnectionSeat {
 public:
  ConnectionSeat() = default;
  ~ConnectionSeat();
  ConnectionSeat(const ConnectionSeat&) = delete;
  ConnectionSeat& operator=(const ConnectionSeat&) = delete;

  /// Returns false if `max` other connections of the tenant are busy. Idle ones are no obstacle.
  [[nodiscard]] bool begin_request(TenantConnections& all, const std::string& tenant,
                                   std::size_t max);
  /// Returns false if the connection is to be closed, because the tenant has too many open.
  bool end_request();

 private:
  /// The caller holds the mutex.
  void leave();

  TenantConnections* all_ = nullptr;  // It is null while the connection is not counted.
  TenantConnections::ByTenant::iterator tenant_{};
  std::size_t max_ = 0;
  bool is_busy_ = false;
};

}  // namespace stepd::http
