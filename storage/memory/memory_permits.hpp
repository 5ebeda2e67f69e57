#pragma once

#include "storage/memory/memory_record.hpp"
#include "storage/semaphore.hpp"

namespace stepd::storage {

/// The permits and semaphores of a record, which is borrowed.
class MemoryPermits final : public PermitRows {
 public:
  explicit MemoryPermits(MemoryRecord& record) : record_(record) {}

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
  MemoryRecord& record_;
};

/// By slot.
[[nodiscard]] std::vector<engine::Permit> permits_in(const MemoryRecord& record, JobId job);

}  // namespace stepd::storage
