#include "host/core/definition/flow_check.hpp"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "host/core/definition/ignored_settings.hpp"

namespace stepd::engine {
namespace {

/// Moves a problem of a body's job to where the user wrote that body.
text::Problem relocated(text::Problem problem, const Body& body, const std::string& pointer) {
  constexpr std::string_view only_step = "/steps/0";
  if (body.job->workflow) {
    const WorkflowLink& link = *body.job->workflow;
    problem.message = "in " + link.name + "@" + std::to_string(link.version) + ", " +
                      problem.pointer + " " + problem.message;
    problem.pointer = pointer + "/workflow";
    return problem;
  }
  if (body.form == Body::Form::step && problem.pointer.starts_with(only_step)) {
    problem.pointer.erase(0, only_step.size());
  }
  problem.pointer.insert(0, pointer);
  return problem;
}

/// Whether a step of the job, or of any body inside it, is such.
template <class Predicate>
bool has_step(const JobDefinition& job, const Predicate& is_such) {
  return std::ranges::any_of(job.steps, [&](const StepDefinition& step) {
    return is_such(step) || std::ranges::any_of(body_jobs(step), [&](const JobDefinition* body) {
             return has_step(*body, is_such);
           });
  });
}

bool has_pivot(const JobDefinition& job) {
  return has_step(job, [](const StepDefinition& step) { return step.pivot; });
}

bool has_compensate(const JobDefinition& job) {
  return has_step(job, [](const StepDefinition& step) { return bool{step.compensation}; });
}

class FlowCheck {
 public:
  FlowCheck(const FlowContext& context, Findings& findings)
      : context_(context), step_(context.job.steps[context.step]), findings_(findings) {}

  SharedFlow checked() && {
    auto flow = std::make_shared<Flow>(*step_.flow);
    std::string pointer = pointer_of_step(context_.job, context_.step);
    Site site{.step = context_.step};
    if (step_.is_finally) site.variables = {"outcome"};
    for (Branch& each : flow->branches) {
      site.guards.clear();
      if (!each.condition.empty()) {
        expression(each.condition, pointer, "/if", site);
        site.conditions.push_back(each.condition);
        site.guards.push_back(each.condition);
      }
      branch(each, pointer, site);
      pointer += "/else";
    }
    return {std::move(flow)};
  }

  SharedFlow checked_compensation() && {
    auto flow = std::make_shared<Flow>(*step_.compensation);
    Branch& only = flow->branches.front();
    const std::string pointer = pointer_of_step(context_.job, context_.step) + "/compensate";
    if (step_.snapshot && step_.snapshot->is_function) {
      findings_.refuse({.code = "not_allowed",
                        .pointer = pointer,
                        .message = "is beside a workflow function, which compensates its own "
                                   "operations; remove it"});
    }
    Site site{.step = context_.step,
              .variables = {"output", "execute_key"},
              .may_lack_output = !only.only_if_done};
    if (!step_.condition.empty()) site.conditions = site.guards = {step_.condition};
    body(only.body, only, pointer, site);
    return {std::move(flow)};
  }

 private:
  void branch(Branch& branch, const std::string& pointer, Site site) {
    json(branch.numbers, pointer, site);
    for (std::size_t index = 0; index < branch.racers.size(); ++index) {
      body(branch.racers[index], branch, pointer + "/race/" + std::to_string(index), site);
    }
    if (!branch.racers.empty() && step_.pivot) {
      findings_.refuse({.code = "pivot_in_body",
                        .pointer = pointer + "/pivot",
                        .message = "is not allowed for a race, which rolls its losers back; put "
                                   "the pivot after the race"});
    }
    if (branch.for_each) {
      if (branch.for_each->is_template) {
        json(text::JsonText(branch.for_each->items), pointer + "/for_each", site);
      } else {
        expression(branch.for_each->items, pointer, "/for_each", site);
      }
      site.variables = {branch.for_each->variable, "index"};
    }
    if (branch.until) {
      json(branch.until->initial, pointer + "/initial", site);
      site.variables = {"previous", "index"};
      expression(branch.until->condition, pointer, "/until", with_output(site));
    }
    body(branch.body, branch, pointer, site);
    site.variables.emplace_back("error");
    site.is_in_handler = true;
    for (std::size_t index = 0; index < branch.handlers.size(); ++index) {
      body(branch.handlers[index].body, branch, pointer + pointer_of_handler(branch, index), site);
    }
  }

  void timeout(const Body& body, const Branch& branch, const std::string& pointer,
               const Site& site) {
    json(body.timeout, pointer, site);
    const auto takes_it = [](const Handler& each) { return matches(each.filter, timed_out_code); };
    if (body.timeout.empty() || !context_.past_pivot) return;
    if (&body == &branch.body && std::ranges::any_of(branch.handlers, takes_it)) return;
    findings_.warn({.code = std::string(setting_ignored_code),
                    .pointer = pointer,
                    .message =
                        "has no effect after a pivot and in a compensate or finally, unless a "
                        "catch takes timed_out; add one, or set the timeout beside a step"});
  }

  /// A body takes these settings from the job around it (F7, F8).
  void sub_workflow(const JobDefinition& inner, const std::string& pointer) {
    const auto warn = [&](std::string_view fact) {
      findings_.warn({.code = std::string(setting_ignored_code),
                      .pointer = pointer + "/workflow",
                      .message = "names " + inner.name + ", whose " + std::string(fact)});
    };
    if (inner.priority != 0 && inner.priority != context_.job.priority) {
      warn("priority has no effect in a sub-workflow; set it on the outermost job");
    }
    if (inner.pin != Pin::compatible && inner.pin != context_.job.pin) {
      warn("pin has no effect in a sub-workflow; set it on the outermost job");
    }
    if (inner.deadline && context_.past_pivot) {
      warn("deadline has no effect after a pivot or in a cleanup; use a timeout with a catch");
    }
  }

  /// Returns why the body must not contain a pivot anywhere; empty if F8 decides.
  [[nodiscard]] std::string_view ban_on_pivots(const Body& body, const Branch& branch) const {
    if (step_.is_finally || step_.compensation) return "a cleanup never rolls back; remove it";
    if (!branch.racers.empty()) return "a race rolls its losers back; put it after the race";
    if (!body.timeout.empty()) return "a timeout rolls the body back; put it after this step";
    return {};
  }

  void pivots(const Body& body, const Branch& branch, const std::string& pointer) {
    const bool is_the_pivot = step_.pivot && !branch.is_loop();
    if (const std::string_view ban = ban_on_pivots(body, branch); !ban.empty()) {
      if (!has_pivot(*body.job) && !(is_the_pivot && step_.flow)) return;
      findings_.refuse({.code = "pivot_in_body",
                        .pointer = pointer,
                        .message = "has a pivot, but " + std::string(ban)});
    } else if (pivot_of(body.job->steps) && !is_the_pivot && !context_.past_pivot) {
      findings_.refuse({"pivot_in_body", pointer,
                        "contains a pivot, so the job could not roll it back: make this step the "
                        "job's pivot (a loop cannot be), or put it after a pivot without if"});
    }
  }

  void body(Body& body, const Branch& branch, const std::string& pointer, const Site& site) {
    json(body.args, pointer + "/args", site);
    json(body.fail, pointer + "/fail", site);
    json(body.runs_on, pointer + "/runs_on", site);
    json(body.output, pointer + "/output", body.job ? with_output(site) : site);
    if (!body.job || findings_.is_full()) return;
    timeout(body, branch, pointer + "/timeout", site);
    pivots(body, branch, pointer);
    if ((step_.is_finally || step_.compensation) && has_compensate(*body.job)) {
      findings_.refuse({.code = "not_allowed",
                        .pointer = pointer,
                        .message = "contains a compensate, but a cleanup is never undone; "
                                   "remove the inner compensate"});
    }
    const bool is_inline = body.form != Body::Form::workflow;
    if (!is_inline) sub_workflow(*body.job, pointer);
    JobDefinition job = *body.job;
    job.tenant = context_.job.tenant;
    job.pin = context_.job.pin;
    if (is_inline) job.expressions = context_.job.expressions;
    // A pivot in doubt is probed or parked where its call runs (C4).
    if (body.form == Body::Form::step) {
      job.steps.front().pivot = step_.flow && step_.pivot && !branch.is_loop();
    }
    body.reads.clear();
    const ReferenceCheck::Outer outer{context_.references, site, body.reads};
    // A banned pivot has been refused above, so the bodies inside do not refuse it again.
    const bool past_pivot = context_.past_pivot || step_.is_finally || step_.compensation ||
                            (!ban_on_pivots(body, branch).empty() && has_pivot(*body.job));
    Validated validated = context_.validate_body(
        std::move(job),
        {.outer = is_inline ? &outer : nullptr,
         .past_pivot = past_pivot,
         .is_in_cleanup = context_.is_in_cleanup || step_.is_finally || step_.compensation});
    for (auto& each : validated.problems)
      findings_.refuse(relocated(std::move(each), body, pointer));
    for (auto& each : validated.warnings) findings_.warn(relocated(std::move(each), body, pointer));
    std::ranges::sort(body.reads);
    body.reads.erase(std::ranges::unique(body.reads).begin(), body.reads.end());
    body.job = std::make_shared<const JobDefinition>(std::move(validated.definition));
  }

  static Site with_output(Site site) {
    site.variables.emplace_back("output");
    return site;
  }
  void expression(const std::string& source, const std::string& pointer, const char* member,
                  const Site& site) {
    context_.references.check_expression({pointer + member, source}, site, findings_);
  }
  void json(const text::JsonText& value, const std::string& pointer, const Site& site) {
    context_.references.check_template(value, pointer, site, findings_);
  }

  const FlowContext& context_;
  const StepDefinition& step_;
  Findings& findings_;
};

}  // namespace

SharedFlow check_flow(const FlowContext& context, Findings& findings) {
  FlowCheck check(context, findings);
  const bool has_flow = static_cast<bool>(context.job.steps[context.step].flow);
  return has_flow ? std::move(check).checked() : std::move(check).checked_compensation();
}

}  // namespace stepd::engine
