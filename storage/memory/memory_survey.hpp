#pragma once

#include "storage/memory/memory_store.hpp"
#include "storage/survey.hpp"

namespace stepd::storage {

/// Surveys a memory store, which it borrows. Any thread.
class MemorySurvey final : public Survey {
 public:
  explicit MemorySurvey(MemoryStore& store) : store_(store) {}

  [[nodiscard]] std::vector<JobFacts> job_facts(const JobRange& range, std::size_t limit) override;
  [[nodiscard]] std::vector<RerunLine> reruns(const std::vector<JobId>& origins) override;
  [[nodiscard]] std::vector<ChildLine> numbered_children(JobId parent, const ChildFilter& filter,
                                                         const std::optional<ChildPlace>& after,
                                                         std::size_t limit) override;
  [[nodiscard]] std::vector<engine::EventNumber> dead_letter_numbers(
      const DeadLetterFilter& filter, std::optional<engine::EventNumber> before,
      std::size_t limit) override;
  [[nodiscard]] std::optional<LetterLine> letter_of_job(JobId job) override;
  [[nodiscard]] std::vector<BacklogLine> backlogs() override;
  [[nodiscard]] std::optional<TimePoint> earliest_due(std::span<const JobId> held) override;
  [[nodiscard]] std::vector<std::vector<JobEnd>> latest_ends(const std::vector<TenantTag>& tags,
                                                             std::size_t limit) override;
  [[nodiscard]] JobsByTenant unsettled_jobs() override;

 private:
  MemoryStore& store_;
};

}  // namespace stepd::storage
