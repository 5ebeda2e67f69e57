#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "storage/postgres/job_rows.hpp"
#include "storage/semaphore.hpp"

namespace stepd::storage::postgres {

/// Permits, semaphores and their policies, within one transaction.
class CachedPermits final : public PermitRows {
 public:
  CachedPermits(RowBuffer& buffer, JobRows& jobs);

  void want(JobId job, const engine::PermitChanges& changes);
  void want_policy(const engine::SemaphoreOwner& owner) { policies_.want(key_of(owner)); }

  std::optional<engine::SemaphorePolicy> policy(const engine::SemaphoreOwner& owner) override;
  std::optional<Semaphore> semaphore(const SemaphoreName& name) override;
  std::vector<Semaphore> key_semaphores(const engine::SemaphoreOwner& owner,
                                        const std::optional<std::string>& after,
                                        std::size_t limit) override;
  std::vector<Semaphore> open_breakers(std::size_t limit) override;
  std::vector<engine::Permit> waiters(const SemaphoreName& name, std::size_t limit) override;
  std::vector<engine::Permit> holders(const SemaphoreName& name, std::size_t limit) override;
  std::optional<TimePoint> next_admission() override;

  std::optional<engine::Permit> permit(JobId job, engine::PermitSlot slot) override;
  std::vector<engine::Permit> permits_of(JobId job) override;
  std::vector<std::vector<engine::Permit>> line_ends(const std::vector<LineEnd>& ends) override;
  std::optional<engine::Permit> waiter_of_another(const SemaphoreName& name,
                                                  std::int64_t caller) override;
  void insert(const engine::Permit& permit) override;
  void update(const engine::Permit& before, const engine::Permit& after) override;
  void remove(const engine::Permit& permit) override;
  void write(const Semaphore& semaphore) override;
  void remove(const SemaphoreName& name) override;
  std::vector<Semaphore> due_semaphores(TimePoint now, std::size_t limit) override;
  void write(const engine::PolicyEdit& edit) override;
  void hurry_semaphores(TimePoint now) override;

 private:
  using Permit = engine::Permit;
  using Place = std::tuple<JobId, engine::PermitSlot>;
  using OwnerKey = std::tuple<std::string, engine::DefinitionKind, std::string>;
  /// The owner, `has_key` and `key`. They sort like `SemaphoreName`.
  using NameKey = std::tuple<std::string, engine::DefinitionKind, std::string, bool, std::string>;
  /// And how many waiters are asked for.
  using QueueKey = decltype(std::tuple_cat(NameKey(), std::tuple<std::size_t>()));

  [[nodiscard]] static OwnerKey key_of(const engine::SemaphoreOwner& owner);
  [[nodiscard]] static NameKey key_of(const SemaphoreName& name);
  void want_semaphores(const Permit& permit);
  /// At least so many; the key under which they will be found.
  QueueKey want_waiters(const NameKey& name, std::size_t count);
  void store(const Permit& permit, std::optional<Permit> row);
  void write_permit(const Place& place, const std::optional<Permit>& permit);
  void write_semaphore(const NameKey& name, const std::optional<Semaphore>& semaphore);
  void write_policy(const OwnerKey& owner, const std::optional<engine::SemaphorePolicy>& policy);

  RowBuffer& buffer_;
  JobRows& jobs_;
  BulkStatement write_permit_;
  BulkStatement delete_permit_;
  BulkStatement write_semaphore_;
  BulkStatement delete_semaphore_;
  BulkStatement delete_policy_;
  BulkStatement insert_policy_;
  Cache<Place, std::optional<Permit>> permits_;
  Cache<JobId, std::set<engine::PermitSlot>> slots_;  // some may be empty by now
  Cache<NameKey, std::optional<Semaphore>> semaphores_;
  Cache<OwnerKey, std::optional<engine::SemaphorePolicy>> policies_;
  Cache<QueueKey, std::vector<Permit>> waiters_;
  std::map<NameKey, std::size_t> waiters_asked_;        // the valid entries of `waiters_`
  Cache<std::size_t, std::vector<Semaphore>> soonest_;  // by due time, as the commit found them
};

}  // namespace stepd::storage::postgres
