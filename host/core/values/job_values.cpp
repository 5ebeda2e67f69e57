#include "host/core/values/job_values.hpp"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <random>
#include <variant>

#include "host/core/rules/resolution.hpp"
#include "model/built_in_operation.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"
#include "model/flow.hpp"
#include "model/function_instance.hpp"

namespace stepd::values {
namespace {

using engine::JobDefinition;
using engine::StepDefinition;
using engine::ValueReads;

/// The daemon itself reads all the data of its own jobs and of DTM's transactions.
bool may_have_parts(const JobDefinition& job) {
  return !job.is_own && job.dtm == engine::DtmType::none;
}

/// It also reads that of waits and of a transaction's step, which no large value reaches (Z7).
bool may_have_parts(const JobDefinition& job, engine::StepIndex step) {
  const std::string& type = job.steps[step].type;
  return may_have_parts(job) && !type.starts_with("wait.") && type != engine::multi_wait_type &&
         engine::transaction_of(job) != step;
}

bool is_long(const text::JsonText& json) {
  return json.view().size() >= engine::large_value_bytes();
}

bool has_long_steps(const JobDefinition& job) {
  return std::ranges::any_of(job.steps, [](const StepDefinition& step) {
    if (!step.flow && !step.compensation) return is_long(step.args);
    const auto has_long = [](const JobDefinition* body) { return has_long_steps(*body); };
    return is_long(step.args) || std::ranges::any_of(engine::body_jobs(step), has_long);
  });
}

engine::PieceOwner new_owner() {
  std::random_device random;
  return {std::uniform_int_distribution<std::int64_t>()(random)};
}

const ValueReads* reads_of_output(const ValueReads& variables, const StepDefinition& step) {
  const ValueReads* steps = variables.find("steps");
  const ValueReads* own = steps == nullptr ? nullptr : steps->find(step.id);
  return own == nullptr || own->is_whole ? own : own->find("output");
}

}  // namespace

bool has_large_values(const JobDefinition& job) {
  const bool is_resumed = job.origin && job.origin->resumption;
  return may_have_parts(job) &&
         (engine::is_large_value(job.args.view()) || text::has_stand_in(job.scope.view()) ||
          has_long_steps(job) ||
          (is_resumed && text::has_stand_in(job.origin->resumption->entries)));
}

JobCutter::JobCutter(LargeValues& shared, PartReader& parts, const std::string& tenant,
                     std::optional<engine::JobId> outermost)
    : shared_(shared),
      parts_(parts),
      home_{.tenant = tenant,
            .owner = outermost ? engine::PieceOwner{outermost->value} : new_owner(),
            .job = outermost} {}

/// A message's job keeps its arguments whole, because the engine publishes them again (M13).
void JobCutter::cut(JobDefinition& job) {
  if (!has_large_values(job)) return;
  const ValueReads reads = engine::reads_of(job, reads_of_arguments());
  if (!job.message) job.args = cut_value(job.args, {.reads = reads.find("args")});
  job.scope = text::JsonText(opened(job.scope.view(), reads, parts_, shared_.readable_bytes()));
  cut_steps(job);
  if (!job.origin || !job.origin->resumption || job.origin->resumption->entries.empty()) return;
  auto entries = engine::decode_entries(job.origin->resumption->entries);
  cut(entries, job);
  job.origin->resumption->entries = engine::encode(entries);
}

void JobCutter::cut_steps(JobDefinition& job) {
  if (!has_long_steps(job)) return;
  for (engine::StepIndex index = 0; index < job.steps.size(); ++index) {
    StepDefinition& step = job.steps[index];
    const bool is_template = step.args_have_references || !job.secrets.empty();
    if (may_have_parts(job, index) && is_long(step.args)) {
      step.args =
          cut_value(step.args, {.reads = &reads_of_arguments(), .is_template = is_template});
    }
    engine::change_body_jobs(step, [this](JobDefinition& body) { cut_steps(body); });
  }
}

void JobCutter::cut(std::vector<engine::Entry>& entries, const JobDefinition& job) {
  for (engine::Entry& entry : entries) {
    if (auto* ended = std::get_if<engine::CallEnded>(&entry)) {
      if (ended->outcome != engine::OutcomeKind::succeeded) continue;
      ended->output = cut_output(ended->output, job, ended->step);
    } else if (auto* moved = std::get_if<engine::StepMoved>(&entry)) {
      moved->output = cut_output(moved->output, job, moved->step);
    } else if (auto* resolved = std::get_if<engine::ArgumentsResolved>(&entry)) {
      // The text that names a secret must stay where the job's list of secrets points.
      if (!may_have_parts(job, resolved->step) || !job.secrets.empty()) continue;
      resolved->args = cut_value(resolved->args, {.reads = &reads_of_arguments()});
    }
  }
}

text::JsonText JobCutter::cut_output(const text::JsonText& output, const JobDefinition& job,
                                     engine::StepIndex step) {
  if (!engine::is_large_value(output.view()) || !may_have_parts(job, step) ||
      (job.message && !engine::successor_arguments(output.view()).empty())) {
    return output;
  }
  const ValueReads reads = engine::reads_of(job, reads_of_arguments());
  return cut_value(output, {.reads = reads_of_output(reads, job.steps[step])});
}

text::JsonText JobCutter::cut_value(text::JsonText json, CutRules rules) {
  rules.readable_bytes = shared_.readable_bytes();
  if (rules.reads != nullptr && text::has_stand_in(json.view())) {
    json = text::JsonText(opened(json.view(), *rules.reads, parts_, rules.readable_bytes));
  }
  return with_stand_ins(json, rules, std::bind_front(&JobCutter::keep, this));
}

engine::StandIn JobCutter::keep(std::string part, engine::StandIn described) {
  described.inner_owners = engine::owners_named_in(part);
  engine::NewPieces text = home_;
  text.bytes = std::move(part);
  std::vector<engine::NewPieces> levels = pieces_of(std::move(text));
  described.digest = levels.back().digests;
  const auto seen = parts_.seen().find(described.digest);
  described.owner = seen == parts_.seen().end() ? home_.owner : seen->second;
  described.inner_owners.erase(described.owner);
  if (seen == parts_.seen().end() && kept_.insert(described.digest).second) {
    std::ranges::move(levels, std::back_inserter(pieces_));
  }
  return described;
}

const ValueReads& JobCutter::reads_of_arguments() {
  if (!of_arguments_) of_arguments_ = shared_.reads_of_semaphores();
  return *of_arguments_;
}

bool needs_filling(const engine::CallRequest& request) {
  return (text::has_stand_in(request.args.view()) || text::has_stand_in(request.turn.view()) ||
          text::has_stand_in(request.own_output.view())) &&
         request.definition && may_have_parts(*request.definition);
}

std::size_t filled_size(const engine::CallRequest& request) {
  return engine::whole_size(request.args.view()) + engine::whole_size(request.turn.view()) +
         engine::whole_size(request.own_output.view());
}

void attach_cutter(LargeValues& shared, const engine::CallRequest& request,
                   engine::Outcome& outcome) {
  const auto is_large = [](const engine::Spawn& spawn) {
    return spawn.definition && has_large_values(*spawn.definition);
  };
  const bool needs_cutter = request.definition && (engine::is_large_value(outcome.output.view()) ||
                                                   std::ranges::any_of(outcome.spawns, is_large));
  if (!needs_cutter) {
    outcome.cutter.reset();
    outcome.memory.reset();
  } else if (!outcome.cutter) {
    outcome.cutter = std::make_shared<CallValues>(shared, request);
  }
}

CallValues::CallValues(LargeValues& shared, const engine::CallRequest& request)
    : shared_(shared),
      parts_(shared.reader(), request.tenant),
      job_(request.definition),
      step_(request.step_index),
      outermost_(request.outermost == engine::JobId{} ? request.id.job : request.outermost) {}

std::optional<engine::Outcome> CallValues::fill(engine::CallRequest& request) try {
  for (text::JsonText* json : {&request.args, &request.own_output, &request.turn}) {
    *json = parts_.filled(*json);
  }
  if (request.unchecked_schema.empty()) return std::nullopt;
  auto fitted = engine::fitted_args(request.args, request.unchecked_schema, *job_, step_);
  if (auto* args = std::get_if<text::JsonText>(&fitted)) request.args = std::move(*args);
  auto* error = std::get_if<engine::Error>(&fitted);
  // Workers decide for themselves (U4), and a compensation has no other arguments to get.
  if (error == nullptr || request.on_worker || request.phase != engine::Phase::execute) return {};
  return engine::Outcome{.kind = engine::OutcomeKind::refused, .error = std::move(*error)};
} catch (const engine::DamagedRecord& damage) {
  return engine::outcome_of_damage(damage, request.phase);
} catch (const std::exception& error) {
  return engine::Outcome{
      .kind = engine::OutcomeKind::not_started,
      .error = {.code = "host_trouble",
                .message =
                    std::string("the call's large values could not be read: ") + error.what()},
      .retry_after = std::chrono::seconds(1)};
}

/// A child that is no body gets an owner of its own, so that its values go when it does.
std::vector<engine::NewPieces> CallValues::cut(engine::Outcome& outcome) {
  JobCutter tree(shared_, parts_, job_->tenant, outermost_);
  const bool has_result = outcome.kind == engine::OutcomeKind::succeeded ||
                          outcome.kind == engine::OutcomeKind::suspended;
  text::JsonText output =
      has_result ? tree.cut_output(outcome.output, *job_, step_) : outcome.output;
  std::vector<engine::NewPieces> pieces;
  std::vector<engine::Spawn> spawns = outcome.spawns;
  for (engine::Spawn& spawn : spawns) {
    if (!spawn.definition || !has_large_values(*spawn.definition)) continue;
    auto child = std::make_shared<JobDefinition>(*spawn.definition);
    if (child->enclosure) {
      tree.cut(*child);
    } else {
      PartReader own_parts(shared_.reader(), job_->tenant);
      JobCutter own(shared_, own_parts, job_->tenant);
      own.cut(*child);
      std::ranges::move(own.take_pieces(), std::back_inserter(pieces));
    }
    spawn.definition = std::move(child);
  }
  std::ranges::move(tree.take_pieces(), std::back_inserter(pieces));
  outcome.output = std::move(output);
  outcome.spawns = std::move(spawns);
  return pieces;
}

}  // namespace stepd::values
