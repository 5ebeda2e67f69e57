#include "host/features/jobs/figures/figure_routes.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <limits>
#include <map>
#include <numeric>
#include <set>

#include "host/features/jobs/job_page.hpp"
#include "host/features/jobs/labels/error_class.hpp"
#include "host/features/jobs/search/retrying_steps.hpp"
#include "host/features/routes.hpp"
#include "model/codec.hpp"
#include "model/http_connection.hpp"
#include "model/names.hpp"
#include "model/tags.hpp"

namespace stepd::http {
namespace {

using engine::JobWord;

/// In minutes since 1970; 0 if there is no such filter.
std::int64_t unsettled_minute(const JobQuery& query) {
  const engine::TimePoint time = query.unsettled_at.value_or(engine::TimePoint{});
  return std::chrono::floor<std::chrono::minutes>(time.time_since_epoch()).count();
}

/// Whether a JobGroup and its kind tell if its jobs match.
bool is_summarized(const JobQuery& query) {
  const engine::TimePoint minute{std::chrono::minutes(unsettled_minute(query))};
  return query.unsettled_at.value_or(minute) == minute && query.filter.name.empty() &&
         query.filter.key.empty() && query.prefix.empty() && !query.needs_definition() &&
         query.error_class.empty() && (!query.has_rerun.has_value() || !query.tags.empty()) &&
         std::ranges::all_of(query.tags, storage::is_failure_tag);
}

bool kind_matches(const JobKind& kind, const JobQuery& query) {
  const storage::JobFilter& filter = query.filter;
  const auto has = [&kind](const std::string& tag) {
    return std::ranges::binary_search(kind.failure_tags, tag);
  };
  return (filter.words.empty() || std::ranges::count(filter.words, kind.word) > 0) &&
         filter.attention.value_or(kind.attention) == kind.attention &&
         filter.child.value_or(kind.is_child) == kind.is_child &&
         filter.body.value_or(kind.is_body) == kind.is_body &&
         filter.successful_undo.value_or(kind.is_successful_undo) == kind.is_successful_undo &&
         query.has_rerun.value_or(kind.has_rerun) == kind.has_rerun &&
         std::ranges::all_of(query.tags, has);
}

class StateCounts {
 public:
  void add(JobWord word, bool attention, std::uint64_t jobs) {
    const bool is_active = word == JobWord::running || word == JobWord::waiting;
    jobs_.at(static_cast<std::size_t>(is_active ? JobWord::queued : word)) += jobs;
    if (attention) attention_ += jobs;
  }

  [[nodiscard]] api::JobCounts response(const Coverage& coverage) const {
    const auto in = [this](JobWord word) { return jobs_.at(static_cast<std::size_t>(word)); };
    using enum JobWord;
    return {.total = std::accumulate(jobs_.begin(), jobs_.end(), std::uint64_t{0}),
            .attention = attention_,
            .states = {in(prepared), in(queued), in(paused), in(parked), in(compensating),
                       in(succeeded), in(compensated), in(failed), in(cancelled), in(discarded)},
            .complete = coverage.complete,
            .counted_at = maybe_text(coverage.counted_at)};
  }

  [[nodiscard]] std::vector<StateCount> by_state() const {
    std::vector<StateCount> counts;
    for (std::size_t code = 0; code < jobs_.size(); ++code) {
      const auto word = static_cast<JobWord>(code);
      if (word == JobWord::running || word == JobWord::waiting) continue;
      counts.push_back(
          {word == JobWord::queued ? "active" : engine::name_of(word), jobs_.at(code)});
    }
    return counts;
  }

 private:
  // The store does not tell queued, running and waiting jobs apart, so all count as queued.
  std::array<std::uint64_t, static_cast<std::size_t>(JobWord::discarded) + 1> jobs_{};
  std::uint64_t attention_ = 0;
};

/// Visits the jobs page by page, as a list would find them. A quick visit stops after one page.
Coverage visit_listed(const Scope& scope, JobQuery query, bool is_quick,
                      const std::function<void(const storage::JobLine&)>& visit) {
  query.from = std::max(query.from, engine::JobId{1});  // makes it a search, which is bounded
  PageAsked asked{.limit = 1000};
  while (true) {
    const JobPage page = page_for(scope, query, asked);
    scope.host.reader().read_each(page.jobs.size(),
                                  [&](std::size_t at) { visit(page.jobs[at].line); });
    asked.before = page.jobs.size() == asked.limit ? page.jobs.back().line.id : page.looked_to;
    if (!asked.before || is_quick) return {.complete = !asked.before};
  }
}

/// The values of the tags with this name.
std::vector<std::string> tag_values(const std::vector<std::string>& tags, std::string_view name) {
  const std::string start = engine::tag_text(name, "");
  std::vector<std::string> values;
  for (const std::string& tag : tags) {
    if (tag.starts_with(start)) values.push_back(tag.substr(start.size()));
  }
  return values;
}

struct FailureGroup {
  std::string error;  // empty: any
  std::string step_type;
  std::uint64_t jobs = 0;
  std::map<std::string, std::uint64_t> jobs_by_connection{};
  std::map<std::string, std::uint64_t> jobs_by_workflow{};
  bool is_lower_bound = false;

  void add(const std::vector<std::string>& tags, std::uint64_t count) {
    jobs += count;
    for (const std::string& name : tag_values(tags, engine::failed_connection_tag)) {
      jobs_by_connection[name] += count;
    }
    for (const std::string& name : tag_values(tags, engine::workflow_tag)) {
      jobs_by_workflow[name] += count;
    }
  }
};

/// A group has the jobs with both of its tags, so that a list by these tags has the same count. If
/// a step type has failed without a code, it also gets a group for any error.
std::vector<FailureGroup> failure_groups(
    const std::map<std::vector<std::string>, std::uint64_t>& jobs_by_tags) {
  std::map<std::pair<std::string, std::string>, FailureGroup> by_pair;
  std::map<std::string, FailureGroup> by_type;
  for (const auto& [tags, jobs] : jobs_by_tags) {
    std::vector<std::string> codes = tag_values(tags, engine::error_tag);
    if (codes.empty()) codes.emplace_back();
    for (const std::string& type : tag_values(tags, engine::failed_step_tag)) {
      by_type.try_emplace(type, FailureGroup{"", type}).first->second.add(tags, jobs);
      for (const std::string& code : codes) {
        by_pair.try_emplace({code, type}, FailureGroup{code, type}).first->second.add(tags, jobs);
      }
    }
  }
  std::vector<FailureGroup> groups;
  groups.reserve(by_pair.size());
  for (auto& [pair, group] : by_pair) {
    if (group.error.empty()) group = by_type.at(pair.second);
    groups.push_back(std::move(group));
  }
  std::ranges::stable_sort(groups, std::ranges::greater{}, &FailureGroup::jobs);
  return groups;
}

/// Returns the distinct pairs of `error` and `failed_step` among the job's retrying steps, each
/// with its tags `failed_connection` and the job's tag `workflow` (R10).
auto retry_causes(storage::Reader& reader, engine::JobId id, bool by_class) {
  std::map<std::vector<std::string>, std::set<std::string>> causes;
  const auto add = [&causes, by_class](const ListedError& error) {
    const std::string code = by_class ? code_with_class(error.code, error.message) : error.code;
    auto& connections =
        causes[std::vector{engine::tag_text(engine::error_tag, code),
                           engine::tag_text(engine::failed_step_tag, error.step_type)}];
    if (!error.connection.empty()) {
      connections.insert(engine::tag_text(engine::failed_connection_tag, error.connection));
    }
    return false;
  };
  const auto loaded = reader.find(id);
  if (loaded) find_retrying_step(reader, *loaded, add);
  if (!loaded || causes.empty()) return causes;
  if (const auto workflow = engine::decode_definition(loaded->definition).workflow) {
    for (auto& [pair, tags] : causes) {
      tags.insert(engine::tag_text(engine::workflow_tag, workflow->name));
    }
  }
  return causes;
}

/// Splits a group of exceptions by the classes of its newest jobs, since no tag has the class. The
/// whole group stays unless the parts have all of its jobs (R14).
std::vector<FailureGroup> class_groups(const Scope& scope, JobQuery query,
                                       const FailureGroup& whole, std::size_t read_max) {
  query.tags.push_back(engine::tag_text(engine::error_tag, whole.error));
  query.tags.push_back(engine::tag_text(engine::failed_step_tag, whole.step_type));
  const PageAsked asked{.limit = read_max, .explained = true};
  const JobPage page = page_for(scope, query, asked);
  std::map<std::string, FailureGroup> by_code;
  std::uint64_t classified = 0;
  for (const ListedJob& job : page.jobs) {
    if (!job.error || error_class(job.error->code, job.error->message).empty()) continue;
    const std::string code = code_with_class(job.error->code, job.error->message);
    ++by_code.try_emplace(code, FailureGroup{code, whole.step_type}).first->second.jobs;
    ++classified;
  }
  std::vector<FailureGroup> groups;
  if (classified < whole.jobs) groups.push_back(whole);
  for (auto& [code, group] : by_code) {
    group.is_lower_bound = page.jobs.size() < whole.jobs;
    // A workflow that has all of the whole group's jobs also has all of this part's.
    for (const auto& [name, jobs] : whole.jobs_by_workflow) {
      if (jobs == whole.jobs) group.jobs_by_workflow[name] = group.jobs;
    }
    groups.push_back(std::move(group));
  }
  return groups;
}

std::vector<FailureGroup> split_by_class(const Scope& scope, const JobQuery& query,
                                         std::vector<FailureGroup> groups) {
  constexpr std::size_t read_per_group_max = 50;
  constexpr std::size_t groups_split_max = 5;
  std::vector<FailureGroup> split;
  std::size_t groups_split = 0;
  for (FailureGroup& group : groups) {
    if (group.error != exception_code || ++groups_split > groups_split_max) {
      split.push_back(std::move(group));
      continue;
    }
    const std::size_t read_max = std::min<std::uint64_t>(group.jobs, read_per_group_max);
    std::ranges::move(class_groups(scope, query, group, read_max), std::back_inserter(split));
  }
  std::ranges::stable_sort(split, std::ranges::greater{}, &FailureGroup::jobs);
  return split;
}

std::optional<api::Map<api::Integer>> shares_field(
    const std::map<std::string, std::uint64_t>& jobs_by_name) {
  if (jobs_by_name.empty()) return std::nullopt;
  return api::Map<api::Integer>(jobs_by_name.begin(), jobs_by_name.end());
}

}  // namespace

Coverage visit_selected(const Scope& scope, const JobQuery& query, FigureVisit visit) {
  const bool of_all = query.all_tenants;
  const auto selects = [&](const JobKind& kind) {
    return (of_all ? scope.caller.has_tenant(kind.tenant) : kind.tenant == query.filter.tenant) &&
           kind_matches(kind, query);
  };
  const GroupVisitor visitor{selects, std::move(visit.add)};
  const storage::JobRange range{
      .tenant = of_all ? "" : query.filter.tenant,
      .from = query.from,
      .before = query.before.value_or(engine::JobId{std::numeric_limits<std::int64_t>::max()}),
      .with_failure_tags = visit.with_failure_tags || !query.tags.empty()};
  if (visit.is_quick) return scope.settings.figures->visit_quickly(range, visitor);
  scope.settings.figures->visit_all(range, visitor);
  return {};
}

std::vector<StateCount> count_without_bodies(JobFigures& figures) {
  StateCounts counts;
  const auto selects = [](const JobKind& kind) {
    return !kind.is_body && !kind.is_successful_undo;
  };
  const auto add = [&counts](const JobKind& kind, const JobGroup& group) {
    counts.add(kind.word, kind.attention, group.jobs);
  };
  const storage::JobRange all{.before = {std::numeric_limits<std::int64_t>::max()}};
  if (!figures.visit_quickly(all, {selects, add}).complete) return {};
  return counts.by_state();
}

api::JobCounts count_jobs(const Scope& scope, const api::CountJobsRequest& request) {
  const bool is_quick = request.quick.value_or(false);
  const JobQuery query = job_query_in(request, scope.host.now().wall);
  StateCounts counts;
  const std::int64_t minute = unsettled_minute(query);
  const auto add = [&counts, minute](const JobKind& kind, const JobGroup& group) {
    if (group.settled >= minute) counts.add(kind.word, kind.attention, group.jobs);
  };
  const auto add_one = [&counts](const storage::JobLine& job) {
    counts.add(job.head.word, job.head.attention, 1);
  };
  const Coverage coverage = is_summarized(query)
                                ? visit_selected(scope, query, {.is_quick = is_quick, .add = add})
                                : visit_listed(scope, query, is_quick, add_one);
  return counts.response(coverage);
}

api::Failures list_failures(const Scope& scope, const api::ListFailuresRequest& request) {
  const bool is_quick = request.quick.value_or(false);
  std::map<std::vector<std::string>, std::uint64_t> jobs_by_tags;
  const auto add = [&jobs_by_tags](const JobKind& kind, const JobGroup& group) {
    if (!kind.failure_tags.empty()) jobs_by_tags[kind.failure_tags] += group.jobs;
  };
  const bool by_class = request.by_class.value_or(false);
  const auto add_retrying = [&](const storage::JobLine& job) {
    for (const auto& [pair, further] : retry_causes(scope.host.reader(), job.id, by_class)) {
      std::vector<std::string> tags = pair;
      tags.insert(tags.end(), further.begin(), further.end());
      ++jobs_by_tags[tags];
    }
  };
  JobQuery query = job_query_in(request, scope.host.now().wall);
  // `add_retrying` reads each tree, so the list only has to yield the unsettled candidates.
  const bool is_of_retries = std::exchange(query.retrying, false);
  if (is_of_retries) query.unsettled_at = engine::TimePoint::max();
  const Coverage coverage =
      is_of_retries ? visit_listed(scope, query, is_quick, add_retrying)
                    : visit_selected(scope, query,
                                     {.is_quick = is_quick, .with_failure_tags = true, .add = add});
  std::vector<FailureGroup> groups = failure_groups(jobs_by_tags);
  if (by_class && !is_of_retries) groups = split_by_class(scope, query, std::move(groups));
  api::Failures page{.more = cut_to(request.limit, groups),
                     .complete = coverage.complete,
                     .counted_at = maybe_text(coverage.counted_at)};
  for (const FailureGroup& group : groups) {
    page.failures.push_back({.error = unless_empty(group.error),
                             .step_type = group.step_type,
                             .jobs = group.jobs,
                             .at_least = if_true(group.is_lower_bound),
                             .connections = shares_field(group.jobs_by_connection),
                             .workflows = shares_field(group.jobs_by_workflow)});
  }
  return page;
}

}  // namespace stepd::http
