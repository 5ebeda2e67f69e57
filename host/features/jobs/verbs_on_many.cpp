#include <algorithm>
#include <boost/json.hpp>
#include <map>
#include <set>
#include <span>
#include <utility>

#include "base/http/text.hpp"
#include "host/core/rules/job_state.hpp"
#include "host/features/definitions/named_jobs.hpp"
#include "host/features/doctor/upkeep.hpp"
#include "host/features/jobs/job_page.hpp"
#include "host/features/jobs/labels/error_class.hpp"
#include "host/features/jobs/reruns/prepared_reruns.hpp"
#include "host/features/jobs/search/reruns.hpp"
#include "host/features/jobs/verb_body.hpp"
#include "host/features/jobs/verbs_of_jobs.hpp"
#include "host/features/quotas/quota_checks.hpp"
#include "host/features/routes.hpp"
#include "model/codec.hpp"
#include "model/dtm_key.hpp"
#include "model/names.hpp"

namespace stepd::http {
namespace {

using engine::JobId;
using engine::Verb;

constexpr std::size_t jobs_max = 100'000;  // of one request
constexpr std::size_t matches_per_page = 1000;
constexpr std::size_t verbs_per_commit = 256;  // one commit carries them all

/// What the verb takes where it is about one job; a delete has no body there.
const boost::json::value& body_schema_of(std::string_view verb) {
  const std::string path = "/v1/jobs/{id}:" + std::string(verb);
  const auto& all = operations::all();
  const auto own = std::ranges::find(all, path, &operations::Operation::path);
  return own == all.end() ? operations::operation("cancel_job").body : own->body;
}

Verb verb_of(const Scope& scope, const api::ActOnJobsRequest& request) {
  const api::ActOnJobs& body = request.body;
  std::vector<std::string_view> of_bulk{"verb", "filter", "expect"};
  if (body.verb == "rerun") of_bulk.emplace_back("even_if_rerun");
  check_body(request.body_text, body_schema_of(body.verb), of_bulk);
  if (body.failed == true && body.even_if_rerun == true) {
    invalid("not_allowed", "/even_if_rerun",
            "cannot be combined with failed: a job is resumed once, so use failed on its rerun");
  }
  // NOLINTNEXTLINE(bugprone-unchecked-optional-access): the schema lists the verbs
  return verb_in(scope, body, engine::parse_verb(body.verb).value());
}

struct Matches {
  std::vector<JobId> jobs;
  std::set<JobId> two_phase;     // those that may be DTM's TCC and XA transactions
  std::vector<JobId> body_jobs;  // the bodies among them
  std::set<JobId> unsettled;     // the other jobs among them that have not settled
  std::size_t bodies = 0;        // this and the next count jobs that match but are left out (R2)
  std::size_t already_rerun = 0;
};

/// These verbs reach a body through its job.
bool leaves_bodies_out(Verb::Kind kind) {
  return kind == Verb::Kind::undo || kind == Verb::Kind::rerun || kind == Verb::Kind::remove;
}

/// All jobs that match, at one moment or in a few: what changes meanwhile is found out when each is
/// asked.
Matches matching(const Scope& scope, const JobQuery& query, Verb::Kind kind) {
  // Only a selected origin shows that its failed rerun was replaced by a later one (R2).
  if (kind == Verb::Kind::rerun && query.has_rerun.has_value()) {
    invalid("not_allowed", "/filter/has_rerun",
            "must be left out: a bulk rerun itself skips the jobs that a rerun has replaced");
  }
  Matches matches;
  std::optional<JobId> before;
  while (true) {
    const auto page = page_of(scope.host, query, {.before = before, .limit = matches_per_page});
    for (const ListedJob& job : page.jobs) {
      if (job.line.is_body && leaves_bodies_out(kind)) {
        ++matches.bodies;
        continue;
      }
      matches.jobs.push_back(job.line.id);
      if (job.line.is_body) {
        matches.body_jobs.push_back(job.line.id);
      } else if (!engine::is_settled(job.line.head.word)) {
        matches.unsettled.insert(job.line.id);
      }
      if (engine::is_dtm_key(job.line.key)) matches.two_phase.insert(job.line.id);
    }
    if (matches.jobs.size() > jobs_max) {
      refuse(422, "too_many_jobs",
             "more than " + std::to_string(jobs_max) +
                 " jobs match: narrow the filter, by state, name, tag or time");
    }
    if (page.jobs.size() < matches_per_page && !page.looked_to) return matches;
    before = page.looked_to ? page.looked_to : page.jobs.back().line.id;
  }
}

/// The verb does something to this body that the same verb for its job would not do (B1).
bool needs_own_verb(const engine::JobState& body, const Verb& verb) {
  if (!verb.step.empty()) {
    return !body.settled && engine::find_step(*body.definition, verb.step).has_value();
  }
  if (verb.kind == Verb::Kind::retry) return static_cast<bool>(body.quarantine);
  return body.has_own_pause && (verb.kind == Verb::Kind::pause || verb.kind == Verb::Kind::resume);
}

/// A job and its bodies often match together, above all when a body's trouble has risen (B2). A
/// step of a troubled body may be named like its loop, which must not be given up as a whole.
void ask_each_tree_once(Matches& matches, storage::Reader& reader, const Verb& verb) {
  if (matches.unsettled.empty()) return;
  std::set<JobId> covered;
  std::set<JobId> asked_below;
  reader.read_each(matches.body_jobs.size(), [&](std::size_t at) {
    const JobId id = matches.body_jobs[at];
    try {
      const auto loaded = reader.find(id);
      if (!loaded) return;
      const engine::JobState body = engine::fold(*loaded);
      const std::optional<engine::Enclosure>& enclosure = body.definition->enclosure;
      if (!enclosure || !matches.unsettled.contains(enclosure->outermost)) return;
      if (!needs_own_verb(body, verb)) {
        covered.insert(id);
      } else if (!verb.step.empty() && loaded->head.attention) {
        asked_below.insert(enclosure->outermost);
      }
    } catch (const engine::UnreadableRecord&) {
      return;  // The host answers for a damaged body.
    }
  });
  matches.bodies += std::erase_if(matches.jobs, [&](JobId id) { return covered.contains(id); });
  std::erase_if(matches.jobs, [&](JobId id) { return asked_below.contains(id); });
}

/// Returns the newest rerun that it saw, so that each commit can leave out what is rerun meanwhile.
JobId leave_out_already_rerun(Matches& matches, storage::Survey& survey, const Verb& verb) {
  const std::size_t matched = matches.jobs.size();
  const Reruns reruns(survey, matches.jobs, verb.request_id);
  matches.jobs = reruns.without_replaced(std::move(matches.jobs));
  matches.already_rerun = matched - matches.jobs.size();
  return reruns.newest();
}

/// Groups the newest of the jobs by their state and listed error, the largest group first (R15).
std::vector<api::ManyAnswersCause> causes_among(runtime::Host& host, std::vector<JobId> jobs) {
  constexpr std::size_t examined_max = 200;
  using Cause = std::tuple<std::string_view, std::string, std::string>;
  std::ranges::sort(jobs, std::ranges::greater{});
  std::vector<std::optional<ListedJob>> listed(std::min(jobs.size(), examined_max));
  host.reader().read_each(listed.size(),
                          [&](std::size_t at) { listed[at] = explained_job(host, jobs[at]); });
  std::map<Cause, std::size_t> counts;
  for (const std::optional<ListedJob>& job : listed) {
    if (!job) continue;
    const ListedError error = job->error.value_or(ListedError{});
    ++counts[{engine::name_of(job->line.head.word), code_with_class(error.code, error.message),
              error.step_type}];
  }
  std::vector<api::ManyAnswersCause> causes;
  causes.reserve(counts.size());
  for (const auto& [cause, count] : counts) {
    const auto& [state, error, step_type] = cause;
    causes.push_back({std::string(state), unless_empty(error), unless_empty(step_type), count});
  }
  std::ranges::stable_sort(causes, std::ranges::greater{},
                           [](const api::ManyAnswersCause& cause) { return cause.jobs.value; });
  return causes;
}

/// Of several runs of one key the latest alone is run again, or the work would be done for each.
void keep_latest_run(std::vector<JobId>& jobs, storage::Reader& reader,
                     const storage::JobFilter& filter) {
  const auto latest = reader.page(
      {.tenant = filter.tenant, .key = filter.key, .not_made_by = filter.not_made_by}, {}, 1);
  std::erase_if(jobs, [&](JobId id) { return latest.empty() || id != latest.front().id; });
}

bool is_of_the_host(engine::Refused::Why why) {
  using Why = engine::Refused::Why;
  return why == Why::not_stored || why == Why::ending || why == Why::unsure;
}

/// These verbs send jobs to their queues, which the oldest must reach first (Q16).
bool goes_oldest_first(Verb::Kind kind) {
  return kind == Verb::Kind::rerun || kind == Verb::Kind::resume || kind == Verb::Kind::retry ||
         kind == Verb::Kind::reschedule;
}

/// Asks the jobs one handful after the other and keeps what each was answered.
class Asking {
 public:
  Asking(const Scope& scope, const Verb& verb, const std::set<JobId>& two_phase)
      : scope_(scope), verb_(verb), two_phase_(two_phase) {}

  [[nodiscard]] std::vector<api::ManyAnswersJob> ask(std::vector<JobId> jobs) {
    if (goes_oldest_first(verb_.kind)) std::ranges::reverse(jobs);
    for (std::size_t at = 0; at < jobs.size() && !host_refuses_;) {
      at += ask_some(std::span(jobs).subspan(at, std::min(verbs_per_commit, jobs.size() - at)));
    }
    left_ = jobs.size() - accepted_ - refused_ - already_rerun_;
    if (goes_oldest_first(verb_.kind)) std::ranges::reverse(results_);
    return std::move(results_);
  }

  [[nodiscard]] std::size_t accepted() const { return accepted_; }
  [[nodiscard]] std::size_t refused() const { return refused_; }
  /// Left out, because another request has rerun them since they were selected (R2).
  [[nodiscard]] std::size_t already_rerun() const { return already_rerun_; }
  /// Not asked, because the host takes nothing in just now.
  [[nodiscard]] std::size_t left() const { return left_; }

 private:
  /// This is what a job's own record means for the verb.
  struct Checked {
    std::optional<Problem> problem{};
    std::shared_ptr<const engine::JobDefinition> replacement{};  // The verbs share it (V4).
  };

  /// The verb's output, if it has one, must be what the job's step promises.
  [[nodiscard]] Checked check(JobId id) const try {
    if (!verb_.latest && verb_.output.empty()) return {};
    const auto job = scope_.host.reader().find(id);
    if (!verb_.latest) return {.problem = job ? output_problem(scope_, *job, verb_) : std::nullopt};
    if (!job) refuse(404, "not_found", "there is no job " + engine::to_text(id) + " any more");
    return {.replacement = with_latest_workflow(scope_, *job, verb_).replacement};
  } catch (const Refusal& refusal) {
    return {.problem = refusal.problem};
  }

  /// Returns how many of the first jobs it has dealt with.
  std::size_t ask_some(std::span<const JobId> ids) {
    constexpr std::size_t replaced_bytes_max = std::size_t{4} << 20U;
    std::vector<Checked> checked(ids.size());
    std::size_t bytes = 0;
    const auto read = [&](std::size_t at) {
      checked[at] = check(ids[at]);
      if (checked[at].replacement) bytes += engine::encode(*checked[at].replacement).size();
    };
    const std::size_t count = scope_.host.reader().read_each(
        ids.size(), read, [&] { return bytes >= replaced_bytes_max; });
    std::vector<JobId> jobs;
    engine::PreparedReruns replaced;
    for (std::size_t at = 0; at < count; ++at) {
      const auto& [problem, replacement] = checked[at];
      if (problem) record_refused(ids[at], *problem);
      if (problem || (!verb_.latest && is_refused_for_dtm(ids[at]))) continue;
      jobs.push_back(ids[at]);
      if (replacement) replaced[ids[at]].replacement = replacement;
    }
    Verb verb = verb_;
    if (verb_.latest) verb.prepared = std::make_shared<engine::PreparedReruns>(std::move(replaced));
    const auto verdicts = act_prepared(scope_, jobs, verb, RerunOf::filter);
    const bool reruns = verb_.kind == Verb::Kind::rerun;
    const auto new_keys = reruns ? have_new_keys(scope_, verdicts) : std::vector<bool>();
    for (std::size_t at = 0; at < jobs.size(); ++at) {
      record(jobs[at], verdicts.at(at), reruns && new_keys[at]);
    }
    return count;
  }

  bool is_refused_for_dtm(JobId id) {
    const auto job = two_phase_.contains(id) ? scope_.host.reader().find(id) : std::nullopt;
    try {
      const auto refused = job ? decide_for_dtm(scope_, *job, verb_) : std::nullopt;
      if (refused) record(id, *refused);
      return refused.has_value();
    } catch (const Refusal& refusal) {
      record_refused(id, refusal.problem);
      return true;
    }
  }

  void record(JobId id, const engine::Verdict& verdict, bool has_new_keys = false) {
    if (const auto* refused = std::get_if<engine::Refused>(&verdict)) {
      if (refused->why == engine::Refused::Why::already_rerun) {
        ++already_rerun_;
        return;
      }
      // A retrying job that has settled since it was selected needs no retry (R10).
      if (verb_.from_ancestor && refused->why == engine::Refused::Why::wrong_state) {
        record(id, engine::Accepted{.changed = false});
        return;
      }
      host_refuses_ = host_refuses_ || is_of_the_host(refused->why);
      return record_refused(id, problem_of(scope_.host, *refused));
    }
    ++accepted_;
    const auto& [made, changed] = std::get<engine::Accepted>(verdict);
    api::ManyAnswersJob result{.id = engine::to_text(id), .accepted = true, .changed = changed};
    if (made != JobId{}) result.job = engine::to_text(made);
    if (verb_.kind == Verb::Kind::rerun) result.new_keys = has_new_keys;
    results_.push_back(std::move(result));
  }

  void record_refused(JobId id, const Problem& problem) {
    ++refused_;
    results_.push_back({.id = engine::to_text(id), .code = problem.code, .detail = problem.detail});
  }

  const Scope& scope_;
  const Verb& verb_;
  const std::set<JobId>& two_phase_;
  std::vector<api::ManyAnswersJob> results_;
  std::size_t accepted_ = 0;
  std::size_t refused_ = 0;
  std::size_t already_rerun_ = 0;
  std::size_t left_ = 0;
  bool host_refuses_ = false;
};

/// Retrying jobs recover by themselves while an operator confirms their count (R10).
void require_expected(std::size_t matched, const JobQuery& query, std::int64_t expected) {
  if (std::cmp_equal(matched, expected)) return;
  if (query.retrying && std::cmp_less(matched, expected)) return;
  refuse(409, "count_differs",
         std::to_string(matched) + (matched == 1 ? " job matches" : " jobs match") + ", and " +
             std::to_string(expected) + (expected == 1 ? " was" : " were") +
             " expected; nothing was done: look again, and ask with the new count");
}

}  // namespace

api::ManyAnswers act_on_jobs(const Scope& scope, const api::ActOnJobsRequest& request) {
  Verb verb = verb_of(scope, request);
  require_priority_within_quota(scope, request.tenant, verb.priority);
  const auto expected = request.body.expect;
  JobQuery query = job_query_of(scope, request.tenant, request.body.filter);
  storage::JobFilter& filter = query.filter;
  filter.not_made_by = verb.request_id;  // or a repeat would find what the first one has made
  // A retry of retrying jobs must not also wake their sleeps and waits.
  verb.from_ancestor = query.retrying && verb.kind == Verb::Kind::retry && verb.step.empty();
  Matches matches = matching(scope, query, verb.kind);
  if (verb.kind == Verb::Kind::rerun && request.body.even_if_rerun != true) {
    verb.newest_rerun_seen = leave_out_already_rerun(matches, *scope.settings.survey, verb);
  }
  ask_each_tree_once(matches, scope.host.reader(), verb);
  std::vector<JobId>& jobs = matches.jobs;
  if (verb.kind == Verb::Kind::rerun && !filter.key.empty()) {
    keep_latest_run(jobs, scope.host.reader(), filter);
  }
  // A job goes before its undo, or the undos of its bodies would be kept for its sake (F7).
  if (verb.kind == Verb::Kind::remove) {
    std::ranges::reverse(jobs);
    if (expected && scope.settings.upkeep != nullptr) {
      scope.settings.upkeep->claim_job_files(request.tenant);
    }
  }
  if (expected) require_expected(jobs.size(), query, *expected);

  Asking asking(scope, verb, matches.two_phase);
  api::ManyAnswers answers{.verb = std::string(engine::name_of(verb.kind)),
                           .request_id = verb.request_id,
                           .carried_out = expected.has_value()};
  if (expected) {
    answers.jobs = asking.ask(jobs);
  } else {
    answers.causes = causes_among(scope.host, jobs);
  }
  answers.matched = jobs.size() - asking.already_rerun();
  answers.left_out = {matches.bodies, matches.already_rerun + asking.already_rerun()};
  answers.accepted = asking.accepted();
  answers.refused = asking.refused();
  answers.left = asking.left();
  if (verb.kind == Verb::Kind::remove && expected) {
    scope.settings.note("jobs deleted count=" + std::to_string(asking.accepted()) +
                        " tenant=" + request.tenant + " actor=" + in_quotes(verb.actor));
  }
  return answers;
}

}  // namespace stepd::http
