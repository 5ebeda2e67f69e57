#include "storage/memory/memory_survey.hpp"

#include <algorithm>
#include <iterator>
#include <limits>
#include <tuple>

#include "storage/dead_reason.hpp"

namespace stepd::storage {
namespace {

constexpr std::size_t without_limit = std::numeric_limits<std::size_t>::max();

/// Of a ChildLine or a ChildPlace.
template <class Child>
auto numeric_order(const Child& child) {
  return std::tuple(child.step, child.key.size(), child.key);
}

}  // namespace

std::vector<JobFacts> MemorySurvey::job_facts(const JobRange& range, std::size_t limit) {
  const MemoryRecord record = store_.snapshot();
  std::vector<JobFacts> jobs;
  auto position = record.jobs.lower_bound(range.before);
  while (position != record.jobs.begin() && jobs.size() < limit) {
    const MemoryRecord::Job& job = *(--position)->second;
    if (job.kept.id < range.from) break;
    if (!range.tenant.empty() && job.kept.tenant != range.tenant) continue;
    jobs.push_back({.id = job.kept.id,
                    .tenant = job.kept.tenant,
                    .word = job.kept.head.word,
                    .attention = needs_attention(record, job),
                    .is_child = job.parent.has_value(),
                    .settled_at = job.kept.head.settled_at,
                    .is_body = job.outermost.has_value(),
                    .is_successful_undo = is_successful_undo(record, job)});
    if (!range.with_failure_tags) continue;
    jobs.back().failure_tags = cause_tags({job.tags.begin(), job.tags.end()});
  }
  return jobs;
}

std::vector<RerunLine> MemorySurvey::reruns(const std::vector<JobId>& origins) {
  const MemoryRecord record = store_.snapshot();
  std::vector<RerunLine> lines;
  for (const auto& [origin, rows] : record.derived) {
    if (std::ranges::count(origins, origin) == 0) continue;
    for (const DerivedRow& row : rows) {
      if (row.kind != engine::Origin::Kind::rerun) continue;
      lines.push_back({.origin = origin, .job = row.job, .request_id = row.request});
      const auto job = record.jobs.find(row.job);
      if (job != record.jobs.end()) lines.back().word = shown_word(*job->second);
    }
  }
  return lines;
}

std::vector<ChildLine> MemorySurvey::numbered_children(JobId parent, const ChildFilter& filter,
                                                       const std::optional<ChildPlace>& after,
                                                       std::size_t limit) {
  std::vector<ChildLine> lines = store_.children(parent, std::nullopt, without_limit);
  std::erase_if(lines, [&](const ChildLine& line) {
    const bool is_unsuccessful = line.outcome && line.outcome->word != engine::JobWord::succeeded;
    return (filter.step && line.step != *filter.step) ||
           (filter.unsuccessful_only && !is_unsuccessful) ||
           (after && numeric_order(line) <= numeric_order(*after));
  });
  std::ranges::sort(lines, {}, numeric_order<ChildLine>);
  if (lines.size() > limit) lines.resize(limit);
  return lines;
}

std::vector<engine::EventNumber> MemorySurvey::dead_letter_numbers(
    const DeadLetterFilter& filter, std::optional<engine::EventNumber> before, std::size_t limit) {
  std::vector<engine::EventNumber> numbers;
  for (const LetterLine& letter : store_.dead_letters(
           {filter.tenant, filter.subscriber, filter.type}, before, without_limit)) {
    const bool fits =
        (filter.correlation.empty() || letter.message.correlation == filter.correlation) &&
        (!filter.early || *filter.early == (letter.reason == DeadReason::no_instance)) &&
        (filter.error.empty() || letter.error.code == filter.error ||
         static_cast<std::int64_t>(letter.reason) == dead_reason_number(filter.error)) &&
        letter.died_at >= filter.since && (!filter.until || letter.died_at < filter.until);
    if (fits && letter.number.value > filter.after.value && numbers.size() < limit)
      numbers.push_back(letter.number);
  }
  return numbers;
}

std::optional<LetterLine> MemorySurvey::letter_of_job(JobId job) {
  const auto found = store_.find(job);
  if (!found) return std::nullopt;
  for (const MessageLine& message : store_.messages({found->tenant}, {}, without_limit)) {
    for (LetterLine& letter : store_.letters(found->tenant, message.id, without_limit)) {
      if (letter.job == job && letter.state == LetterState::taken) return std::move(letter);
    }
  }
  return std::nullopt;
}

std::vector<BacklogLine> MemorySurvey::backlogs() {
  const MemoryRecord record = store_.snapshot();
  std::vector<BacklogLine> lines;
  for (const auto& [id, job] : record.jobs) {
    for (const BacklogGroup& group : backlog_groups(job->kept.tenant, job->kept.head)) {
      const BacklogLine first{.type = group.type, .oldest = id, .tenant = job->kept.tenant};
      const auto key = [](const BacklogLine& each) { return std::tie(each.type, each.tenant); };
      auto line = std::ranges::lower_bound(lines, key(first), {}, key);
      if (line == lines.end() || key(*line) != key(first)) line = lines.insert(line, first);
      ++line->jobs;
    }
  }
  return lines;
}

std::optional<TimePoint> MemorySurvey::earliest_due(std::span<const JobId> held) {
  const MemoryRecord record = store_.snapshot();
  std::optional<TimePoint> earliest;
  for (const auto& [id, job] : record.jobs) {
    const std::optional<TimePoint> due = job->kept.head.due;
    if (!due || std::ranges::binary_search(held, id)) continue;
    earliest = std::min(*due, earliest.value_or(*due));
  }
  return earliest;
}

std::vector<std::vector<JobEnd>> MemorySurvey::latest_ends(const std::vector<TenantTag>& tags,
                                                           std::size_t limit) {
  using enum engine::JobWord;
  const MemoryRecord record = store_.snapshot();
  std::vector<std::vector<JobEnd>> all;
  all.reserve(tags.size());
  for (const TenantTag& each : tags) {
    std::vector<JobEnd>& ends = all.emplace_back();
    std::size_t examined = 0;
    for (auto at = record.jobs.rbegin(); at != record.jobs.rend() && ends.size() < limit; ++at) {
      const MemoryRecord::Job& job = *at->second;
      if (job.kept.tenant != each.tenant || !job.tags.contains(each.tag)) continue;
      if (++examined > ends_examined_max) break;
      const engine::JobWord word = job.kept.head.word;
      if (word < succeeded || word > failed || is_successful_undo(record, job)) continue;
      ends.push_back({job.kept.id, word == succeeded});
    }
  }
  return all;
}

JobsByTenant MemorySurvey::unsettled_jobs() {
  const MemoryRecord record = store_.snapshot();
  JobsByTenant counts;
  for (const auto& [id, job] : record.jobs) {
    if (!job->kept.head.settled_at) ++counts[job->kept.tenant];
  }
  return counts;
}

}  // namespace stepd::storage
