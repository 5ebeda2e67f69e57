#pragma once

#include <optional>
#include <vector>

#include "storage/sqlite/database.hpp"
#include "storage/survey.hpp"

namespace stepd::storage::sqlite {

/// The statements of `Survey`, on one connection.
class SurveyLines {
 public:
  explicit SurveyLines(Database& database);

  [[nodiscard]] std::vector<JobFacts> job_facts(const JobRange& range, std::size_t limit);
  [[nodiscard]] std::vector<RerunLine> reruns(const std::vector<JobId>& origins);
  /// As `numbered_children`, but a line has only its step, its key and an unsettled child's word.
  [[nodiscard]] std::vector<ChildLine> child_places(JobId parent, const ChildFilter& filter,
                                                    const std::optional<ChildPlace>& after,
                                                    std::size_t limit);
  [[nodiscard]] std::vector<engine::EventNumber> dead_letter_numbers(
      const DeadLetterFilter& filter, std::optional<engine::EventNumber> before, std::size_t limit);
  [[nodiscard]] std::vector<BacklogLine> backlogs();
  [[nodiscard]] Installation installation();
  [[nodiscard]] std::optional<TimePoint> earliest_due(std::span<const JobId> held);
  [[nodiscard]] std::vector<std::vector<JobEnd>> latest_ends(const std::vector<TenantTag>& tags,
                                                             std::size_t limit);
  [[nodiscard]] JobsByTenant unsettled_jobs();

 private:
  Statement jobs_;
  Statement jobs_of_tenant_;
  Statement failure_tags_;
  Statement reruns_;
  Statement children_;
  Statement dead_letters_;
  Database& database_;
};

}  // namespace stepd::storage::sqlite
