#include "host/testing/job_simulator/flow_paths.hpp"

#include <algorithm>
#include <ranges>
#include <utility>

#include "base/cel/expression.hpp"
#include "base/json/json_cursor.hpp"
#include "host/testing/job_simulator/value_origin.hpp"

namespace stepd::rehearsal {

using namespace engine;

/// One side of one step.
struct FlowPaths::Target {
  const JobNode& node;
  StepIndex index = 0;
  std::optional<std::uint32_t> branch{};

  [[nodiscard]] const StepDefinition& step() const { return node.job->steps[index]; }
  [[nodiscard]] std::string name() const { return side_address(node.address, step(), branch); }
};

namespace {

/// The step in the first job of the run that got to it; null if none did.
const StepState* reached(const FlowRun& run, const JobNode& node, StepIndex index) {
  for (const JobRun& job : run.jobs) {
    if (job.node != &node || job.is_undo) continue;
    const StepState& step = job.state.steps[index];
    const bool has_failed = std::holds_alternative<Abandoned>(step.condition) ||
                            std::holds_alternative<Parked>(step.condition);
    if (step.choice || step.last_call != 0 || has_failed) return &step;
  }
  return nullptr;
}

/// False if the variation has already decided one of the conditions the other way.
bool choose_side(Variation& variation, const JobNode& node, const StepDefinition& step,
                 std::optional<std::uint32_t> branch) {
  const std::vector<std::string_view> conditions = conditions_of(step);
  for (std::uint32_t index = 0; index < conditions.size() && !conditions[index].empty(); ++index) {
    const bool holds = branch == index;
    const auto forced =
        variation.conditions.try_emplace({node.workflow, std::string(conditions[index])}, holds);
    if (forced.first->second != holds) return false;
    if (holds) break;
  }
  return true;
}

/// The condition is a single has(), or its negation, and is forced to find nothing.
bool needs_absence(const Variation& variation, const JobNode& node, std::string_view condition) {
  const auto forced = variation.conditions.find({node.workflow, std::string(condition)});
  if (forced == variation.conditions.end()) return false;
  const std::string_view opening = forced->second ? "!has(" : "has(";
  return condition.starts_with(opening) && condition.find(')') + 1 == condition.size();
}

/// A side that the examples do not lead to may rely on what its conditions test with has().
void supply_tested(Variation& variation, const JobNode& node, const StepDefinition& step) {
  for (const std::string_view condition : conditions_of(step)) {
    if (condition.empty()) continue;
    const auto parsed = expression::Expression::parse(condition);
    const auto* expression = std::get_if<expression::Expression>(&parsed);
    if (!expression) continue;
    for (const auto& [path, is_test] : expression->reads()) {
      if (!is_test) continue;
      if (path.front() == "args") {
        variation.arguments.try_emplace({node.workflow, ValuePath(path.begin() + 1, path.end())},
                                        !needs_absence(variation, node, condition));
      }
      for (const JobNode* job = &node; path.front() == "steps" && path.size() > 1;
           job = job->parent) {
        const auto index = find_step(*job->job, path[1]);
        Variation with = variation;
        if (index && may_be_skipped(job->job->steps[*index]) &&
            choose_side(with, *job, job->job->steps[*index], 0)) {
          variation = std::move(with);
          supply_tested(variation, *job, job->job->steps[*index]);
        }
        if (index || !job->is_inline()) break;
      }
    }
  }
}

/// Returns a failure that this clause takes and no earlier one does.
std::optional<Variation::Refusal> failure_for(const Branch& branch, std::size_t clause) {
  const CatchFilter& own = branch.handlers[clause].filter;
  std::vector<std::string> codes = own.codes;
  if (codes.empty()) codes = {"refused", "any_other_error"};
  for (const bool is_in_doubt : {false, true}) {
    for (const std::string& code : codes) {
      const auto first = std::ranges::find_if(branch.handlers, [&](const Handler& each) {
        return matches(each.filter, code) && (!is_in_doubt || each.filter.in_doubt);
      });
      if (first == branch.handlers.end() || &first->filter != &own) continue;
      return Variation::Refusal{.code = code, .is_in_doubt = is_in_doubt};
    }
  }
  return std::nullopt;
}

/// The step that rolled the job back. Past the pivot: one that is parked, or whose body is.
std::optional<StepIndex> failed_step(const JobState& job) {
  if (job.cause) {
    const bool by_step = job.cause->kind == Cause::Kind::step_abandoned;
    return by_step ? std::optional(job.cause->step) : std::nullopt;
  }
  if (!job.progress.active.empty()) return *job.progress.active.begin();
  return std::nullopt;
}

/// If the condition reads the winner of a race, lets the next racer win. Returns false if it does
/// not, or if there is no other choice.
bool guess_next_winner(Variation& variation, const FlowRun& run, std::string_view condition) {
  if (condition.find("winner") == std::string_view::npos) return false;
  for (const auto& [side, race] : run.races) {
    const std::size_t next = winner_of(variation, side) + 1;
    if (condition.find(race.step->id) == std::string_view::npos) continue;
    if (variation.winners.contains(side) || next == race.racers) continue;
    variation.guessed_winners[side] = next;
    return true;
  }
  return false;
}

/// A side that was forced may need another winner, or another `outcome` of the job whose `finally`
/// it is in. Returns false if there is nothing more to try.
bool fit_forced_sides(Variation& variation, const FlowRun& run) {
  for (const auto& forced : variation.conditions) {
    const std::string& condition = forced.first.second;
    if (guess_next_winner(variation, run, condition)) return true;
    if (condition.find("outcome") == std::string::npos) continue;
    for (const JobRun& job : run.jobs | std::views::reverse) {
      if (!job.state.ending || job.state.settled) continue;
      const Variation::Refusal refusal{.code = "refused"};
      if (variation.refusals.try_emplace(job.node->address, refusal).second) return true;
    }
  }
  return false;
}

/// Takes another side of the innermost condition that led to a `fail`, so that the steps after it
/// are reached. False if there is no such condition.
bool avoid_failure(Variation& variation, const FlowRun& run) {
  for (const JobRun& job : run.jobs | std::views::reverse) {
    const auto failed = failed_step(job.state);
    if (!failed) continue;
    const StepDefinition& step = job.node->job->steps[*failed];
    const std::optional<Choice>& choice = job.state.steps[*failed].choice;
    if (!step.flow || !choice) continue;
    const std::string& chosen = step.flow->branches[choice->branch.value_or(0)].condition;
    const std::string& other = chosen.empty() ? step.condition : chosen;
    // Later steps may rely on the winner that this condition lets pass, so it is not forced.
    if (!run.races.empty() && other.find("winner") != std::string::npos) {
      if (variation.conditions.contains({job.node->workflow, other})) continue;
      return guess_next_winner(variation, run, other);
    }
    if (variation.conditions.try_emplace({job.node->workflow, other}, chosen.empty()).second) {
      return true;
    }
  }
  return false;
}

/// A has() test that was false for the step's conditions; empty if none was.
std::string failed_test(const StepState& step) {
  if (!step.choice || step.choice->values.empty()) return {};
  text::JsonCursor cursor(step.choice->values.view());
  cursor.open();
  while (cursor.more()) {
    std::string name = text::unquoted(cursor.key());
    if (cursor.take() == "false" && name.starts_with("has(")) return name;
  }
  return {};
}

}  // namespace

FlowPaths::FlowPaths(const RehearsalSetting& setting, const JobTree& tree,
                     const FlowExamples& examples)
    : setting_(setting), tree_(tree), examples_(examples), scripted_(setting) {
  const auto first = run("all_well", {});
  if (!first) return;
  record("all_well", *first);
  explore(tree.nodes().front(), {}, *first);
}

std::optional<FlowRun> FlowPaths::run(const std::string& name, Variation variation) {
  while (cut_short_.empty()) {
    FlowRun run = run_flow_once(setting_, tree_, examples_, variation);
    calls_ += run.all_calls;
    if (run.is_cut_short || run.jobs.empty() || calls_ > setting_.steps_played_max) {
      cut_short_ = "the job makes too many calls, so its paths from ";
      cut_short_.append(name).append(" on were not played; test its workflows one by one");
    } else if (review(run, setting_.limits).verdict == Verdict::bad_arguments) {
      if (!fit_forced_sides(variation, run)) return run;
    } else if (run.jobs.front().state.settled == SettledState::succeeded ||
               !avoid_failure(variation, run)) {
      return run;
    }
  }
  return std::nullopt;
}

void FlowPaths::record(const std::string& name, const FlowRun& run) {
  PathResult result = review(run, setting_.limits);
  result.path = name;
  result.rows = run.rows;
  whole_.push_back(std::move(result));
  scripted_.add(run, name);
}

void FlowPaths::omit_for_example(const std::string& name, const std::string& why) {
  omitted_.push_back({name, why});
  remarks_.push_back(name + " was not tested: " + why + "; give other arguments or outputs");
}

/// `run` is the run of `variation`, in which the node's job is started.
void FlowPaths::explore(const JobNode& node, const Variation& variation, const FlowRun& run) {
  for (StepIndex index = 0; index < node.job->steps.size(); ++index) {
    const StepDefinition& step = node.job->steps[index];
    if (!step.flow && !step.compensation && step.condition.empty()) continue;
    if (!reached(run, node, index)) {
      omitted_.push_back({step_address(node.address, step.id), "no run gets to this step"});
    } else if (step.condition.empty() && step.compensation) {
      explore_compensation(node, step, variation);
    } else if (step.condition.empty()) {
      if (step.is_finally) explore_finally(node, variation);
      explore_branch({node, index, 0}, step.flow->branches.front(), variation, run);
    } else {
      const std::size_t branches = conditions_of(step).size();
      for (std::uint32_t branch = 0; branch < branches; ++branch) {
        explore_side({node, index, branch}, variation, run);
      }
      if (may_be_skipped(step)) explore_side({node, index, std::nullopt}, variation, run);
    }
  }
}

void FlowPaths::explore_side(const Target& target, Variation variation, const FlowRun& before) {
  const std::string name = target.name();
  if (!choose_side(variation, target.node, target.step(), target.branch)) {
    omitted_.push_back({name, "the same condition has the other result around it"});
    return;
  }
  const StepState* natural = reached(before, target.node, target.index);
  const bool is_forced = natural && natural->choice && natural->choice->branch != target.branch;
  if (is_forced) supply_tested(variation, target.node, target.step());
  const auto side = run(name, variation);
  if (!side) return;
  const StepState* step = reached(*side, target.node, target.index);
  const std::string test = is_forced && step ? failed_test(*step) : "";
  const bool fails = review(*side, setting_.limits).verdict == Verdict::bad_arguments;
  const std::string_view own = target.branch ? conditions_of(target.step())[*target.branch] : "";
  if (!test.empty() && fails && own.find(test) != own.npos && own.find('!' + test) == own.npos) {
    omit_for_example(name, "it needs an example for which " + test + " is true");
    return;
  }
  record(name, *side);
  if (target.step().compensation && target.branch) {
    explore_compensation(target.node, target.step(), variation);
  }
  if (target.step().flow && target.branch && step && step->choice) {
    explore_branch(target, target.step().flow->branches[*target.branch], variation, *side);
  }
}

void FlowPaths::explore_branch(const Target& target, const Branch& branch,
                               const Variation& variation, const FlowRun& run) {
  const std::string side = target.name();
  if (run.without_items.contains(side)) {
    omit_for_example(side + "[1_iteration]", "its list is empty in the example");
    return;
  }
  if (branch.repeats()) explore_loop(target, branch, variation);
  if (!branch.racers.empty()) explore_race(target.node, branch, side, variation);
  explore_body(target.node, branch.body, variation, run);
  for (std::size_t clause = 0; clause < branch.handlers.size(); ++clause) {
    explore_handler(target, branch, clause, variation);
  }
}

void FlowPaths::explore_handler(const Target& target, const Branch& branch, std::size_t clause,
                                Variation variation) {
  const std::string side = target.name();
  const std::string name = handler_address(side, clause);
  const auto failure = failure_for(branch, clause);
  if (!failure) return omit(name, "earlier clauses take all its errors");
  if (branch.body.job) variation.refusals[side] = *failure;
  const auto caught = run(name, variation);
  if (!caught) return;
  if (branch.body.job ? !caught->refused.contains(side) : branch.body.fail.empty()) {
    return omit(name, failure->is_in_doubt ? "its body calls no plain step that could be in doubt"
                                           : "its body calls no step that could fail");
  }
  record(name, *caught);
  explore_body(target.node, branch.handlers[clause].body, variation, *caught);
}

void FlowPaths::explore_loop(const Target& target, const Branch& branch,
                             const Variation& variation) {
  const std::string side = target.name();
  const auto play = [&](std::string_view label, std::uint32_t count, bool last_fails) {
    Variation varied = variation;
    varied.iterations[side] = count;
    if (last_fails) varied.refusals[side] = {"refused", body_key(branch, count - 1)};
    const std::string name = labelled(side, label);
    if (const auto looped = run(name, std::move(varied))) record(name, *looped);
  };
  const std::uint32_t most = branch.until ? std::min(branch.until->times_max, 3U) : 3;
  if (branch.for_each && has_fixed_length(*branch.for_each)) {
    omitted_.push_back({side + "[0_iterations]", "its list is always the same"});
    return;
  }
  play(branch.until ? "times_max" : "0_iterations", 0, false);
  play("1_iteration", 1, false);
  if (most > 1) play(std::to_string(most) + "_iterations", most, false);
  if (branch.body.job) play("last_iteration_fails", most, true);
}

void FlowPaths::explore_body(const JobNode& parent, const Body& body, const Variation& variation,
                             const FlowRun& run) {
  const JobNode* node = tree_.node_of(parent, body);
  if (node == nullptr) return;
  if (!body.timeout.empty()) explore_timeout(*node, variation);
  explore(*node, variation, run);
}

Rehearsed FlowPaths::play_all() const {
  Rehearsed all{.results = whole_, .omitted = omitted_, .paths = whole_.size()};
  all.cut_short = cut_short_;
  all.remarks = remarks_;
  for (PathResult& result : all.results) result.rows.clear();
  std::size_t steps = 0;
  for (const ScriptedJob& job : scripted_.all()) steps += job.steps;
  for (const ScriptedJob& job : scripted_.all()) {
    RehearsalSetting setting = job.setting;
    setting.steps_played_max = setting.steps_played_max * job.steps / steps;
    Rehearsed part = rehearse(setting);
    all.paths += part.paths;
    for (PathResult& result : part.results) {
      result.path.insert(0, job.prefix);
      all.results.push_back(std::move(result));
    }
    for (Paths::Omitted& omitted : part.omitted) {
      omitted.path.insert(0, job.prefix);
      all.omitted.push_back(std::move(omitted));
    }
  }
  return all;
}

std::optional<PathResult> FlowPaths::play(const std::string& name) const {
  const auto whole = std::ranges::find(whole_, name, &PathResult::path);
  if (whole != whole_.end()) return *whole;
  for (const ScriptedJob& job : scripted_.all()) {
    if (!name.starts_with(job.prefix)) continue;
    const Paths paths(*job.setting.job);
    const auto path = paths.parse(std::string_view(name).substr(job.prefix.size()));
    if (!path || !paths.why_not(*path).empty() || !job.setting.selects(paths, *path)) continue;
    PathResult result = rehearse(job.setting, paths, *path);
    result.path = name;
    for (const StepDefinition& step : job.setting.job->steps) result.steps.push_back(step.id);
    return result;
  }
  return std::nullopt;
}

std::string FlowPaths::why_omitted(const std::string& name) const {
  const auto omitted = std::ranges::find(omitted_, name, &Paths::Omitted::path);
  if (omitted != omitted_.end()) return omitted->why;
  for (const ScriptedJob& job : scripted_.all()) {
    if (!name.starts_with(job.prefix)) continue;
    const Paths paths(*job.setting.job);
    const auto path = paths.parse(std::string_view(name).substr(job.prefix.size()));
    if (path && !paths.why_not(*path).empty()) return paths.why_not(*path);
  }
  return {};
}

}  // namespace stepd::rehearsal
