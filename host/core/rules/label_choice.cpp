#include "host/core/rules/label_choice.hpp"

#include <fnmatch.h>

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "base/json/json_cursor.hpp"
#include "host/core/rules/pool_rules.hpp"
#include "host/core/rules/sick_workers.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "model/worker_pool.hpp"

namespace stepd::engine {
namespace {

/// The value is what a step of that type was accepted with, or null if that is not known.
using StepTypes = std::map<std::string_view, const StepTypeSnapshot*>;
using Labels = std::vector<std::string_view>;

/// Returns the steps that get the same label as this one, which is among them.
std::vector<StepIndex> block_of(const JobState& job, StepIndex step) {
  if (!job.definition->steps[step].runs_on.empty()) return {step};
  std::vector<StepIndex> block;
  for (StepIndex each = 0; each < job.steps.size(); ++each) {
    if (job.definition->steps[each].runs_on.empty()) block.push_back(each);
  }
  return block;
}

/// The step may have left files on its machine that it or the rest of its block needs.
bool holds_label(const JobState& job, StepIndex step) {
  const StepState& state = job.steps[step];
  if (state.runs_on.empty() || std::holds_alternative<Skipped>(state.condition)) return false;
  const bool awaits_call = std::holds_alternative<Ready>(state.condition) ||
                           std::holds_alternative<Retrying>(state.condition);
  return !awaits_call || state.phase != Phase::execute || state.resuming ||
         state.children.spawned_in_row != 0 || state.label_turn == 0;
}

/// What a step and its bodies call with the step's label.
struct CalledTypes {
  StepTypes of_workers{};  // A type that nobody offers yet is among these.
  bool has_function = false;

  // NOLINTNEXTLINE(misc-no-recursion): `flow_limits::depth_max` bounds it.
  void add(const StepDefinition& step, const StepTypeSnapshot* recorded,
           const Catalogue& catalogue) {
    const StepType* type = catalogue.find(step.type);
    if (type == nullptr ? !step.flow && !step.type.starts_with("stepd.") : type->is_of_workers())
      of_workers.emplace(step.type, recorded);
    has_function = has_function || (type != nullptr && type->is_function);
    for (const JobDefinition* body : inheriting_body_jobs(step)) {
      for (const StepDefinition& inner : body->steps) {
        if (inner.runs_on.empty())
          add(inner, inner.snapshot ? &*inner.snapshot : nullptr, catalogue);
      }
    }
  }
};

/// What the workers with one label offer of a block's step types.
struct LabelOffer {
  std::set<std::string_view> types{};
  std::set<std::string_view> healthy_types{};
  bool has_failed_block = false;
  bool has_absent_worker = false;
};

std::map<std::string_view, LabelOffer> offers_of(const StepTypes& types, Pin pin,
                                                 const std::set<WorkerKey>& failed_on,
                                                 const Catalogue& catalogue) {
  const auto has_failed = [&](const PoolMember& member) { return failed_on.contains(member.key); };
  std::map<std::string_view, LabelOffer> offers;
  for (const auto& [type, recorded] : types) {
    for (const StepType* pool : present_and_absent_pools(catalogue, type, {})) {
      if (recorded != nullptr && !can_run(*pool, Phase::execute, *recorded, pin)) continue;
      for (const std::string& label : pool->workers.labels) {
        LabelOffer& offer = offers[label];
        if (has_absent_worker(*pool)) {
          offer.has_absent_worker = true;
          continue;
        }
        offer.types.insert(type);
        if (pool->workers.has_healthy_member()) offer.healthy_types.insert(type);
        if (std::ranges::any_of(pool->workers.members, has_failed)) offer.has_failed_block = true;
      }
    }
  }
  return offers;
}

/// Returns the labels that the block may get, in order. As in U20 and U21, it avoids failing
/// workers unless they are the majority, and with few attempts left also those that have failed it.
Labels fitting_labels(const JobState& job, const std::vector<StepIndex>& block,
                      const Catalogue& catalogue) {
  CalledTypes called;
  StepTypes& types = called.of_workers;
  std::set<WorkerKey> failed_on;
  for (const StepIndex step : block) {
    called.add(job.definition->steps[step], snapshot(job, step), catalogue);
    if (!has_failed_on_worker(job.steps[step]) || !has_few_attempts(job, step)) continue;
    const std::vector<WorkerKey>& keys = job.steps[step].ran_on->failed_on;
    failed_on.insert(keys.begin(), keys.end());
  }
  // The operations of a function are not known in advance, so any worker's label may fit them.
  const std::size_t needed = types.size();
  if (needed == 0) {
    for (const auto& [name, type] : catalogue.types) types.emplace(name, nullptr);
  }
  const std::string pattern(label_pattern_of(job, block.front()));
  Labels all;
  Labels healthy;
  Labels untried;
  bool awaits_absent_worker = false;
  for (const auto& [label, offer] : offers_of(types, job.definition->pin, failed_on, catalogue)) {
    if (fnmatch(pattern.c_str(), std::string(label).c_str(), 0) != 0) continue;
    awaits_absent_worker = awaits_absent_worker || offer.has_absent_worker;
    if (offer.types.size() < std::max<std::size_t>(needed, 1)) continue;
    all.push_back(label);
    if (offer.healthy_types != offer.types) continue;
    healthy.push_back(label);
    if (!offer.has_failed_block) untried.push_back(label);
  }
  if (!failed_on.empty() && !untried.empty()) return untried;
  return awaits_absent_worker || 2 * healthy.size() >= all.size() ? healthy : all;
}

std::uint32_t next_turn(const JobState& job, StepIndex step, const Rulebook& rules) {
  constexpr std::size_t counters_max = 1000;
  if (rules.label_turns == nullptr) return 1;
  if (rules.label_turns->size() > counters_max) rules.label_turns->clear();
  const std::string key =
      backlog_key(job.definition->steps[step].type, label_pattern_of(job, step));
  return std::max<std::uint32_t>(++(*rules.label_turns)[key], 1);
}

}  // namespace

bool lacks_label_choice(const JobState& job, StepIndex step, const Catalogue& catalogue) {
  if (label_pattern_in(runs_on_of(job, step)).empty()) return false;
  CalledTypes called;
  called.add(job.definition->steps[step], nullptr, catalogue);
  return called.has_function || !called.of_workers.empty();
}

bool has_open_label_choice(const JobState& job, StepIndex step) {
  const auto holds = [&job](StepIndex each) { return holds_label(job, each); };
  return !label_pattern_of(job, step).empty() && std::ranges::none_of(block_of(job, step), holds);
}

void choose_label(Entries& entries, const JobState& job, StepIndex step, const Rulebook& rules) {
  const StepState& state = job.steps[step];
  if (state.runs_on.empty() ? !lacks_label_choice(job, step, rules.catalogue)
                            : holds_label(job, step)) {
    return;
  }
  if (rules.simulates_waits) return entries.push_back(LabelResolved{step, text::JsonText("null")});
  const std::vector<StepIndex> block = block_of(job, step);
  LabelResolved chosen{.step = step};
  bool has_run = false;
  for (const StepIndex each : block) {
    const StepState& other = job.steps[each];
    if (holds_label(job, each)) {
      if (other.runs_on != state.runs_on)
        entries.emplace_back(LabelResolved{step, other.runs_on, other.label_turn});
      return;
    }
    if (other.runs_on.empty() || !job.progress.active.contains(each)) continue;
    chosen = {step, other.runs_on, other.label_turn};
    has_run = has_run || other.ran_on || other.effect != Effect::none;
  }
  const Labels labels = fitting_labels(job, block, rules.catalogue);
  const bool stays = has_run && std::ranges::count(labels, label_in(chosen.runs_on)) != 0;
  if (!labels.empty() && !stays) {
    if (chosen.turn == 0) chosen.turn = next_turn(job, step, rules);
    chosen.runs_on = text::JsonText(text::in_quotes(labels[(chosen.turn - 1) % labels.size()]));
  }
  for (const StepIndex each : block) {
    const StepState& other = job.steps[each];
    const bool is_due =
        each == step || (!other.runs_on.empty() && job.progress.active.contains(each));
    if (is_due && other.runs_on != chosen.runs_on)
      entries.emplace_back(LabelResolved{each, chosen.runs_on, chosen.turn});
  }
}

std::set<OfferedLabel> offered_labels(const Catalogue& catalogue) {
  std::set<OfferedLabel> labels;
  for (const auto& [name, type] : catalogue.types) {
    for (const StepType* pool : present_and_absent_pools(catalogue, name, {})) {
      for (const std::string& label : pool->workers.labels)
        labels.emplace(name, label, pool->module, pool->pool, pool->workers.has_healthy_member());
    }
  }
  return labels;
}

}  // namespace stepd::engine
