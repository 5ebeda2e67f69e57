#include "model/flow.hpp"

#include <algorithm>
#include <utility>

#include "base/json/json_cursor.hpp"

namespace stepd::engine {
namespace {

constexpr std::string_view items_key = R"("items":)";

/// Calls `visit(body, pointer)` for each body that has a job. The pointer is relative to the step.
template <class AnyFlow, class Visit>
void visit_bodies(AnyFlow& flow, const Visit& visit) {
  std::string pointer;
  for (auto& branch : flow.branches) {
    if (branch.body.job) visit(branch.body, pointer);
    for (std::size_t index = 0; index < branch.racers.size(); ++index) {
      auto& racer = branch.racers[index];
      if (racer.job) visit(racer, pointer + "/race/" + std::to_string(index));
    }
    for (std::size_t index = 0; index < branch.handlers.size(); ++index) {
      auto& handler = branch.handlers[index].body;
      if (handler.job) visit(handler, pointer + pointer_of_handler(branch, index));
    }
    pointer += "/else";
  }
}

}  // namespace

std::vector<std::string_view> conditions_of(const StepDefinition& step) {
  if (!step.flow) return {step.condition};
  std::vector<std::string_view> conditions;
  conditions.reserve(step.flow->branches.size());
  for (const Branch& branch : step.flow->branches) conditions.emplace_back(branch.condition);
  return conditions;
}

bool may_be_skipped(const StepDefinition& step) {
  return !(step.flow ? step.flow->branches.back().condition : step.condition).empty();
}

bool matches(const CatchFilter& filter, std::string_view code) {
  if (code == "cancelled" || code == "deadline" || code == "parent_turned_back") return false;
  return filter.codes.empty() || std::ranges::find(filter.codes, code) != filter.codes.end();
}

std::string body_key(const Branch& branch, std::uint32_t index) {
  return branch.is_loop() ? std::to_string(index) : "body";
}

std::string handler_key(const Branch& branch, std::uint32_t index) {
  return branch.is_loop() ? std::to_string(index) + ".catch" : "catch";
}

void add_outer_values(JobDefinition& body, std::string_view values) {
  std::string scope = body.scope.empty() ? "{}" : body.scope.text();
  scope.pop_back();
  text::JsonCursor cursor(values);
  cursor.open();
  while (cursor.more()) {
    const std::string_view name = cursor.key();
    const std::string_view value = cursor.take();
    if (name == R"("args")") {
      body.args = text::JsonText(std::string(value));
    } else {
      scope.append(scope.size() > 1 ? "," : "").append(name).append(":").append(value);
    }
  }
  body.scope = text::JsonText(scope.size() > 1 ? scope + '}' : std::string());
}

text::JsonText loop_arguments(const Branch& branch, const LoopNumbers& numbers,
                              std::string_view items) {
  std::string args = "{";
  if (!branch.numbers.empty()) {
    args.append(R"("parallel":)").append(std::to_string(numbers.parallel));
    args.append(R"(,"every_us":)").append(std::to_string(numbers.every.count()));
    args.append(R"(,"times_max":)").append(std::to_string(numbers.times_max));
    if (!items.empty()) args += ',';
  }
  if (!items.empty()) args.append(items_key).append(items);
  return text::JsonText(args + '}');
}

LoopNumbers numbers_in(const Branch& branch, std::string_view args) {
  LoopNumbers numbers;
  if (branch.for_each) numbers.parallel = branch.for_each->parallel;
  if (branch.until) numbers = {.every = branch.until->every, .times_max = branch.until->times_max};
  if (branch.numbers.empty() || !args.starts_with(R"({"parallel":)")) return numbers;
  const auto number = [args](std::string_view name) {
    return std::stoll(std::string(text::child(args, name)));
  };
  return {.parallel = static_cast<std::uint32_t>(number("parallel")),
          .every = Duration(number("every_us")),
          .times_max = static_cast<std::uint32_t>(number("times_max"))};
}

std::string_view items_in(std::string_view args) {
  const std::size_t key = args.find(items_key);
  if (key == std::string_view::npos) return {};
  args.remove_suffix(1);
  return args.substr(key + items_key.size());
}

std::string pointer_of_step(const JobDefinition& job, StepIndex step) {
  return job.steps[step].is_finally ? "/finally" : "/steps/" + std::to_string(step);
}

std::string pointer_of_handler(const Branch& branch, std::size_t handler) {
  return branch.lists_handlers ? "/catch/" + std::to_string(handler) : "/catch";
}

std::vector<PlacedBody> placed_bodies(const JobDefinition& job) {
  std::vector<PlacedBody> bodies;
  for (StepIndex index = 0; index < job.steps.size(); ++index) {
    const StepDefinition& step = job.steps[index];
    if (!step.flow && !step.compensation) continue;
    const std::string pointer = pointer_of_step(job, index) + (step.flow ? "" : "/compensate");
    visit_bodies(step.flow ? *step.flow : *step.compensation,
                 [&](const Body& body, const std::string& place) {
                   bodies.push_back({.body = &body, .pointer = pointer + place});
                 });
  }
  return bodies;
}

std::vector<const JobDefinition*> body_jobs(const StepDefinition& step) {
  std::vector<const JobDefinition*> jobs;
  if (const SharedFlow& flow = step.flow ? step.flow : step.compensation) {
    visit_bodies(*flow,
                 [&jobs](const Body& body, const std::string&) { jobs.push_back(body.job.get()); });
  }
  return jobs;
}

std::vector<const JobDefinition*> inheriting_body_jobs(const StepDefinition& step) {
  std::vector<const JobDefinition*> jobs;
  if (const SharedFlow& flow = step.flow ? step.flow : step.compensation) {
    visit_bodies(*flow, [&jobs](const Body& body, const std::string&) {
      if (body.runs_on.empty() && body.job->runs_on.empty()) jobs.push_back(body.job.get());
    });
  }
  return jobs;
}

void change_body_jobs(StepDefinition& step, const std::function<void(JobDefinition&)>& change) {
  SharedFlow& flow = step.flow ? step.flow : step.compensation;
  if (!flow) return;
  auto copy = std::make_shared<Flow>(*flow);
  visit_bodies(*copy, [&change](Body& body, const std::string&) {
    auto job = std::make_shared<JobDefinition>(*body.job);
    change(*job);
    body.job = std::move(job);
  });
  flow = {std::move(copy)};
}

}  // namespace stepd::engine
