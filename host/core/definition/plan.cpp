#include "host/core/definition/plan.hpp"

#include <algorithm>
#include <cmath>

#include "base/json/json_check.hpp"
#include "base/json/json_cursor.hpp"
#include "base/time/span.hpp"
#include "host/core/definition/step_graph.hpp"
#include "model/flow.hpp"

namespace stepd::engine {
namespace {

Longest sum(Longest left, Longest right) {
  if (!left || !right) return std::nullopt;
  return *left > text::span_max - *right ? std::nullopt : Longest(*left + *right);
}

/// Without an end is longer than anything.
Longest longer(Longest left, Longest right) {
  if (!left || !right) return std::nullopt;
  return std::max(*left, *right);
}

/// All waits between `attempts` of them, each as long as jitter may make it: a geometric series up
/// to the cap, and the cap from there on.
Longest waits(const RetryPolicy& policy, std::uint32_t attempts) {
  const auto count = static_cast<double>(attempts) - 1;
  const auto cap = static_cast<double>(policy.max.count());
  const double first = std::min(static_cast<double>(policy.initial.count()), cap);
  if (count <= 0 || first <= 0) return Duration::zero();
  const double factor = policy.multiplier;
  const double growing =
      factor > 1 ? std::min(count, std::ceil(std::log(cap / first) / std::log(factor))) : 0;
  const double grown = growing == 0 ? 0 : first * (std::pow(factor, growing) - 1) / (factor - 1);
  const double total =
      (grown + (count - growing) * (factor > 1 ? cap : first)) * (1 + policy.jitter);
  if (total > static_cast<double>(text::span_max.count())) return std::nullopt;
  return Duration(std::llround(std::ceil(total)));
}

Longest calls(const RetryPolicy& policy, Duration timeout) {
  if (!policy.ends() || timeout == Duration::zero()) return std::nullopt;
  if (policy.attempts_max > text::span_max / timeout) return std::nullopt;
  return sum(timeout * policy.attempts_max, waits(policy, policy.attempts_max));
}

/// `count` is absent where only the arguments tell it.
Longest repeated(Longest once, std::optional<std::uint32_t> count) {
  if (once == Duration::zero()) return once;
  if (!once || !count || *count > text::span_max / *once) return std::nullopt;
  return *once * *count;
}

bool has_finally(const JobDefinition& job) {
  return std::ranges::any_of(job.steps, [](const StepDefinition& step) {
    return step.is_finally || std::ranges::any_of(body_jobs(step), [](const JobDefinition* body) {
             return has_finally(*body);
           });
  });
}

StepPlan plan_of(const Body& body) {
  if (!body.job) return {.forward = Duration::zero(), .back = Duration::zero()};
  const JobPlan plan = engine::plan_of(*body.job);
  // A timeout does not stop a `finally` (G2), and one from data is not known yet.
  if (!body.timeout.view().starts_with('"') || has_finally(*body.job)) {
    return {.forward = plan.forward, .back = plan.back};
  }
  const Longest limit = text::parse_span(text::unquoted(body.timeout.view()));
  return {.forward = plan.forward && plan.forward < limit ? plan.forward : limit,
          .back = plan.back};
}

bool is_from_data(const Branch& branch, std::string_view number) {
  return !branch.numbers.empty() && !text::child(branch.numbers.view(), number).empty();
}

/// Returns how many iterations may run one after the other; absent if only the data tells.
std::optional<std::uint32_t> rounds_of(const Branch& branch) {
  if (branch.until && is_from_data(branch, "times_max")) return std::nullopt;
  if (!branch.for_each) return branch.until ? branch.until->times_max : 1;
  const ForEach& loop = *branch.for_each;
  constexpr std::size_t depth_max = 100;
  if (!loop.items.starts_with('[') || text::find_fault(loop.items, depth_max)) return std::nullopt;
  std::uint32_t items = 0;
  text::JsonCursor cursor(loop.items);
  for (cursor.open(); cursor.more(); ++items) cursor.take();
  return (items + loop.parallel - 1) / loop.parallel;
}

/// The longest branch; a handler runs after the body has failed and been undone.
StepPlan plan_of(const Flow& flow) {
  StepPlan longest{.forward = Duration::zero(), .back = Duration::zero()};
  for (const Branch& branch : flow.branches) {
    StepPlan once = plan_of(branch.body);
    for (const Body& racer : branch.racers) {
      const StepPlan plan = plan_of(racer);
      once.forward = longer(once.forward, sum(plan.forward, plan.back));
      once.back = longer(once.back, plan.back);
    }
    const Longest failed = sum(once.forward, once.back);
    for (const Handler& each : branch.handlers) {
      const StepPlan handler = plan_of(each.body);
      once.forward = longer(once.forward, sum(failed, handler.forward));
      once.back = longer(once.back, handler.back);
    }
    const std::optional<std::uint32_t> count = rounds_of(branch);
    Longest forward = repeated(once.forward, count);
    if (branch.until) {
      const Duration every = numbers_in(branch, "").every;
      const Longest pause = is_from_data(branch, "every") ? Longest() : every;
      forward = sum(forward, repeated(pause, count ? std::optional(*count - 1) : count));
    }
    longest.forward = longer(longest.forward, forward);
    longest.back = longer(longest.back, repeated(once.back, count));
  }
  return longest;
}

StepPlan plan_of(const StepDefinition& step) {
  // A `finally` and a `compensate` are retried without end, like the steps after a pivot.
  if (step.is_finally) return {.forward = std::nullopt, .back = Duration::zero()};
  if (step.flow) return plan_of(*step.flow);
  if (!step.snapshot) return {};
  const StepTypeSnapshot& type = *step.snapshot;
  if (step.compensation) return {.forward = calls(type.retry, type.timeout), .back = std::nullopt};
  const bool is_saga = type.kind == StepKind::saga;
  return {.forward = calls(type.retry, type.timeout),
          .back = is_saga ? calls(type.compensate_retry, type.compensate_timeout)
                          : Longest(Duration::zero())};
}

/// Adds up along the longest way that ends at each step.
Longest longest_way(const JobDefinition& job, const JobPlan& plan, Longest StepPlan::*part) {
  std::vector<Longest> until(job.steps.size(), Duration::zero());
  Longest whole = Duration::zero();
  for (const StepIndex step : plan.order) {
    Longest before = Duration::zero();
    for (const StepIndex earlier : job.steps[step].after) before = longer(before, until[earlier]);
    until[step] = sum(before, plan.steps[step].*part);
    whole = longer(whole, until[step]);
  }
  return whole;
}

}  // namespace

JobPlan plan_of(const JobDefinition& job, bool past_pivot) {
  JobPlan plan{.order = order_of(job.steps)};
  const auto pivot = pivot_of(job.steps);
  const StepGraph graph(job.steps);
  for (StepIndex index = 0; index < job.steps.size(); ++index) {
    plan.steps.push_back(plan_of(job.steps[index]));
    if (transaction_of(job) == index) plan.steps.back().forward = Duration::zero();  // (P10)
    // Nothing turns back once the pivot has succeeded (C4).
    const bool is_after = pivot && graph.precedes(*pivot, index);
    if (is_after) plan.steps.back().forward.reset();
    if (past_pivot || (is_after && !may_be_skipped(job.steps[*pivot]))) {
      plan.steps.back() = {.behind_pivot = true, .forward = std::nullopt, .back = Duration::zero()};
    }
  }
  for (auto step = plan.order.rbegin(); step != plan.order.rend(); ++step) {
    const auto& type = job.steps[*step].snapshot;
    if (type && plan.steps[*step].back != Duration::zero()) plan.compensations.push_back(*step);
  }
  plan.forward = longest_way(job, plan, &StepPlan::forward);
  plan.back = longest_way(job, plan, &StepPlan::back);
  return plan;
}

}  // namespace stepd::engine
