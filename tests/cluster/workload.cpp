#include "tests/cluster/workload.hpp"

#include <algorithm>
#include <chrono>
#include <vector>

#include "base/json/json_cursor.hpp"
#include "host/core/definition/step_snapshot.hpp"

namespace stepd::cluster_tests {

using namespace engine;
using namespace std::chrono_literals;

namespace {

Job job_of(std::string name, const std::vector<std::string>& types, const std::string& args) {
  static const Catalogue catalogue = with_pools(step_types(false), pool_types(PoolState::serving));
  JobDefinition job{.name = std::move(name), .tenant = "default"};
  for (const std::string& type : types) {
    StepDefinition step{.id = type, .type = type, .args = text::JsonText(args)};
    if (!job.steps.empty()) step.after = {static_cast<StepIndex>(job.steps.size() - 1)};
    step.snapshot = snapshot_of(catalogue.types.at(type), step, {});
    job.steps.push_back(std::move(step));
  }
  return std::make_shared<const JobDefinition>(std::move(job));
}

std::string lasting(Duration takes) { return R"({"ms":)" + std::to_string(takes / 1ms) + "}"; }

/// Zero if it is absent.
std::size_t number_in(const CallRequest& call, std::string_view field) {
  const std::string text(text::child(call.args.view(), field));
  return text.empty() ? 0 : std::stoul(text);
}

Outcome suspended(Wait wait) { return {.kind = OutcomeKind::suspended, .wait = std::move(wait)}; }

Outcome start_parts(const CallRequest& call) {
  if (call.has_children && !call.children_open) return {};
  Outcome outcome = suspended({.children = ChildWait{}});
  if (call.has_children) return outcome;
  const std::chrono::milliseconds takes(number_in(call, "part_ms"));
  for (std::size_t index = 0; index < number_in(call, "parts"); ++index) {
    outcome.spawns.push_back({.key = std::to_string(index), .definition = part(takes)});
  }
  return outcome;
}

Outcome wait_for_event(const CallRequest& call) {
  const auto has_event = [](const EndedWait& ended) { return ended.event.has_value(); };
  if (std::ranges::any_of(call.ended_waits, has_event)) return {};
  return suspended({.due = Due{.span = 2s}, .key = call.job_name, .takes_event = true});
}

Outcome count_letter(const CallRequest& call, const storage::MemoryRecord& record) {
  Outcome outcome = suspended({});
  outcome.checkpoint = call.checkpoint.empty() ? state_of(record, call.id.job) : call.checkpoint;
  if (!call.letter || is_timeout(call.letter->type)) return outcome;
  outcome.checkpoint->append(call.letter->id + " ");
  outcome.timeouts = {{"quiet", Duration(2s)}};  // keeps the instance in its holder's memory
  return outcome;
}

}  // namespace

Catalogue step_types(bool other_build) {
  const RetryOverrides retry{.attempts_max = 100, .initial = 100ms, .multiplier = 1.0};
  Catalogue catalogue;
  for (const std::string name : {"debit", "credit", "export", "split", "wait", "audit", "tally"}) {
    if (other_build && name == "export") continue;
    StepType& type = catalogue.types[name];
    type = {.name = name,
            .kind = has_effect(name) ? StepKind::saga : StepKind::plain,
            .retry = retry,
            .compensate_retry = retry,
            .plugin = name + " 1.0.0"};
    type.module.value = other_build ? 2 : 1;
  }
  StepType& tally = catalogue.types.at("tally");
  tally.message_saga = true;
  tally.hears = {{.type = "count", .starts = true, .joins = true}};
  return catalogue;
}

std::vector<StepType> pool_types(PoolState state) {
  std::vector<StepType> types;
  for (const char* name : {"pay", "ship"}) {
    StepType& type = types.emplace_back(step_types(false).types.at("debit"));
    type.name = name;
    type.plugin = "workers 1.0.0";
    type.module = worker_pool;
    type.pool = state;
  }
  return types;
}

Job transfer(bool doomed) {
  return job_of(doomed ? "doomed" : "transfer", {"debit", "credit", "export"}, "{}");
}

Job parallel_transfer(Duration pay, const std::string& other, Duration takes, bool doomed) {
  JobDefinition job = *job_of(doomed ? "doomed" : "transfer", {"pay", other, "export"}, "{}");
  job.steps[0].args = text::JsonText(lasting(pay));
  job.steps[1].args = text::JsonText(lasting(takes));
  job.steps[1].after = {};
  job.steps[2].after = {0, 1};
  return std::make_shared<const JobDefinition>(std::move(job));
}

Job part(Duration takes, const std::string& type) { return job_of("part", {type}, lasting(takes)); }

Job split(std::size_t parts, Duration takes) {
  return job_of("split", {"split"},
                R"({"parts":)" + std::to_string(parts) + R"(,"part_ms":)" +
                    std::to_string(takes / 1ms) + "}");
}

Job waiter(const std::string& key) { return job_of(key, {"wait"}, "{}"); }

StoredDefinition credit_limit() {
  return {.key = {"", DefinitionKind::limit, "credits", 1},
          .content = text::JsonText(
              R"({"kind":"limit","name":"credits","step":"credit","rate":"1/200ms","burst":3,)"
              R"("concurrency":)" +
              std::to_string(credits_max) + "}")};
}

Subscription audit_subscription() {
  return {.tenant = "default", .subscriber = "audit", .hears = {.type = "note"}};
}

bool has_effect(const std::string& step_type) {
  return step_type == "debit" || step_type == "credit" || step_type == "pay" || step_type == "ship";
}

Duration duration_of(const CallRequest& call) {
  return std::chrono::milliseconds(number_in(call, "ms"));
}

Outcome outcome_of(const CallRequest& call, const storage::MemoryRecord& record) {
  if (call.type == "split") return start_parts(call);
  if (call.type == "wait") return wait_for_event(call);
  if (call.type == "tally") return count_letter(call, record);
  if (call.type != "export" || call.job_name != "doomed") return {};
  return {.kind = OutcomeKind::refused, .error = {"doomed", "as the story asks"}};
}

std::string state_of(const storage::MemoryRecord& record, JobId instance) {
  const auto& blobs = record.jobs.at(instance)->blobs;
  return blobs.empty() ? std::string() : blobs.front().bytes;
}

}  // namespace stepd::cluster_tests
