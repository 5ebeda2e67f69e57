#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "storage/survey.hpp"

namespace stepd::http {

/// What a filter can ask of the jobs in a summary.
struct JobKind {
  std::string tenant{};
  engine::JobWord word = engine::JobWord::queued;
  bool attention = false;
  bool is_child = false;
  bool is_body = false;
  bool is_successful_undo = false;
  std::vector<std::string> failure_tags{};  // sorted
  bool has_rerun = false;                   // This is known only of jobs with failure tags.
  friend auto operator<=>(const JobKind&, const JobKind&) = default;
};

/// Jobs that the figures cannot tell apart. Times are minutes since 1970.
struct JobGroup {
  static constexpr std::uint32_t never = UINT32_MAX;
  std::uint32_t kind = 0;  // an index within its summary
  std::uint32_t submitted = 0;
  std::uint32_t settled = never;
  std::uint8_t latency_class = 0;  // of jobs that succeeded
  std::uint32_t jobs = 0;
  friend auto operator<=>(const JobGroup&, const JobGroup&) = default;
};

/// Latencies are whole milliseconds, rounded up to three significant bits: by less than 25%.
[[nodiscard]] std::uint8_t latency_class_of(engine::Duration latency);
[[nodiscard]] std::uint64_t milliseconds_of(std::size_t latency_class);

struct GroupVisitor {
  std::function<bool(const JobKind&)> selects;
  std::function<void(const JobKind&, const JobGroup&)> visit;
};

/// The ids from `from` up to, but without, `before`.
struct IdRange {
  engine::JobId from{};
  engine::JobId before{};
};

/// Jobs as groups, in blocks of consecutive ids. Any thread may read it once it is filled.
class JobSummary {
 public:
  /// Adds a block. The jobs are newest first, and older than all that were added before.
  void add(std::span<const storage::JobFacts> jobs, const std::set<engine::JobId>& with_rerun = {});

  /// Visits the blocks that lie wholly within the range. Returns the ids that they span, which is
  /// an empty range at `range.from` if there is none.
  IdRange visit(IdRange range, const GroupVisitor& visitor) const;

  /// Above the highest id.
  [[nodiscard]] engine::JobId end() const {
    return blocks_.empty() ? engine::JobId{} : blocks_.front().ids.before;
  }

 private:
  struct Block {
    IdRange ids;
    std::vector<JobGroup> groups;
  };
  [[nodiscard]] std::uint32_t index_of_kind(const storage::JobFacts& job, bool has_rerun);

  std::map<JobKind, std::uint32_t> kinds_;
  std::vector<Block> blocks_;  // newest first
};

}  // namespace stepd::http
