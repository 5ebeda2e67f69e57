#include "host/core/runtime/verbs/tree_verbs.hpp"

#include <algorithm>
#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "host/core/flow/functions/rerun_plan.hpp"
#include "host/core/rules/body_rules.hpp"
#include "host/core/rules/function_rules.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "host/core/runtime/verbs/permit_loan.hpp"
#include "host/core/runtime/verbs/step_path.hpp"
#include "model/codec.hpp"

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

/// The host answers for a job that is missing or unreadable.
std::optional<JobState> state_of(storage::Reader& reader, JobId id) try {
  const auto loaded = reader.find(id);
  return loaded ? std::optional(engine::fold(*loaded)) : std::nullopt;
} catch (const engine::UnreadableRecord&) {
  return std::nullopt;
}

/// Of all steps, unless one is named.
std::vector<JobId> bodies_of(storage::Reader& reader, const JobState& job,
                             const std::string& only = {}) {
  std::vector<JobId> all;
  for (engine::StepIndex step = 0; step < job.steps.size(); ++step) {
    if (!engine::has_bodies(job, step) || !job.steps[step].children.open) continue;
    if (!only.empty() && only != job.definition->steps[step].id) continue;
    const std::vector<JobId> bodies = reader.unsettled_children(job.id, step);
    all.insert(all.end(), bodies.begin(), bodies.end());
  }
  return all;
}

/// When the job recorded this request; the end of time if it has not.
engine::TimePoint first_asked_at(storage::Reader& reader, const JobState& job, const Verb& verb) {
  auto asked_at = engine::TimePoint::max();
  const auto loaded =
      job.request_ids.contains(verb.request_id) ? reader.find(job.id) : std::nullopt;
  if (!loaded) return asked_at;
  static_cast<void>(engine::fold(*loaded, [&](const JobState& then, const engine::JournalRow& row) {
    if (then.request_ids.contains(verb.request_id)) asked_at = std::min(asked_at, row.at);
  }));
  return asked_at;
}

std::optional<Verdict> refusal_of_undo(storage::Reader& reader, const JobState& body) {
  const std::optional<engine::Enclosure>& enclosure = body.definition->enclosure;
  if (enclosure && enclosure->is_in_cleanup) {
    return Refused{.why = Refused::Why::wrong_state,
                   .message = "job " + engine::to_text(body.id) +
                              " runs a part of a compensate or finally, which is never undone"};
  }
  const auto job = enclosure ? reader.find(enclosure->outermost) : std::nullopt;
  if (!job || engine::is_settled(job->head.word)) return std::nullopt;
  const std::string id = engine::to_text(job->id);
  return Refused{Refused::Why::wrong_state,
                 "job " + engine::to_text(body.id) + " runs a part of job " + id +
                     ", which has not settled, and cannot be undone alone; cancel that job",
                 {{"cancel_job", id}}};
}

/// This is what the verb comes to for one job and its bodies.
struct Tree {
  JobId job{};
  JobId target{};  // The verb goes to this job, which is a body if the verb has a path.
  Verb verb{};
  std::optional<Verdict> verdict{};
  std::string path{};
  bool has_target_ended = false;
  bool spreads_priority = false;
  std::vector<JobId> bodies{};  // The verb's visit begins with these.
  engine::TimePoint asked_at = engine::TimePoint::max();

  [[nodiscard]] bool is_accepted() const {
    return verdict && std::holds_alternative<engine::Accepted>(*verdict);
  }
};

/// The job's own rules refuse one that cannot be rerun from any step (J5).
void plan_rerun_from_operation(storage::Reader& reader, const JobState& job, Tree& tree) {
  const engine::JobDefinition& definition = *job.definition;
  if (!job.settled || definition.enclosure || undone_job(definition)) return;
  auto planned = flow::plan_rerun(reader, job, tree.verb.step);
  if (auto* refused = std::get_if<Refused>(&planned)) {
    tree.verdict = std::move(*refused);
  } else {
    tree.verb.kept = std::get<engine::KeptOperations>(std::move(planned));
  }
}

/// Returns the job that has the step which the verb names.
std::optional<JobState> follow_path(storage::Reader& reader, JobState job, Tree& tree) {
  if (tree.verb.step.empty()) return job;
  auto found = find_step_by_path(reader, job, tree.verb);
  if (auto* refused = std::get_if<Refused>(&found)) {
    tree.verdict = std::move(*refused);
    return std::nullopt;
  }
  auto& place = std::get<StepPlace>(found);
  tree.path = std::exchange(tree.verb.step, std::move(place.step));
  tree.target = place.job;
  if (place.job == job.id) return job;
  std::optional<JobState> body = state_of(reader, place.job);
  tree.has_target_ended = body && body->settled;
  return body;
}

Tree plan_tree(storage::Reader& reader, JobId id, const Verb& verb) try {
  Tree tree{.job = id, .target = id, .verb = engine::verb_for(id, verb)};
  std::optional<JobState> job = may_involve_bodies(verb) ? state_of(reader, id) : std::nullopt;
  if (!job) return tree;
  if (verb.kind == Verb::Kind::undo) {
    tree.verdict = refusal_of_undo(reader, *job);
  } else if (verb.kind == Verb::Kind::rerun) {
    plan_rerun_from_operation(reader, *job, tree);
  } else if (verb.kind == Verb::Kind::priority) {
    tree.spreads_priority = engine::has_any_bodies(*job);
  } else if (engine::has_any_bodies(*job)) {
    job = follow_path(reader, *std::move(job), tree);
    if (!job || verb.kind != Verb::Kind::retry) return tree;
    tree.asked_at = first_asked_at(reader, *job, tree.verb);
    tree.bodies = bodies_of(reader, *job, tree.verb.step);
  }
  return tree;
} catch (const engine::UnreadableRecord& error) {
  return {.job = id,
          .verdict = Refused{Refused::Why::unreadable, "a body of job " + engine::to_text(id) +
                                                           " cannot be read: " + error.what()}};
} catch (const storage::StoreError& error) {
  return {.job = id, .verdict = unfinished(id, error.what())};
}

/// The body's own advice, such as a rerun, would be refused as well.
void name_path_in_refusal(const Tree& tree, Verdict& verdict) {
  auto* refused = std::get_if<Refused>(&verdict);
  if (tree.target == tree.job || !refused || refused->why != Refused::Why::wrong_state) return;
  const std::string id = engine::to_text(tree.job);
  const std::string fact = tree.has_target_ended ? "its iteration has ended" : refused->message;
  refused->message = "step " + tree.path + " of job " + id + ": " + fact;
  refused->hints = {{"show_why", id}};
}

/// Carries a verb out for all trees, level by level, so that they share reads and commits (N20).
class TreeVerbs {
 public:
  TreeVerbs(storage::Reader& reader, const AskJobs& ask) : reader_(reader), ask_(ask) {}

  std::vector<Verdict> act(const std::vector<JobId>& jobs, const Verb& verb) {
    trees_.resize(jobs.size());
    std::vector<Body> stuck;
    try {
      reader_.read_each(jobs.size(),
                        [&](std::size_t at) { trees_[at] = plan_tree(reader_, jobs[at], verb); });
      stuck = find_stuck_bodies();
    } catch (const storage::StoreError& error) {
      return all_unfinished(jobs, error.what());
    }
    ask_targets();
    retry(stuck);
    if (verb.kind == Verb::Kind::priority) spread_priority();
    std::vector<Verdict> verdicts;
    verdicts.reserve(trees_.size());
    for (Tree& tree : trees_) verdicts.push_back(std::move(tree.verdict).value_or(Verdict{}));
    return verdicts;
  }

 private:
  struct Body {
    JobId id{};
    Tree* tree = nullptr;
  };

  static std::vector<Verdict> all_unfinished(const std::vector<JobId>& jobs, const char* cause) {
    std::vector<Verdict> verdicts;
    verdicts.reserve(jobs.size());
    for (const JobId job : jobs) verdicts.emplace_back(unfinished(job, cause));
    return verdicts;
  }

  std::vector<Body> take_first_bodies() {
    std::vector<Body> level;
    for (Tree& tree : trees_) {
      for (const JobId id : std::exchange(tree.bodies, {})) level.push_back({id, &tree});
    }
    return level;
  }

  /// Returns the bodies below these. `visit` gets each of these that can be read.
  std::vector<Body> read_level(const std::vector<Body>& level,
                               const std::function<void(const Body&, const JobState&)>& visit) {
    std::vector<Body> below;
    reader_.read_each(level.size(), [&](std::size_t at) {
      Tree& tree = *level[at].tree;
      try {
        const std::optional<JobState> body = state_of(reader_, level[at].id);
        if (!body) return;
        for (const JobId id : bodies_of(reader_, *body)) below.push_back({id, &tree});
        visit(level[at], *body);
      } catch (const storage::StoreError& error) {
        if (error.kind == storage::StoreError::Kind::away) throw;
        tree.verdict = unfinished(tree.target, error.what());
      }
    });
    return below;
  }

  /// The bodies are read first, because the job refuses a retry that changes no step. A repeat must
  /// not retry what has failed since the request was first made (O1).
  std::vector<Body> find_stuck_bodies() {
    std::vector<Body> stuck;
    const auto note_if_stuck = [&stuck](const Body& body, const JobState& state) {
      if (has_step_to_retry(state, body.tree->verb) && state.last_at <= body.tree->asked_at)
        stuck.push_back(body);
    };
    for (auto level = take_first_bodies(); !level.empty();) {
      level = read_level(level, note_if_stuck);
    }
    for (const Body& body : stuck) body.tree->verb.reaches_bodies = true;
    return stuck;
  }

  void ask_targets() {
    std::vector<engine::VerbRequested> verbs;
    for (Tree& tree : trees_) {
      // A job that was selected as retrying may have recovered by itself (R10).
      if (tree.verb.from_ancestor) tree.verb.reaches_bodies = true;
      if (!tree.verdict) verbs.push_back({.job = tree.target, .verb = tree.verb});
    }
    if (verbs.empty()) return;
    std::vector<Verdict> verdicts = ask_(std::move(verbs));
    std::size_t next = 0;
    for (Tree& tree : trees_) {
      if (tree.verdict) continue;
      name_path_in_refusal(tree, tree.verdict.emplace(std::move(verdicts.at(next++))));
    }
  }

  void retry(const std::vector<Body>& stuck) {
    for (Tree& tree : trees_) {
      tree.verb.step.clear();
      tree.verb.reaches_bodies = false;
      tree.verb.from_ancestor = tree.verb.kind == Verb::Kind::retry;
    }
    ask_bodies(stuck);
  }

  /// Two requests at once may overwrite each other's bodies, so the one that finds the job with
  /// another priority afterwards visits them again with that. A body that starts later inherits its
  /// parent's priority, so parents are changed first.
  void spread_priority() try {
    constexpr int visits_max = 4;
    for (int visit = 0; visit < visits_max; ++visit) {
      reader_.read_each(trees_.size(),
                        [&](std::size_t at) { begin_visit(trees_[at], visit == 0); });
      for (auto level = take_first_bodies(); !level.empty();) {
        ask_bodies(level);
        level = read_level(level, [](const Body&, const JobState&) {});
      }
    }
  } catch (const storage::StoreError& error) {
    for (Tree& tree : trees_) {
      if (tree.spreads_priority) tree.verdict = unfinished(tree.job, error.what());
    }
  }

  void begin_visit(Tree& tree, bool is_first) {
    const bool is_open = tree.spreads_priority && tree.is_accepted();
    const std::optional<JobState> job = is_open ? state_of(reader_, tree.job) : std::nullopt;
    if (!job || (!is_first && job->priority == tree.verb.priority)) {
      tree.spreads_priority = false;
      return;
    }
    tree.bodies = bodies_of(reader_, *job);
    if (std::exchange(tree.verb.priority, job->priority) != job->priority) {
      tree.verb.request_id += "+";
    }
  }

  /// A body that has moved on meanwhile may refuse. The host's trouble ends the visit of a tree.
  void ask_bodies(const std::vector<Body>& bodies) {
    for (auto next = bodies.begin(); next != bodies.end();) {
      std::vector<engine::VerbRequested> verbs;
      std::vector<Tree*> asked;
      for (; next != bodies.end() && verbs.size() < bodies_per_batch; ++next) {
        if (!next->tree->is_accepted()) continue;
        verbs.push_back({.job = next->id, .verb = next->tree->verb});
        asked.push_back(next->tree);
      }
      if (verbs.empty()) return;
      const std::vector<Verdict> verdicts = ask_(std::move(verbs));
      for (std::size_t at = 0; at < asked.size(); ++at) {
        if (!is_host_trouble(verdicts.at(at))) continue;
        asked[at]->verdict = unfinished(asked[at]->target, std::get<Refused>(verdicts[at]).message);
      }
    }
  }

  storage::Reader& reader_;
  const AskJobs& ask_;
  std::vector<Tree> trees_;
};

/// The verbs stay accepted if this fails, and the parent lends its permit when it next looks.
void try_to_borrow_permits(storage::Reader& reader, const AskJobs& ask,
                           const std::vector<Verdict>& verdicts) try {
  std::vector<JobId> made;
  for (const Verdict& verdict : verdicts) {
    const auto* accepted = std::get_if<engine::Accepted>(&verdict);
    if (accepted && accepted->job != JobId{}) made.push_back(accepted->job);
  }
  borrow_permits(reader, ask, made);
} catch (const storage::StoreError&) {
  return;
}

}  // namespace

std::vector<Verdict> act_on_trees(storage::Reader& reader, const AskJobs& ask,
                                  const std::vector<JobId>& jobs, const Verb& verb) {
  std::vector<Verdict> verdicts = TreeVerbs(reader, ask).act(jobs, verb);
  try_to_borrow_permits(reader, ask, verdicts);
  return verdicts;
}

}  // namespace stepd::runtime
