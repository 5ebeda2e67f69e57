#pragma once

#include <algorithm>
#include <cstddef>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "storage/store.hpp"

namespace stepd::storage {

/// What counts and charts need to know of a job.
struct JobFacts {
  JobId id{};
  std::string tenant{};
  engine::JobWord word = engine::JobWord::queued;  // the head's, so a running job may be `queued`
  bool attention = false;
  bool is_child = false;
  std::optional<TimePoint> settled_at{};
  std::vector<std::string> failure_tags{};  // in any order; see `cause_tags`
  bool is_body = false;                     // this and the next as in JobFilter
  bool is_successful_undo = false;
  friend bool operator==(const JobFacts&, const JobFacts&) = default;
};

/// Whether a tag, "name=value", is `error`, `failed_step` or `failed_connection` (R1).
[[nodiscard]] inline bool is_failure_tag(std::string_view tag) {
  return tag.starts_with("error=") || tag.starts_with("failed_step=") ||
         tag.starts_with("failed_connection=");
}

/// Returns the failure tags among a job's tags. If it has any, its tag `workflow` is included.
[[nodiscard]] inline std::vector<std::string> cause_tags(std::vector<std::string> tags) {
  if (std::ranges::none_of(tags, is_failure_tag)) return {};
  std::erase_if(tags, [](const std::string& tag) {
    return !is_failure_tag(tag) && !tag.starts_with("workflow=");
  });
  return tags;
}

struct JobRange {
  /// If it is given, a store leaves out other tenants' jobs where an index lets it skip them.
  std::string tenant{};
  JobId from{};
  JobId before{};
  bool with_failure_tags = false;
};

/// A job that runs `origin` again.
struct RerunLine {
  JobId origin{};
  JobId job{};
  std::string request_id{};
  std::optional<engine::JobWord> word{};  // as in a JobLine; absent if the job has been removed
  friend bool operator==(const RerunLine&, const RerunLine&) = default;
};

struct ChildFilter {
  std::optional<engine::StepIndex> step{};
  bool unsuccessful_only = false;  // settled in another state than `succeeded`
};

struct DeadLetterFilter {
  std::string tenant{};
  std::string subscriber{};  // empty: all; likewise the next two
  std::string type{};
  std::string correlation{};
  std::optional<bool> early{};       // whether it waits for its saga instance
  std::string error{};               // This is the error's code; empty selects all.
  std::optional<TimePoint> since{};  // The letter died at or after this time.
  std::optional<TimePoint> until{};  // The letter died before this time.
  engine::EventNumber after{};       // The letter has a higher number.
};

/// A tenant's jobs that wait on disk for a step type or for one of its workers (J8, U3).
struct BacklogLine {
  std::string type{};
  std::uint64_t jobs = 0;
  JobId oldest{};
  std::string tenant{};
  friend bool operator==(const BacklogLine&, const BacklogLine&) = default;
};

/// Selects the jobs of one tenant that have a tag, "name=value".
struct TenantTag {
  std::string tenant{};
  std::string tag{};
};

/// A job that has succeeded or failed.
struct JobEnd {
  JobId job{};
  bool has_succeeded = false;  // Otherwise it is `failed` or `compensated`.
  friend bool operator==(const JobEnd&, const JobEnd&) = default;
};

/// `Survey::latest_ends` looks at no more jobs of one tag than this.
inline constexpr std::size_t ends_examined_max = 100;

using JobsByTenant = std::map<std::string, std::size_t, std::less<>>;

/// A store has these names for other systems. Backups and moves keep them (M37).
struct Installation {
  std::string id{};      // An outbox records who reads it by this.
  std::string client{};  // Brokers know the store by this, unless the configuration states a name.
};

/// Reads that only operators need: for figures, and for lists with filters that have no index.
/// Committed data only, any thread.
class Survey {
 public:
  virtual ~Survey() = default;

  /// Newest first. The work is proportional to the number of jobs returned.
  [[nodiscard]] virtual std::vector<JobFacts> job_facts(const JobRange& range,
                                                        std::size_t limit) = 0;
  /// The direct reruns of these distinct jobs, in any order. A removed job has none.
  [[nodiscard]] virtual std::vector<RerunLine> reruns(const std::vector<JobId>& origins) = 0;
  /// By step, length of the key and key, which puts 2 before 10. It sorts all of the children.
  [[nodiscard]] virtual std::vector<ChildLine> numbered_children(
      JobId parent, const ChildFilter& filter, const std::optional<ChildPlace>& after,
      std::size_t limit) = 0;
  /// Newest first. It reads no message body.
  [[nodiscard]] virtual std::vector<engine::EventNumber> dead_letter_numbers(
      const DeadLetterFilter& filter, std::optional<engine::EventNumber> before,
      std::size_t limit) = 0;
  /// The last delivery that the job has taken. This may read all letters.
  [[nodiscard]] virtual std::optional<LetterLine> letter_of_job(JobId job) = 0;

  /// Counts the jobs by each name in their `JobHead::needs` and `also_needs`, and by tenant, in
  /// that order.
  [[nodiscard]] virtual std::vector<BacklogLine> backlogs() = 0;

  /// Returns the earliest due time of the jobs that no host works on; it may lie in the future. A
  /// store that is not shared keeps no claims, so the host lists its jobs, in ascending order.
  [[nodiscard]] virtual std::optional<TimePoint> earliest_due(std::span<const JobId> held) = 0;
  /// Returns, for each tag, up to `limit` of its newest jobs that have succeeded or failed, newest
  /// first. A successful undo is neither.
  [[nodiscard]] virtual std::vector<std::vector<JobEnd>> latest_ends(
      const std::vector<TenantTag>& tags, std::size_t limit) = 0;

  /// Counts the unsettled jobs, children and bodies included. The work is proportional to their
  /// number. A tenant without any is left out.
  [[nodiscard]] virtual JobsByTenant unsettled_jobs() = 0;

  [[nodiscard]] virtual Installation installation() { return {}; }
};

}  // namespace stepd::storage
