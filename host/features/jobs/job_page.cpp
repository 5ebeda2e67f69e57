#include "host/features/jobs/job_page.hpp"

#include <algorithm>
#include <array>
#include <functional>
#include <iterator>
#include <map>
#include <set>

#include "host/core/flow/flow_residue.hpp"
#include "host/core/rules/function_rules.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "host/core/rules/why.hpp"
#include "host/features/hosts/host_reasons.hpp"
#include "host/features/jobs/explain/awaited_operations.hpp"
#include "host/features/jobs/explain/awaited_resume.hpp"
#include "host/features/jobs/explain/body_trouble.hpp"
#include "host/features/jobs/explain/permit_reason.hpp"
#include "host/features/jobs/labels/error_class.hpp"
#include "host/features/jobs/search/retrying_steps.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"
#include "model/flow.hpp"
#include "model/http_connection.hpp"
#include "model/names.hpp"
#include "model/tags.hpp"

namespace stepd::http {
namespace {

using engine::JobWord;

constexpr std::array told_late{JobWord::queued, JobWord::running, JobWord::waiting};

bool is_told_late(JobWord word) { return std::ranges::count(told_late, word) > 0; }

void add_error(ListedJob& listed, const engine::JobState& job) {
  const auto of_step = [&job](std::size_t index, const engine::Error& error) {
    const engine::StepDefinition& step = job.definition->steps.at(index);
    const engine::Error& known = error == engine::Error{} ? job.steps.at(index).last_error : error;
    return ListedError{known.code, known.message, step.id, step.type};
  };
  for (std::size_t index = 0; index < job.steps.size(); ++index) {
    const engine::StepCondition& condition = job.steps[index].condition;
    if (const auto* parked = std::get_if<engine::Parked>(&condition)) {
      listed.park_reason = engine::name_of(parked->reason);
      listed.error = of_step(index, parked->error);
      return;
    }
  }
  if (!job.cause) return;
  if (job.cause->kind == engine::Cause::Kind::step_abandoned) {
    listed.error = of_step(job.cause->step, job.cause->error);
  } else if (job.cause->kind == engine::Cause::Kind::deadline) {
    listed.error = ListedError{.message = engine::in_words(job, *job.cause)};
  }
}

/// The trouble of a body, and the type of the step whose error a body has passed on (B2).
void add_error_of_body(ListedJob& listed, storage::Reader& reader, const engine::JobState& job) {
  const bool may_be_body = listed.line.head.attention && listed.park_reason.empty();
  if (const auto trouble = may_be_body ? body_trouble(reader, job) : std::nullopt) {
    listed.park_reason = trouble->park_reason;
    listed.error = {trouble->error.code, trouble->error.message, trouble->path, trouble->step_type};
  } else if (listed.error && job.cause && engine::has_bodies(job, job.cause->step)) {
    std::string type = flow::failed_type_in(reader, job.id);
    if (!type.empty()) listed.error->step_type = std::move(type);
  } else if (!listed.error && may_be_body && job.hidden_effect) {
    const engine::StepDefinition& step = job.definition->steps.at(job.hidden_effect->step);
    listed.error = {std::string(engine::hidden_effect_code), job.hidden_effect->fact, step.id,
                    step.type};
  }
}

bool has_explanation(const engine::JobHead& head) {
  return !engine::is_settled(head.word) || head.attention || head.word == JobWord::failed ||
         head.word == JobWord::compensated;
}

/// An undo passes the backlog that a pause holds (K4).
bool is_held_by_schedule(storage::Reader& reader, const engine::Permit& permit) {
  return permit.owner.kind == engine::DefinitionKind::schedule && !permit.first &&
         storage::policy_in_force(reader, permit.owner).paused;
}

/// What cannot be read stays as the record of jobs has it.
void look_at(runtime::Host& host, ListedJob& job, bool explained) {
  try {
    const auto loaded = host.reader().find(job.line.id);
    if (!loaded) return;
    const engine::JobState state = engine::fold(*loaded);
    JobWord& word = job.line.head.word;
    word = engine::word_of(state, loaded->head);
    if (!explained) return;
    // The error by which the filter `retrying` has selected the job goes before any other.
    const std::optional<ListedError> selected = std::exchange(job.error, std::nullopt);
    add_error(job, state);
    add_error_of_body(job, host.reader(), state);
    if (selected) job.error = selected;
    if (!job.error && !state.settled && state.calls != 0) {
      job.error =
          find_retrying_step(host.reader(), *loaded, [](const ListedError&) { return true; });
    }
    if (word == JobWord::running || word == JobWord::compensating) return;
    if (engine::is_settled(word) && !job.line.head.attention) return;
    auto reasons = why_on_any_host(state, *host.catalogue(), loaded->mail);
    if (auto resume = awaited_resume(host.reader(), state)) reasons.push_back(*std::move(resume));
    if (reasons.empty()) return;
    // A settled job's first reason is that it has settled; the last is why it needs attention.
    const engine::Reason& reason = engine::is_settled(word) ? reasons.back() : reasons.front();
    job.waits_for = reason.message;
    job.waits_code = reason.code;
    if (reason.code == "waiting_for_body") {
      const std::string labels = awaited_operations(host.reader(), state);
      if (!labels.empty()) job.waits_for = "waiting for " + labels;
    }
    const auto permit = permit_of(reason, state, loaded->mail.permits);
    if (permit && is_held_by_schedule(host.reader(), *permit)) {
      job.waits_for = "waiting until schedule " + permit->owner.name + " is resumed";
    }
  } catch (const engine::DamagedRecord& damage) {
    job.waits_for = damage.what();
    job.waits_code = engine::record_damaged_code;
  } catch (const engine::UnreadableRecord&) {
    return;
  } catch (const storage::StoreError& error) {
    if (error.kind != storage::StoreError::Kind::damaged) throw;
  }
}

/// A job whose record cannot be read does not match.
bool has_fitting_definition(storage::Reader& reader, const JobQuery& query, engine::JobId id) {
  if (!query.needs_definition()) return true;
  try {
    const auto loaded = reader.find(id);
    if (!loaded) return false;
    const engine::JobDefinition job = engine::decode_definition(loaded->definition);
    if (query.fits(job)) return true;
    // No definition has the steps of a function, but the one that is being retried is known (R10).
    const auto has_type = [&query](const ListedError& error) {
      return error.step_type == query.step_type;
    };
    return query.retrying && JobQuery{.workflow_version = query.workflow_version}.fits(job) &&
           find_retrying_step(reader, *loaded, has_type);
  } catch (const engine::UnreadableRecord&) {
    return false;
  }
}

/// At most one of the jobs that are made from a job is an undo.
bool has_rerun(storage::Reader& reader, engine::JobId id) {
  return std::ranges::count(reader.derived(id, 2), engine::Origin::Kind::rerun,
                            &storage::DerivedLine::kind) > 0;
}

bool fits_definition_and_reruns(storage::Reader& reader, const JobQuery& query,
                                const storage::JobLine& line) {
  return query.fits(line) && has_fitting_definition(reader, query, line.id) &&
         (!query.has_rerun || *query.has_rerun == has_rerun(reader, line.id));
}

/// Adds what `list` makes of the lines, in their order, until there are `limit` jobs.
void add_jobs(std::vector<ListedJob>& jobs, std::size_t limit, storage::Reader& reader,
              const std::vector<storage::JobLine>& lines,
              const std::function<std::optional<ListedJob>(const storage::JobLine&)>& list) {
  std::map<std::size_t, std::optional<ListedJob>> early;  // These are ahead of an unread line.
  std::size_t next = 0;
  const auto read = [&](std::size_t at) {
    early.emplace(at, list(lines[at]));
    for (auto job = early.begin(); job != early.end() && job->first == next; ++next) {
      if (job->second && jobs.size() < limit) jobs.push_back(*std::move(job->second));
      job = early.erase(job);
    }
  };
  reader.read_each(lines.size(), read, [&] { return jobs.size() == limit; });
}

bool has_wanted_class(const JobQuery& query, const ListedError& error) {
  return query.error_class.empty() || error_class(error.code, error.message) == query.error_class;
}

std::optional<ListedError> matching_retry(storage::Reader& reader, const JobQuery& query,
                                          engine::JobId id) {
  const auto loaded = reader.find(id);
  if (!loaded) return std::nullopt;
  return find_retrying_step(reader, *loaded, [&query](const ListedError& error) {
    if (!has_wanted_class(query, error)) return false;
    return std::ranges::all_of(query.retry_tags, [&error](const std::string& tag) {
      return tag == engine::tag_text(engine::error_tag, error.code) ||
             tag == engine::tag_text(engine::failed_step_tag, error.step_type) ||
             tag == engine::tag_text(engine::failed_connection_tag, error.connection);
    });
  });
}

storage::FoundJobs next_lines(storage::Reader& reader, const JobQuery& query, PageAsked asked,
                              std::size_t examined_max) {
  if (!query.is_search()) {
    storage::FoundJobs found{.lines = reader.page(query.filter, asked.before, asked.limit)};
    found.examined = found.lines.size();
    return found;
  }
  if (query.before && (!asked.before || *query.before < *asked.before)) asked.before = query.before;
  return reader.search({.filter = query.filter,
                        .tags = query.tags,
                        .from = query.from,
                        .before = asked.before,
                        .limit = asked.limit,
                        .examined_max = examined_max});
}

/// Empty: all tenants at once. Tags are indexed by tenant, so a few tenants are searched one by
/// one.
std::set<std::string> tenants_to_search(const Scope& scope, const JobQuery& query) {
  constexpr std::size_t few = 100;
  std::set<std::string> tenants(scope.caller.tenants.begin(), scope.caller.tenants.end());
  if (!tenants.empty() || query.tags.empty()) return tenants;
  for (const auto& line : scope.host.reader().tenants("", few + 1)) tenants.insert(line.name);
  if (tenants.size() > few) tenants.clear();
  return tenants;
}

}  // namespace

JobPage page_of(runtime::Host& host, JobQuery query, PageAsked asked) {
  constexpr std::size_t lines_at_once = 200;
  constexpr std::size_t reads_per_tree = 4;
  const std::size_t examined_max = query.is_search() ? 10'000 : 20'000;
  const std::vector<JobWord> words = query.filter.words;
  const auto named = std::ranges::count_if(words, is_told_late);
  const bool tells_apart = named > 0 && named < std::ssize(told_late);
  if (tells_apart) std::ranges::copy(told_late, std::back_inserter(query.filter.words));
  const bool needs_error = !query.error_class.empty();
  const bool sifts = tells_apart || query.needs_definition() || !query.prefix.empty() ||
                     needs_error || query.unsettled_at || query.retrying ||
                     query.has_rerun.has_value();
  std::size_t trees_read = 0;
  const auto list = [&](const storage::JobLine& line) -> std::optional<ListedJob> {
    if (!fits_definition_and_reruns(host.reader(), query, line)) return std::nullopt;
    ListedJob job{.line = line};
    if (query.retrying) job.error = matching_retry(host.reader(), query, line.id);
    const bool is_selected = !query.retrying || job.error;
    const bool explains = asked.explained || needs_error;
    const bool looks =
        (explains && has_explanation(line.head)) || (tells_apart && is_told_late(line.head.word));
    if (is_selected && looks) look_at(host, job, explains);
    if (query.retrying || needs_error) ++trees_read;
    if (!has_wanted_class(query, job.error.value_or(ListedError{}))) return std::nullopt;
    const bool fits = !tells_apart || std::ranges::count(words, job.line.head.word) > 0;
    return is_selected && fits ? std::optional(std::move(job)) : std::nullopt;
  };
  JobPage page;
  for (std::size_t examined = 0; page.jobs.size() < asked.limit;) {
    const std::size_t open = asked.limit - page.jobs.size();
    const std::size_t wanted = sifts ? std::max(open, lines_at_once) : open;
    const storage::FoundJobs found = next_lines(
        host.reader(), query, {.before = asked.before, .limit = wanted}, examined_max - examined);
    add_jobs(page.jobs, asked.limit, host.reader(), found.lines, list);
    if (page.jobs.size() == asked.limit) return page;
    examined += reads_per_tree * std::exchange(trees_read, 0);
    if (!found.looked_to && found.lines.size() < wanted) break;
    asked.before = found.looked_to ? *found.looked_to : found.lines.back().id;
    examined += found.examined;
    if (examined >= examined_max) {
      page.looked_to = asked.before;
      break;
    }
  }
  return page;
}

JobPage page_for(const Scope& scope, JobQuery query, PageAsked asked) {
  if (!query.all_tenants) return page_of(scope.host, std::move(query), asked);
  const std::set<std::string> tenants = tenants_to_search(scope, query);
  query.filter.tenant.clear();
  if (tenants.empty()) return page_of(scope.host, std::move(query), asked);
  JobPage all;
  for (const std::string& tenant : tenants) {
    query.filter.tenant = tenant;
    JobPage page = page_of(scope.host, query, {.before = asked.before, .limit = asked.limit});
    std::ranges::move(page.jobs, std::back_inserter(all.jobs));
    all.looked_to = std::max(all.looked_to, page.looked_to);
  }
  // Where one tenant's search stopped early, the next page starts there for all of them.
  std::erase_if(all.jobs, [&all](const ListedJob& job) { return job.line.id < all.looked_to; });
  std::ranges::sort(all.jobs, [](const ListedJob& one, const ListedJob& other) {
    return one.line.id > other.line.id;
  });
  if (all.jobs.size() > asked.limit) all.jobs.resize(asked.limit);
  scope.host.reader().read_each(asked.explained ? all.jobs.size() : 0, [&](std::size_t at) {
    ListedJob job = all.jobs[at];
    if (has_explanation(job.line.head)) look_at(scope.host, job, true);
    all.jobs[at] = std::move(job);
  });
  return all;
}

std::optional<ListedJob> explained_job(runtime::Host& host, engine::JobId id) {
  const auto loaded = engine::unless_damaged(host.reader().find(id));
  if (!loaded) return std::nullopt;
  ListedJob job;
  job.line.id = id;
  job.line.head = loaded->head;
  if (has_explanation(job.line.head)) look_at(host, job, true);
  return job;
}

}  // namespace stepd::http
