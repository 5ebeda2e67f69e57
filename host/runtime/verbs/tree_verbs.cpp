#include "host/runtime/verbs/tree_verbs.hpp"

#include <algorithm>
#include <deque>
#include <optional>
#include <string>
#include <utility>

#include "host/flow/functions/rerun_plan.hpp"
#include "host/model/codec.hpp"
#include "host/rules/body_rules.hpp"
#include "host/rules/function_rules.hpp"
#include "host/rules/step_bodies.hpp"
#include "host/runtime/verbs/permit_loan.hpp"
#include "host/runtime/verbs/step_path.hpp"

namespace stepd::runtime {
namespace {

using engine::JobId;
using engine::JobState;
using engine::Refused;
using engine::Verb;
using engine::Verdict;

constexpr std::size_t bodies_per_batch = 256;

bool may_involve_bodies(const Verb& verb) {
  using Kind = Verb::Kind;
  if (verb.kind == Kind::rerun) return verb.step.find('[') != std::string::npos;
  return verb.kind == Kind::undo || verb.kind == Kind::priority || verb.kind == Kind::retry ||
         verb.kind == Kind::skip || verb.kind == Kind::resolve || verb.kind == Kind::abandon;
}

bool has_step_to_retry(const JobState& job, const Verb& retry) {
  return !job.quarantine && std::ranges::any_of(job.progress.active, [&](engine::StepIndex step) {
    return engine::is_stuck(job.steps[step]) || engine::accepts_waiting_function(job, step, retry);
  });
}

/// The host could not record the verb, whatever the job's state.
bool is_host_trouble(const Verdict& verdict) {
  using Why = Refused::Why;
  const auto* refused = std::get_if<Refused>(&verdict);
  return refused != nullptr && (refused->why == Why::not_stored || refused->why == Why::ending ||
                                refused->why == Why::unsure || refused->why == Why::held_elsewhere);
}

Refused unfinished(JobId job, const std::string& cause) {
  return {Refused::Why::unsure, "the request may not have reached job " + engine::to_text(job) +
                                    " and all its bodies (" + cause +
                                    "); repeat it with the same request id"};
}

class TreeVerb {
 public:
  TreeVerb(storage::Reader& reader, const AskJobs& ask) : reader_(reader), ask_(ask) {}

  /// Absent: the verb is for this job alone.
  std::optional<Verdict> act(JobId id, Verb verb) {
    std::optional<JobState> job = state_of(id);
    if (!job) return std::nullopt;
    if (verb.kind == Verb::Kind::undo) return refusal_of_undo(*job);
    if (verb.kind == Verb::Kind::rerun) return rerun_from_operation(*job, std::move(verb));
    if (!engine::has_any_bodies(*job)) return std::nullopt;
    if (verb.kind == Verb::Kind::priority) return change_priority(id, verb);
    if (verb.step.empty()) return ask_job(*job, verb);
    auto found = find_step_by_path(reader_, *job, verb);
    if (auto* refused = std::get_if<Refused>(&found)) return std::move(*refused);
    auto& place = std::get<StepPlace>(found);
    const std::string path = std::exchange(verb.step, std::move(place.step));
    if (place.job == id) return ask_job(*job, verb);
    const std::optional<JobState> body = state_of(place.job);
    Verdict verdict = body ? ask_job(*body, verb) : ask_({place.job}, verb).front();
    auto* refused = std::get_if<Refused>(&verdict);
    if (!refused || refused->why != Refused::Why::wrong_state) return verdict;
    // The body's own advice, such as a rerun, would be refused as well.
    const std::string fact = body && body->settled ? "its iteration has ended" : refused->message;
    refused->message = "step " + path + " of job " + engine::to_text(id) + ": " + fact;
    refused->hints = {{"show_why", engine::to_text(id)}};
    return verdict;
  }

  /// An outage leaves thousands of retrying trees, so their retries share commits (R10).
  std::vector<Verdict> retry_together(const std::vector<JobId>& jobs, Verb verb) {
    std::vector<Verdict> verdicts(jobs.size());
    std::optional<std::string> trouble;
    try {
      for (const JobId id : jobs) {
        if (const auto job = state_of(id)) add_stuck_bodies(*job, verb);
      }
      verb.reaches_bodies = true;
      verdicts = ask_(jobs, verb);
      trouble = retry_stuck_bodies(std::move(verb));
    } catch (const storage::StoreError& error) {
      trouble = error.what();
    }
    if (!trouble) return verdicts;
    for (std::size_t at = 0; at < jobs.size(); ++at) verdicts[at] = unfinished(jobs[at], *trouble);
    return verdicts;
  }

 private:
  Verdict ask_job(const JobState& job, const Verb& verb) {
    return verb.kind == Verb::Kind::retry ? retry(job, verb) : ask_({job.id}, verb).front();
  }

  /// The job's own rules refuse one that cannot be rerun from any step (J5).
  std::optional<Verdict> rerun_from_operation(const JobState& job, Verb verb) {
    const engine::JobDefinition& definition = *job.definition;
    if (!job.settled || definition.enclosure || undone_job(definition)) return std::nullopt;
    auto planned = flow::plan_rerun(reader_, job, verb.step);
    if (auto* refused = std::get_if<Refused>(&planned)) return std::move(*refused);
    verb.kept = std::get<engine::KeptOperations>(std::move(planned));
    return ask_({job.id}, verb).front();
  }

  /// The host answers for a job that is missing or unreadable.
  std::optional<JobState> state_of(JobId id) try {
    const auto loaded = reader_.find(id);
    return loaded ? std::optional(engine::fold(*loaded)) : std::nullopt;
  } catch (const engine::UnreadableRecord&) {
    return std::nullopt;
  }

  std::optional<Verdict> refusal_of_undo(const JobState& body) {
    const std::optional<engine::Enclosure>& enclosure = body.definition->enclosure;
    if (enclosure && enclosure->is_in_cleanup) {
      return Refused{.why = Refused::Why::wrong_state,
                     .message = "job " + engine::to_text(body.id) +
                                " runs a part of a compensate or finally, which is never undone"};
    }
    const auto job = enclosure ? reader_.find(enclosure->outermost) : std::nullopt;
    if (!job || engine::is_settled(job->head.word)) return std::nullopt;
    const std::string id = engine::to_text(job->id);
    return Refused{Refused::Why::wrong_state,
                   "job " + engine::to_text(body.id) + " runs a part of job " + id +
                       ", which has not settled, and cannot be undone alone; cancel that job",
                   {{"cancel_job", id}}};
  }

  /// Two requests at once may overwrite each other's bodies, so the one that finds the job with
  /// another priority afterwards visits them again with that.
  Verdict change_priority(JobId id, Verb verb) {
    constexpr int visits_max = 4;
    Verdict verdict = ask_({id}, verb).front();
    if (std::holds_alternative<Refused>(verdict)) return verdict;
    for (int visit = 0; visit < visits_max; ++visit) {
      const std::optional<JobState> job = state_of(id);
      if (!job || (visit != 0 && job->priority == verb.priority)) break;
      if (std::exchange(verb.priority, job->priority) != job->priority) verb.request_id += "+";
      if (auto trouble = spread_priority(*job, verb)) return unfinished(id, *trouble);
    }
    return verdict;
  }

  /// A body that starts later inherits its parent's priority, so parents are changed first.
  std::optional<std::string> spread_priority(const JobState& job, const Verb& verb) {
    for (add_bodies_of(job); !unvisited_.empty();) {
      const std::vector<JobId> batch = take_batch(unvisited_);
      if (auto trouble = ask_bodies(batch, verb)) return trouble;
      for (const JobId each : batch) {
        if (const auto body = state_of(each)) add_bodies_of(*body);
      }
    }
    return std::nullopt;
  }

  /// When the job recorded this request; the end of time if it has not.
  engine::TimePoint first_asked_at(const JobState& job, const Verb& verb) {
    auto asked_at = engine::TimePoint::max();
    const auto loaded =
        job.request_ids.contains(verb.request_id) ? reader_.find(job.id) : std::nullopt;
    if (!loaded) return asked_at;
    static_cast<void>(
        engine::fold(*loaded, [&](const JobState& then, const engine::JournalRow& row) {
          if (then.request_ids.contains(verb.request_id)) asked_at = std::min(asked_at, row.at);
        }));
    return asked_at;
  }

  /// The bodies are read first, because the job refuses a retry that changes no step.
  Verdict retry(const JobState& job, Verb verb) {
    add_stuck_bodies(job, verb);
    verb.reaches_bodies = !stuck_.empty();
    Verdict verdict = ask_({job.id}, verb).front();
    if (std::holds_alternative<Refused>(verdict)) return verdict;
    if (auto trouble = retry_stuck_bodies(std::move(verb))) return unfinished(job.id, *trouble);
    return verdict;
  }

  /// A repeat must not retry what has failed since the request was first made (O1).
  void add_stuck_bodies(const JobState& job, const Verb& verb) {
    const engine::TimePoint asked_at = first_asked_at(job, verb);
    for (add_bodies_of(job, verb.step); !unvisited_.empty(); unvisited_.pop_front()) {
      const std::optional<JobState> body = state_of(unvisited_.front());
      if (!body) continue;
      if (has_step_to_retry(*body, verb) && body->last_at <= asked_at) stuck_.push_back(body->id);
      add_bodies_of(*body);
    }
  }

  /// Returns the host's trouble, if any.
  std::optional<std::string> retry_stuck_bodies(Verb verb) {
    verb.step.clear();
    verb.reaches_bodies = false;
    verb.from_ancestor = true;
    while (!stuck_.empty()) {
      if (auto trouble = ask_bodies(take_batch(stuck_), verb)) return trouble;
    }
    return std::nullopt;
  }

  /// Of all steps, unless one is named.
  void add_bodies_of(const JobState& job, const std::string& only = {}) {
    for (engine::StepIndex step = 0; step < job.steps.size(); ++step) {
      const engine::StepDefinition& definition = job.definition->steps[step];
      if (!engine::has_bodies(job, step) || !job.steps[step].children.open) continue;
      if (!only.empty() && only != definition.id) continue;
      const std::vector<JobId> bodies = reader_.unsettled_children(job.id, step);
      unvisited_.insert(unvisited_.end(), bodies.begin(), bodies.end());
    }
  }

  static std::vector<JobId> take_batch(std::deque<JobId>& jobs) {
    const auto end =
        jobs.begin() + static_cast<std::ptrdiff_t>(std::min(jobs.size(), bodies_per_batch));
    std::vector<JobId> batch(jobs.begin(), end);
    jobs.erase(jobs.begin(), end);
    return batch;
  }

  /// Returns the host's trouble, if any. A body that has moved on meanwhile may refuse.
  std::optional<std::string> ask_bodies(std::vector<JobId> bodies, const Verb& verb) {
    const std::vector<Verdict> verdicts = ask_(std::move(bodies), verb);
    const auto trouble = std::ranges::find_if(verdicts, is_host_trouble);
    if (trouble == verdicts.end()) return std::nullopt;
    return std::get<Refused>(*trouble).message;
  }

  storage::Reader& reader_;
  const AskJobs& ask_;
  std::deque<JobId> unvisited_;
  std::deque<JobId> stuck_;
};

std::optional<Verdict> act_on_tree(storage::Reader& reader, const AskJobs& ask, JobId job,
                                   const Verb& verb) try {
  return TreeVerb(reader, ask).act(job, verb);
} catch (const engine::UnreadableRecord& error) {
  return Refused{Refused::Why::unreadable,
                 "a body of job " + engine::to_text(job) + " cannot be read: " + error.what()};
} catch (const storage::StoreError& error) {
  return unfinished(job, error.what());
}

std::vector<Verdict> act_on_each(storage::Reader& reader, const AskJobs& ask,
                                 std::vector<JobId> jobs, const Verb& verb) {
  if (!may_involve_bodies(verb)) return ask(std::move(jobs), verb);
  if (verb.from_ancestor) return TreeVerb(reader, ask).retry_together(jobs, verb);
  std::vector<Verdict> verdicts(jobs.size());
  std::vector<JobId> alone;  // these share their commits
  std::vector<std::size_t> places;
  for (std::size_t at = 0; at < jobs.size(); ++at) {
    if (auto verdict = act_on_tree(reader, ask, jobs[at], verb)) {
      verdicts[at] = *std::move(verdict);
    } else {
      alone.push_back(jobs[at]);
      places.push_back(at);
    }
  }
  if (alone.empty()) return verdicts;
  std::vector<Verdict> answers = ask(std::move(alone), verb);
  for (std::size_t at = 0; at < places.size(); ++at) verdicts[places[at]] = std::move(answers[at]);
  return verdicts;
}

/// The verb stays accepted if this fails, and the parent lends its permit when it next looks.
void try_to_borrow_permit(storage::Reader& reader, const AskJobs& ask, JobId undo) try {
  borrow_permit(reader, ask, undo);
} catch (const engine::UnreadableRecord&) {
  return;
} catch (const storage::StoreError&) {
  return;
}

}  // namespace

std::vector<Verdict> act_on_trees(storage::Reader& reader, const AskJobs& ask,
                                  std::vector<JobId> jobs, const Verb& verb) {
  std::vector<Verdict> verdicts = act_on_each(reader, ask, std::move(jobs), verb);
  for (const Verdict& verdict : verdicts) {
    const auto* accepted = std::get_if<engine::Accepted>(&verdict);
    if (accepted && accepted->job != JobId{}) try_to_borrow_permit(reader, ask, accepted->job);
  }
  return verdicts;
}

}  // namespace stepd::runtime
