#include "tests/flow/tree_judge.hpp"

#include <algorithm>

#include "host/core/rules/resolution.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "host/core/rules/why.hpp"
#include "model/flow.hpp"
#include "model/names.hpp"

namespace stepd::flow_tests {

using namespace engine;

constexpr std::size_t listed_max = 10'000;

void TreeJudge::asked(JobId job, const Verb& verb) {
  if (verb.kind == Verb::Kind::resume || verb.kind == Verb::Kind::cancel) paused_.erase(job);
}

void TreeJudge::accepted(JobId job, const Verb& verb, JobId made) {
  if (made != JobId{}) {
    (verb.kind == Verb::Kind::rerun ? reruns_ : undos_).insert(made);
  }
  if (verb.kind == Verb::Kind::pause) paused_.insert(job);
  if (verb.kind == Verb::Kind::skip) skipped_.emplace(job, verb.step);
}

void TreeJudge::check_start(const CallRequest& call, const std::string& name) const {
  const bool executes = call.phase == Phase::execute;
  bool passes = true;  // No job between has a pivot (F8) or is a cleanup body (G1, G2).
  std::string step = call.step;
  for (JobState job = state_of(call.id.job);;) {
    // A rollback from above ends a body's own pause, and so does a lost race.
    const bool has_lost = job.cause && job.cause->error.code == not_needed_code;
    if (paused_.contains(job.id) && !has_lost && !is_below_rollback(job)) {
      throw Breach("B1: " + name + " starts during a pause");
    }
    if (executes && passes && turned_back_.contains(job.id)) {
      throw Breach("B1: " + name + " goes forward during a rollback");
    }
    if (executes && passes && skipped_.contains({job.id, step})) {
      throw Breach("B1: " + name + " starts after a skip");
    }
    const std::optional<ParentLink> parent = job.definition->parent;
    if (!parent) return;
    passes = passes && !is_cleanup(*job.definition) &&
             std::ranges::none_of(job.definition->steps, &StepDefinition::pivot);
    job = state_of(parent->job);
    step = job.definition->steps[parent->step].id;
  }
}

void TreeJudge::check_attention(JobId job) const {
  const JobId top = path_to(job, "").first;
  const std::vector<storage::JobLine> listed = reader_.page({.attention = true}, {}, listed_max);
  if (std::ranges::count(listed, top, &storage::JobLine::id) == 0) {
    throw Breach("B2: a step is parked, and the top of its tree needs no attention");
  }
}

void TreeJudge::check_end(const std::vector<storage::JobLine>& jobs, const Ledger& ledger) const {
  const auto run = std::ranges::find_if(jobs, [this](const storage::JobLine& line) {
    return !undone_job(*state_of(line.id).definition);
  });
  ledger.require_ended_as(std::string(name_of(run->head.word)));
  const std::string last = ending_of(jobs.front().id);
  if (last.starts_with("succeeded")) return;
  ledger.require_rolled_back();
  const bool lists_left = last.starts_with("failed") && last.find(" left:") != std::string::npos;
  // A compensation that is skipped while it runs may still do its work.
  const bool was_skipped = ledger.trace().find("left:") != std::string::npos && undos_.empty();
  if (lists_left != (ledger.has_left() || was_skipped)) {
    throw Breach("F7: the job is wrong about what it has left: " + last);
  }
}

bool TreeJudge::has_timed_out() const {
  const storage::JobFilter filter{.words = {JobWord::failed, JobWord::compensated}, .body = true};
  return std::ranges::any_of(reader_.page(filter, {}, listed_max), [this](const auto& line) {
    return state_of(line.id).cause.value_or(Cause{}).error.code == timed_out_code;
  });
}

void TreeJudge::check_counts() const {
  const auto has_failed = [this](JobId undo) {
    return word_of(state_of(undo)) != JobWord::compensated;
  };
  const auto failed_undos = static_cast<std::size_t>(std::ranges::count_if(undos_, has_failed));
  const std::size_t counted =
      reader_.page({.body = false, .successful_undo = false}, {}, listed_max).size();
  if (counted != 1 + reruns_.size() + failed_undos) {
    throw Breach("B3: the store counts " + std::to_string(counted) + " jobs");
  }
}

std::string TreeJudge::ending_of(JobId id) const {
  const JobState job = state_of(id);
  std::string ending = std::string(name_of(word_of(job))) + " ";
  ending += job.cause ? job.cause->error.code
                      : std::get<text::JsonText>(job_output(job, Limits{}.output_bytes_max)).text();
  for (StepIndex step = 0; step < job.steps.size(); ++step) {
    if (!std::holds_alternative<Left>(job.steps[step].condition)) continue;
    ending.append(" left:").append(job.definition->steps[step].id);
  }
  return ending;
}

std::vector<JobId> TreeJudge::unsettled_trees() const {
  std::vector<JobId> jobs;
  for (const storage::JobLine& line : reader_.page({.body = false}, {}, listed_max)) {
    if (!is_settled(line.head.word)) jobs.push_back(line.id);
  }
  for (std::size_t at = 0; at < jobs.size(); ++at) {
    for (const storage::ChildLine& child : reader_.children(jobs[at], std::nullopt, listed_max)) {
      if (!is_name_of_undo(child.key)) jobs.push_back(child.job);
    }
  }
  return jobs;
}

std::vector<JobState> TreeJudge::bodies_below(JobId job) const {
  std::vector<JobState> bodies;
  for (const storage::ChildLine& child : reader_.children(job, std::nullopt, listed_max)) {
    if (child.outcome) continue;
    bodies.push_back(state_of(child.job));
    for (JobState& below : bodies_below(child.job)) bodies.push_back(std::move(below));
  }
  return bodies;
}

std::pair<JobId, std::string> TreeJudge::path_to(JobId job, std::string step) const {
  const std::optional<ParentLink> link = state_of(job).definition->parent;
  if (!link) return {job, std::move(step)};
  const std::size_t digits = link->key.find_first_of("0123456789");
  const std::string index = digits == std::string::npos
                                ? ""
                                : "[" + std::to_string(std::stoul(link->key.substr(digits))) + "]";
  return path_to(link->job,
                 state_of(link->job).definition->steps[link->step].id + index + "." + step);
}

JobState TreeJudge::state_of(JobId job) const {
  return fold(reader_.find(job).value_or(LoadedJob{}));
}

bool TreeJudge::is_below_rollback(const JobState& job) const {
  const std::optional<ParentLink>& parent = job.definition->parent;
  return parent && (turned_back_.contains(parent->job) || is_below_rollback(state_of(parent->job)));
}

}  // namespace stepd::flow_tests
