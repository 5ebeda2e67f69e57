#include "host/model/flow.hpp"

#include <algorithm>
#include <utility>

#include "host/text/json_cursor.hpp"

namespace stepd::engine {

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

std::vector<const JobDefinition*> body_jobs(const Flow& flow) {
  std::vector<const JobDefinition*> jobs;
  for (const Branch& branch : flow.branches) {
    if (branch.body.job) jobs.push_back(branch.body.job.get());
    if (branch.handler && branch.handler->body.job) jobs.push_back(branch.handler->body.job.get());
  }
  return jobs;
}

SharedFlow with_changed_jobs(const Flow& flow, const std::function<void(JobDefinition&)>& change) {
  const auto change_body = [&change](Body& body) {
    if (!body.job) return;
    auto job = std::make_shared<JobDefinition>(*body.job);
    change(*job);
    body.job = std::move(job);
  };
  auto copy = std::make_shared<Flow>(flow);
  for (Branch& branch : copy->branches) {
    change_body(branch.body);
    if (branch.handler) change_body(branch.handler->body);
  }
  return {std::move(copy)};
}

}  // namespace stepd::engine
