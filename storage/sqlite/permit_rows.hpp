#pragma once

#include "storage/semaphore.hpp"
#include "storage/sqlite/database.hpp"
#include "storage/store.hpp"

namespace stepd::storage::sqlite {

/// The tables of permits and semaphores on one connection. That of a reader only reads.
class SqlitePermits final : public PermitRows {
 public:
  explicit SqlitePermits(Database& database);

  [[nodiscard]] bool has_any_permit();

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
  [[nodiscard]] static std::vector<engine::Permit> select(Statement& query,
                                                          const SemaphoreName& name,
                                                          std::size_t limit);

  Statement policy_;
  Statement semaphore_;
  Statement key_semaphores_;
  Statement open_breakers_;
  Statement key_waiters_;
  Statement waiters_;
  Statement key_back_;
  Statement front_;
  Statement back_;
  Statement other_at_key_;
  Statement other_;
  Statement key_holders_;
  Statement holders_;
  Statement next_admission_;
  Statement any_permit_;
  Statement permit_;
  Statement permits_of_;
  Statement insert_permit_;
  Statement mark_permit_;
  Statement move_permit_;
  Statement delete_permit_;
  Statement write_semaphore_;
  Statement delete_semaphore_;
  Statement due_semaphores_;
  Statement delete_policy_;
  Statement insert_policy_;
  Statement make_owner_due_;
  Statement end_rounds_;
  Statement hurry_;
  Statement hurry_permits_;
};

}  // namespace stepd::storage::sqlite
