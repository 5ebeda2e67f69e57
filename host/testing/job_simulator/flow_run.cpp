#include "host/testing/job_simulator/flow_run.hpp"

#include <algorithm>
#include <memory>
#include <tuple>

#include "base/cel/expression.hpp"
#include "base/json/json_cursor.hpp"
#include "host/core/definition/step_snapshot.hpp"
#include "host/core/flow/flow_step.hpp"
#include "host/testing/job_simulator/stage.hpp"
#include "host/testing/job_simulator/value_origin.hpp"
#include "model/codec.hpp"
#include "storage/memory/memory_store.hpp"

namespace stepd::rehearsal {

using namespace engine;

namespace {

constexpr std::uint64_t flow_calls_max = 5000;
constexpr std::uint64_t flow_turns_max = 50'000;
constexpr std::uint32_t items_played_max = 3;

std::vector<std::string_view> listed_items(const text::JsonText& args) {
  std::vector<std::string_view> items;
  text::JsonCursor cursor(items_in(args.view()));
  cursor.open();
  while (cursor.more()) items.push_back(cursor.take());
  return items;
}

bool is_in_loop(const JobNode& node) {
  return node.parent && (node.branch->repeats() || is_in_loop(*node.parent));
}

/// The name of a handler's job ends with this mark and the number of its clause, so that the job
/// is recognised when stepd.flow starts it.
constexpr char clause_mark = '\n';

const Body& started_body(const Branch& branch, const Spawn& spawn) {
  if (!branch.racers.empty()) return branch.racers.at(std::stoul(spawn.key));
  if (!spawn.key.ends_with("catch")) return branch.body;
  const std::string& name = spawn.definition->name;
  return branch.handlers.at(std::stoul(name.substr(name.rfind(clause_mark) + 1))).body;
}

class FlowRunner {
 public:
  FlowRunner(const RehearsalSetting& setting, const JobTree& tree, const FlowExamples& examples,
             const Variation& variation)
      : setting_(setting),
        tree_(tree),
        examples_(examples),
        variation_(variation),
        stage_(store_, setting.catalogue,
               {.defaults = setting.defaults, .limits = setting.limits, .simulates_waits = true},
               curtain_up) {}

  FlowRun run() && {
    const JobNode& root = tree_.nodes().front();
    auto job = std::make_shared<JobDefinition>(varied(root));
    vary_arguments(*job, root);
    stage_.post(Submission{1, job, encode(*job), {}});
    for (std::uint64_t turns = 0; !run_.is_cut_short && advance(); ++turns) {
      run_.is_cut_short = turns > flow_turns_max || run_.all_calls > flow_calls_max;
    }
    for (JobRun& each : run_.jobs) each.state = state_of(each.state.id);
    return std::move(run_);
  }

 private:
  /// The condition is still evaluated, so that its errors are found.
  void force(std::string& condition, const std::string& result) {
    std::string forced = "(" + condition + "\n) ? " + result + " : " + result;
    if (forced.size() > expression::source_bytes_max) forced = result;
    run_.rewritten[text::in_quotes(forced)] = text::in_quotes(condition);
    condition = std::move(forced);
  }

  void vary_condition(std::string& condition, const JobNode& node) {
    const auto forced = variation_.conditions.find({node.workflow, condition});
    if (forced != variation_.conditions.end()) force(condition, forced->second ? "true" : "false");
  }

  void vary_until(Until& until, const std::string& side) {
    const auto asked = variation_.iterations.find(side);
    const std::uint32_t count = asked == variation_.iterations.end() ? 1 : asked->second;
    force(until.condition, count == 0 ? "false" : "index >= " + std::to_string(count - 1));
    until.times_max = std::min(until.times_max, items_played_max);
  }

  JobDefinition varied(const JobNode& node) {
    JobDefinition job = *node.job;
    for (StepDefinition& step : job.steps) {
      vary_condition(step.condition, node);
      SharedFlow& written = step.flow ? step.flow : step.compensation;
      if (!written) continue;
      auto flow = std::make_shared<Flow>(*written);
      for (std::uint32_t index = 0; index < flow->branches.size(); ++index) {
        Branch& branch = flow->branches[index];
        vary_condition(branch.condition, node);
        if (branch.until) vary_until(*branch.until, side_address(node.address, step, index));
        vary_bodies(branch, written->branches[index], node);
      }
      written = {std::move(flow)};
    }
    return job;
  }

  void vary_bodies(Branch& branch, const Branch& written, const JobNode& node) {
    const auto vary = [&](Body& body, const Body& original, const std::string& mark) {
      const JobNode* inner = tree_.node_of(node, original);
      if (inner == nullptr) return;
      JobDefinition job = varied(*inner);
      if (!mark.empty()) run_.rewritten[job.name + mark] = job.name;
      job.name += mark;
      body.job = std::make_shared<const JobDefinition>(std::move(job));
    };
    vary(branch.body, written.body, "");
    for (std::size_t at = 0; at < branch.racers.size(); ++at) {
      vary(branch.racers[at], written.racers[at], "");
    }
    for (std::size_t at = 0; at < branch.handlers.size(); ++at) {
      vary(branch.handlers[at].body, written.handlers[at].body, clause_mark + std::to_string(at));
    }
  }

  void vary_arguments(JobDefinition& job, const JobNode& node) const {
    for (const auto& [place, is_present] : variation_.arguments) {
      const auto& [workflow, path] = place;
      if (workflow != node.address) continue;
      job.args = is_present ? with_example_at(job.args, examples_.arguments.at(workflow), path)
                            : without_field(job.args, path);
    }
  }

  /// False once nothing moves any more.
  bool advance() {
    if (stage_.advance() == Stage::Advance::quiet) {
      if (release_calls(false)) return true;
      const auto next = stage_.wake_at();
      if (next) stage_.pass_to(*next);
      return next.has_value() || release_calls(true);
    }
    for (const runtime::NewsFeed::Row& row : stage_.take_rows()) {
      if (place_of(row.job) != 0) continue;
      run_.rows.push_back({row.number, row.at, decode_entries(row.entries)});
    }
    for (const BoxedCall& call : stage_.take_starts()) begin(*call);
    for (const StopCall& stop : stage_.take_stops()) end_stopped(stop.call);
    return true;
  }

  void begin(CallRequest& call) {
    ++run_.all_calls;
    if (!call.flow_job) ++run_.calls;
    const std::size_t place = place_of(call);
    const bool executes = call.phase == Phase::execute;
    if (auto refused = executes ? refusal(run_.jobs[place], call) : std::nullopt) {
      report(call.id, *std::move(refused));
    } else if (executes && is_cancelled_in(call)) {
      cancel();
      held_.emplace(call.id, std::move(call));  // The cancel must first reach the call's job.
    } else if (executes && !call.flow_job && hangs(place)) {
      held_.emplace(call.id, std::move(call));
    } else {
      report(call.id, answer(call));
    }
  }

  void report(const CallId& call, Outcome outcome) {
    stage_.post(CallReported{call, std::move(outcome), Duration::zero()});
  }

  /// A call that hangs takes its effect when it is stopped.
  void end_stopped(const CallId& id) {
    auto held = held_.extract(id);
    if (held.empty()) return;
    CallRequest& call = held.mapped();
    if (is_cancelled_in(call)) return report(id, answer(call));
    const std::size_t place = place_of(call);
    run_.jobs[place].applied.insert(call.step_index);
    report(id, {.kind = OutcomeKind::cancelled});
  }

  /// Answers the calls that have no more reason to hang, or all. Returns whether there was one.
  bool release_calls(bool all) {
    const std::size_t before = held_.size();
    for (auto held = held_.begin(); held != held_.end();) {
      if (!all && hangs(place_of(held->second))) {
        ++held;
        continue;
      }
      report(held->first, answer(held->second));
      held = held_.erase(held);
    }
    return held_.size() != before;
  }

  /// The job is inside a body that is to time out, or inside a racer that is to lose.
  bool hangs(std::size_t place) {
    const JobRun& job = run_.jobs[place];
    const JobNode& node = *job.node;
    if (!job.parent || node.is_cleanup()) return false;
    if (variation_.hanging.contains(node.address)) return true;
    if (node.is_racer()) {
      const auto index = static_cast<std::uint32_t>(
          winner_of(variation_, node.address.substr(0, node.address.rfind('['))));
      const auto winner =
          store_.child(run_.jobs[*job.parent].state.id,
                       {.step = job.parent_step, .key = body_key(*node.branch, index)});
      const bool has_failed =
          winner && winner->outcome && winner->outcome->word != JobWord::succeeded;
      if (node.body != &node.branch->body_at(index) && !has_failed) return true;
    }
    return hangs(*job.parent);
  }

  JobState state_of(JobId id) {
    const auto loaded = store_.find(id);
    if (!loaded) throw UnreadableRecord("a job of a test is missing from its store");
    return fold(*loaded);
  }

  /// In the run's list, to which the job is added when it is first seen.
  std::size_t place_of(JobId id) {
    if (const auto known = places_.find(id); known != places_.end()) return known->second;
    JobRun job{.node = &tree_.nodes().front(), .state = state_of(id)};
    const JobDefinition& definition = *job.state.definition;
    if (const auto undone = undone_job(definition)) {
      job.node = run_.jobs[place_of(*undone)].node;
      job.is_undo = true;
    } else if (definition.parent) {
      job.parent_step = definition.parent->step;
      std::tie(job.parent, job.node) =
          children_.at({definition.parent->job, job.parent_step, definition.parent->key});
    }
    run_.jobs.push_back(std::move(job));
    return places_[id] = run_.jobs.size() - 1;
  }

  std::size_t place_of(const CallRequest& call) {
    return place_of(call.executed_in.value_or(call.id.job));
  }

  Outcome answer(CallRequest& request) {
    const std::size_t place = place_of(request);
    JobRun& job = run_.jobs[place];
    const StepIndex step = request.step_index;
    const StepDefinition& definition = job.node->job->steps[step];
    const std::string address = step_address(job.node->address, request.step);
    const bool executes = request.phase == Phase::execute;
    Outcome outcome;
    if (request.flow_job) {
      outcome = answer_flow(request, place);
    } else if (executes) {
      job.applied.insert(step);
      if (variation_.failing.contains(address)) return failure(OutcomeKind::failed, "failed");
      outcome.output = examples_.outputs.at(address);
    } else if (request.phase == Phase::probe && job.applied.contains(step)) {
      outcome.output = examples_.outputs.at(address);
    } else if (request.phase == Phase::probe) {
      outcome.kind = OutcomeKind::no_effect;
    }
    if (outcome.kind != OutcomeKind::succeeded) return outcome;
    if (request.phase == Phase::compensate) job.applied.erase(step);
    if (executes && !definition.is_finally) job.succeeded.insert(step);
    return outcome;
  }

  bool is_cancelled_in(const CallRequest& call) {
    const std::size_t place = place_of(call);
    return variation_.cancelled_in.contains(
        step_address(run_.jobs[place].node->address, call.step));
  }

  /// A repeated request has no further effect (O1).
  void cancel() {
    stage_.post(VerbRequested{
        .reply = 2,
        .job = run_.jobs.front().state.id,
        .verb = {.kind = Verb::Kind::cancel, .reason = "as the test says", .request_id = "test"}});
  }

  [[nodiscard]] Outcome failure(OutcomeKind kind, const std::string& code) const {
    return {.kind = kind, .error = {code, "as the test says", examples_.error_details}};
  }

  std::optional<Outcome> refusal(JobRun& job, const CallRequest& call) {
    const auto asked = variation_.refusals.find(job.node->address);
    if (asked == variation_.refusals.end()) return std::nullopt;
    const std::optional<ParentLink>& parent = job.state.definition->parent;
    const auto& [code, key, is_in_doubt] = asked->second;
    const StepDefinition& step = job.node->job->steps[call.step_index];
    const bool is_plain = !step.flow && step.snapshot && step.snapshot->kind == StepKind::plain;
    if (is_in_doubt && (!is_plain || only_reads(step, *step.snapshot, call.args))) {
      return std::nullopt;
    }
    if (!key.empty() && (!parent || key != parent->key)) return std::nullopt;
    if (step.is_finally || !refusers_.insert(job.state.id).second) return std::nullopt;
    run_.refused.insert(job.node->address);
    if (is_in_doubt) job.applied.insert(call.step_index);
    return failure(is_in_doubt ? OutcomeKind::failed : OutcomeKind::refused, code);
  }

  Outcome answer_flow(CallRequest& request, std::size_t place) {
    const JobNode& node = *run_.jobs[place].node;
    const StepDefinition& step = node.job->steps[request.step_index];
    const Branch& branch = branch_in(step, request.flow_branch);
    const std::string side = side_address(node.address, step, request.flow_branch);
    const bool executes = request.phase == Phase::execute;
    if (branch.for_each && executes) {
      const std::size_t most = is_in_loop(node) ? 1 : items_played_max;
      vary_items(request, side, has_fixed_length(*branch.for_each) ? flow_calls_max : most);
    }
    if (branch.until && !branch.numbers.empty()) {
      LoopNumbers numbers = numbers_in(branch, request.args.view());
      numbers.times_max = std::min(branch.until->times_max, items_played_max);
      request.args = loop_arguments(branch, numbers, "");
    }
    Outcome outcome = flow::run_flow({.request = request,
                                      .reader = store_,
                                      .limits = setting_.limits,
                                      .now = stage_.now().wall,
                                      .simulates_waits = true});
    if (!branch.racers.empty() && executes) {
      const RaceRun begun{.step = &step, .racers = branch.racers.size()};
      RaceRun& race = run_.races.try_emplace(side, begun).first->second;
      if (outcome.kind == OutcomeKind::succeeded) {
        race.winner = text::unquoted(text::child(outcome.output.view(), "winner"));
      }
    }
    for (Spawn& spawn : outcome.spawns) {
      if (!spawn.definition) continue;
      auto job = std::make_shared<JobDefinition>(*spawn.definition);
      const JobNode* child = tree_.node_of(node, started_body(branch, spawn));
      children_[{request.id.job, request.step_index, spawn.key}] = {place, child};
      job->name = child->job->name;
      vary_arguments(*job, *child);
      spawn.definition = std::move(job);
    }
    return outcome;
  }

  /// Cuts the list, or repeats its items.
  void vary_items(CallRequest& request, const std::string& side, std::size_t most) {
    const std::vector<std::string_view> items = listed_items(request.args);
    if (items.empty()) {
      run_.without_items.insert(side);
      return;
    }
    const auto asked = variation_.iterations.find(side);
    const std::size_t count =
        asked == variation_.iterations.end() ? std::min(items.size(), most) : asked->second;
    const std::string_view given = request.args.view();
    std::string args(given.substr(0, given.size() - items_in(given).size()));
    for (std::size_t at = 0; at < count; ++at) {
      args.append(at == 0 ? "" : ",").append(items[at % items.size()]);
    }
    request.args = text::JsonText(args + "]}");
  }

  const RehearsalSetting& setting_;
  const JobTree& tree_;
  const FlowExamples& examples_;
  const Variation& variation_;
  storage::MemoryStore store_;
  Stage stage_;
  FlowRun run_;
  std::map<JobId, std::size_t> places_;
  std::map<std::tuple<JobId, StepIndex, std::string>, std::pair<std::size_t, const JobNode*>>
      children_;  // Each has the place of its parent. For a child of an undo, that is the undone
                  // job.
  std::map<CallId, CallRequest> held_;
  std::set<JobId> refusers_;
};

}  // namespace

std::size_t winner_of(const Variation& variation, const std::string& side) {
  for (const auto* winners : {&variation.winners, &variation.guessed_winners}) {
    if (const auto found = winners->find(side); found != winners->end()) return found->second;
  }
  return 0;
}

FlowRun run_flow_once(const RehearsalSetting& setting, const JobTree& tree,
                      const FlowExamples& examples, const Variation& variation) {
  return FlowRunner(setting, tree, examples, variation).run();
}

}  // namespace stepd::rehearsal
