#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>

#include "host/features/quotas/tenant_connections.hpp"
#include "host/features/quotas/unsettled_counts.hpp"
#include "model/quota.hpp"

namespace stepd::http {

/// The quotas that refuse requests. The quota of calls only makes steps wait.
enum class RefusingQuota : std::uint8_t { priority, unsettled_jobs, connections };
inline constexpr std::array<std::string_view, 3> refusing_quota_names{"priority", "unsettled_jobs",
                                                                      "connections"};

/// The quotas that are in effect on this host, and what the tenants use of them. Any thread.
class TenantQuotas {
 public:
  /// The engine must start with the same `quotas`. `tell_engine` gives it later ones, and must not
  /// block. The survey and the clock are borrowed.
  TenantQuotas(engine::Quotas quotas, storage::Survey& survey, const runtime::Clock& clock,
               std::function<void(engine::Quotas)> tell_engine);

  /// Replaces all quotas, in the API and in the engine. It neither blocks nor fails. No call,
  /// job or connection is ended, even if its tenant now exceeds a quota.
  void replace(engine::Quotas quotas);

  /// The result is shared with all who have asked, and never changes.
  [[nodiscard]] std::shared_ptr<const engine::Quotas> current() const;
  /// It takes no lock unless some quota is set.
  [[nodiscard]] engine::Quota of(std::string_view tenant) const;
  [[nodiscard]] bool is_used() const { return is_used_.load(); }
  /// Says whether a submit may have to read the store for a quota.
  [[nodiscard]] bool counts_jobs() const { return counts_jobs_.load(); }

  [[nodiscard]] UnsettledCounts& unsettled() { return unsettled_; }
  [[nodiscard]] TenantConnections& connections() { return connections_; }

  /// These are counted since the start, by `RefusingQuota`.
  struct Refusals {
    using Counts = std::array<std::uint64_t, refusing_quota_names.size()>;
    Counts total{};
    std::map<std::string, Counts, std::less<>> by_tenant{};  // It has the first 10,000 tenants.
  };
  void count_refusal(const std::string& tenant, RefusingQuota quota);
  [[nodiscard]] Refusals refusals() const;

 private:
  void store(engine::Quotas quotas);

  const std::function<void(engine::Quotas)> tell_engine_;
  UnsettledCounts unsettled_;
  TenantConnections connections_;
  std::atomic<bool> is_used_ = false;
  std::atomic<bool> counts_jobs_ = false;
  std::mutex replacing_;  // It keeps two replacements in the same order here and in the engine.

  mutable std::mutex mutex_;  // It guards what follows.
  std::shared_ptr<const engine::Quotas> quotas_;
  Refusals refusals_;
};

}  // namespace stepd::http
