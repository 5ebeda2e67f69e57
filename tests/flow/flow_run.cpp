#include "tests/flow/flow_run.hpp"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <utility>

#include "host/core/flow/flow_step.hpp"
#include "host/core/rules/job_state.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "host/core/rules/why.hpp"
#include "host/core/runtime/verbs/tree_verbs.hpp"
#include "model/codec.hpp"
#include "model/names.hpp"
#include "storage/memory/memory_store.hpp"
#include "tests/flow/remedies.hpp"
#include "tests/flow/tree_judge.hpp"
#include "tests/support/chance.hpp"

namespace stepd::flow_tests {

using namespace engine;
using rehearsal::Stage;

namespace {

constexpr int turns_max = 50'000;
constexpr int idle_wakes_max = 50;
constexpr std::size_t jobs_max = 10'000;

class Run {
 public:
  Run(const FlowJob& job, const Conditions& conditions, storage::Store& store,
      storage::Reader& reader)
      : job_(job),
        conditions_(conditions),
        chance_(conditions.seed.value_or(0)),
        store_(store),
        reader_(reader),
        stage_(store_, std::make_shared<const Catalogue>(scripted_types()),
               {.crashes = conditions.crashes}, rehearsal::curtain_up) {}

  FlowResult result() && {
    try {
      submit();
      run_to_end();
      conclude();
      if (conditions_.uses_all_verbs) rerun_and_delete();
    } catch (const Breach& breach) {
      throw Breach(std::string(breach.what()) + "\nafter " + result_.ledger.trace());
    }
    return std::move(result_);
  }

 private:
  struct Call {
    CallRequest request;
    std::optional<StepCall> step{};    // absent: it is of stepd.flow
    std::optional<Outcome> outcome{};  // its code has run, and the report is on its way
    bool is_stopped = false;
    bool is_slow = false;  // it ends after all others
  };

  bool sometimes(std::uint64_t one_in) { return conditions_.seed && chance_.below(one_in) == 0; }

  void run_to_end() {
    do {
      settle();
    } while (reach_moment() || disturb() || end_call() || pass_time() || operate());
  }

  void submit() {
    is_submitting_ = true;
    stage_.post(Submission{1, job_.definition, encode(*job_.definition),
                           SubmitKey{"key", {std::string(32, 'c')}}});
  }

  /// The answer comes later, while other things go on.
  bool ask(JobId job, Verb verb) {
    if (verb.request_id.empty()) verb.request_id = "request " + std::to_string(token_);
    judge_.asked(job, verb);
    asked_ = VerbRequested{++token_, job, std::move(verb)};
    stage_.post(*asked_);
    return true;
  }

  /// Asks as the daemon does, and returns when the job and its bodies have answered.
  /// A `rival` request runs from start to end before this one asks its first body.
  bool ask_tree(JobId job, const Verb& verb, std::optional<Verb> rival = {}) {
    const auto ask_each = [&](const std::vector<VerbRequested>& verbs) {
      if (rival && verbs.front().job != job)
        ask_tree(job, std::exchange(rival, {}).value_or(Verb{}));
      std::vector<Verdict> verdicts;
      for (const VerbRequested& each : verbs) {
        ask(each.job, each.verb);
        for (settle(); asked_; settle()) {
          if (!end_call()) throw Breach("O1: a verb is never answered");
        }
        verdicts.push_back(verdict_);
      }
      return verdicts;
    };
    return std::holds_alternative<Accepted>(
        runtime::act_on_trees(reader_, ask_each, {job}, verb).front());
  }

  Verb new_verb(Verb::Kind kind) {
    return {.kind = kind, .request_id = "visit " + std::to_string(++token_)};
  }

  /// The verb must arrive at this job, although it is given to the outermost one.
  bool ask_by_path(JobId job, Verb verb) {
    auto [top, path] = judge_.path_to(job, verb.step);
    verb.step = std::move(path);
    verb.request_id = new_verb(verb.kind).request_id;
    if (!ask_tree(top, verb)) return false;
    if (!state_of(job).request_ids.contains(verb.request_id)) {
      throw Breach("B1: the path " + verb.step + " has led to another job");
    }
    if (top != job) result_.reached_bodies.insert("path");
    return true;
  }

  void retry_tree(JobId job) {
    const auto has_stuck_step = [](const JobState& body) {
      return std::ranges::any_of(body.steps, [](const StepState& step) {
        return std::holds_alternative<Parked>(step.condition) ||
               std::holds_alternative<Retrying>(step.condition);
      });
    };
    const std::vector<JobState> before = judge_.bodies_below(job);
    const Verb verb = new_verb(Verb::Kind::retry);
    ask_tree(job, verb);
    for (const JobState& body : before) {
      if (!has_stuck_step(body)) continue;
      const JobState now = state_of(body.id);
      if (has_stuck_step(now) && !now.request_ids.contains(verb.request_id)) {
        throw Breach("B1: a retry has missed a body");
      }
    }
  }

  void change_priority(JobId job) {
    Verb verb = new_verb(Verb::Kind::priority);
    verb.priority = 1 + static_cast<std::int32_t>(chance_.below(9));
    Verb rival = new_verb(Verb::Kind::priority);
    rival.priority = -verb.priority;
    if (!ask_tree(job, verb, chance_.coin() ? std::optional(rival) : std::nullopt)) return;
    const std::int32_t latest = state_of(job).priority;
    if (std::abs(latest) != verb.priority) throw Breach("B1: a priority has missed its job");
    for (const JobState& body : judge_.bodies_below(job)) {
      if (body.priority != latest) throw Breach("B1: a priority has missed a body");
    }
  }

  /// The ledger cannot tell which effects a skipped compensation leaves, so the job goes forward.
  void give_up_step(const JobState& job, Verb::Kind kind) {
    if (job.backward || job.progress.active.empty()) return;
    if (job.definition->parent && is_name_of_undo(job.definition->parent->key)) return;
    const StepDefinition& step = job.definition->steps[*job.progress.active.begin()];
    // A verb for a step with bodies waits for its call, and the job may turn back meanwhile.
    const auto is_of_job = [&](const Call& call) { return call.request.id.job == job.id; };
    if (step.flow && std::ranges::any_of(calls_, is_of_job)) return;
    Verb verb{.kind = kind, .step = step.id};
    if (kind == Verb::Kind::skip) verb.output = text::JsonText(R"("given")");
    if (!ask_by_path(job.id, std::move(verb))) return;
    result_.was_disturbed = true;
    if (kind == Verb::Kind::skip) result_.ledger.allow_several_winners();
    if (step.is_finally || cleans_up(*job.definition)) result_.ledger.allow_missing_finally();
    const bool has_pivot = std::ranges::any_of(job.definition->steps, &StepDefinition::pivot);
    if (kind == Verb::Kind::skip && has_pivot) result_.reached_bodies.insert("skip beside a pivot");
  }

  /// Skips the step above a slow call, which the next step must not overtake.
  void skip_above_call() {
    const auto call = std::ranges::find_if(calls_, [](const Call& each) { return !!each.step; });
    const auto link =
        call == calls_.end() ? std::nullopt : state_of(call->request.id.job).definition->parent;
    if (!link) return;
    call->is_slow = true;
    give_up_step(state_of(link->job), Verb::Kind::skip);
  }

  /// Undo, rerun and delete are refused for an unsettled job and for all its bodies.
  void ask_too_early() {
    const std::vector<JobId> jobs = judge_.unsettled_trees();
    if (jobs.empty()) return;
    constexpr std::array kinds{Verb::Kind::undo, Verb::Kind::rerun, Verb::Kind::remove};
    const Verb verb = new_verb(kinds.at(chance_.below(kinds.size())));
    if (ask_tree(jobs[chance_.below(jobs.size())], verb)) {
      throw Breach("B1: " + std::string(name_of(verb.kind)) + " takes an unsettled job apart");
    }
    result_.reached_bodies.insert("too early");
  }

  /// The job's undo follows at once, and must leave this body to the undo that it has.
  void undo_a_body() {
    const auto bodies = reader_.page({.words = {JobWord::succeeded}, .body = true}, {}, jobs_max);
    if (bodies.empty()) return;
    result_.ledger.allow_any_order();
    const JobId body = bodies[chance_.below(bodies.size())].id;
    if (!ask_tree(body, new_verb(Verb::Kind::undo))) return;
    if (cleans_up(*state_of(body).definition)) throw Breach("G2: a part of a cleanup is undone");
    result_.was_disturbed = true;
    result_.reached_bodies.insert("undo of a body");
  }

  /// A rerun is judged as a first run, under new keys. A body goes only with its job.
  void rerun_and_delete() {
    for (const storage::JobLine& body : reader_.page({.child = true}, {}, 1)) {
      if (ask_tree(body.id, new_verb(Verb::Kind::remove)))
        throw Breach("F7: a body is deleted alone");
    }
    if (sometimes(6)) {
      FlowResult first = std::exchange(result_, {.ledger = result_.ledger.for_rerun()});
      if (!ask_tree(outermost().back().id, new_verb(Verb::Kind::rerun)))
        throw Breach("J5: a rerun is refused");
      run_to_end();
      conclude();
      result_ = std::move(first);
      result_.reached_bodies.insert("rerun");
    }
    judge_.check_counts();
    if (!sometimes(3)) return;
    // As in a bulk delete, a job goes before its undo.
    std::vector<storage::JobLine> jobs = reader_.page({.body = false}, {}, jobs_max);
    std::ranges::reverse(jobs);
    for (const storage::JobLine& job : jobs) ask_tree(job.id, new_verb(Verb::Kind::remove));
    const Epoch epoch = store_.acquire();
    while (store_.expire(epoch, {}, jobs_max) != 0) continue;
    if (!reader_.page({}, {}, 1).empty()) throw Breach("D5: a delete has left a part of a tree");
    result_.reached_bodies.insert("delete");
  }

  void use_any_verb(JobId job) {
    const std::uint64_t choice = chance_.below(conditions_.cancels ? 10 : 8);
    if (choice == 6) return skip_above_call();
    if (choice == 7) return ask_too_early();
    if (choice == 0) return retry_tree(job);
    if (choice == 1) return change_priority(job);
    if (choice == 2) return give_up_step(state_of(job), Verb::Kind::abandon);
    if (choice == 3) return give_up_step(state_of(job), Verb::Kind::skip);
    if (choice >= 8) return static_cast<void>(ask(job, {.kind = Verb::Kind::cancel}));
    ask(job, {.kind = choice == 4 ? Verb::Kind::pause : Verb::Kind::resume});
  }

  /// The calls of a commit were decided before its own rows were on disk.
  void note_rollbacks() {
    for (const runtime::NewsFeed::Row& row : stage_.take_rows()) {
      for (const Entry& entry : decode_entries(row.entries)) {
        if (std::holds_alternative<TurnedBack>(entry)) judge_.turned_back(row.job);
      }
    }
  }

  void settle() {
    for (Stage::Advance advance{}; advance != Stage::Advance::quiet;) {
      if (++turns_ > turns_max) throw Breach("O2: the jobs never come to rest");
      advance = stage_.advance();
      deliver();
      note_rollbacks();
      if (advance != Stage::Advance::died) continue;
      for (const storage::JobLine& line : reader_.page({}, {}, jobs_max)) {
        if (state_of(line.id).backward) judge_.turned_back(line.id);
      }
      calls_.clear();
      stage_.restart(store_, {});
      if (is_submitting_) submit();
      if (asked_) stage_.post(*asked_);
    }
  }

  void deliver() {
    for (const BoxedCall& call : stage_.take_starts()) begin(std::move(*call));
    for (const StopCall& stop : stage_.take_stops()) {
      for (Call& call : calls_) call.is_stopped = call.is_stopped || call.request.id == stop.call;
    }
    for (const auto& [token, reply] : stage_.take_replies()) {
      if (token == 1) is_submitting_ = false;
      if (!asked_ || token != asked_->reply) continue;
      verdict_ = std::get<Verdict>(reply);
      const bool is_refused = std::holds_alternative<Refused>(verdict_);
      if (!is_refused) judge_.accepted(asked_->job, asked_->verb, std::get<Accepted>(verdict_).job);
      if (!is_refused && !judge_.bodies_below(asked_->job).empty()) {
        result_.reached_bodies.emplace(name_of(asked_->verb.kind));
      }
      if (is_refused && !conditions_.seed) result_.ledger.note("refused");
      if (!is_refused && asked_->verb.kind == Verb::Kind::cancel) result_.was_disturbed = true;
      asked_.reset();
    }
  }

  /// The engine may have made the call's records without the store.
  void check_records(const CallRequest& call) {
    const storage::StepOfJob step{.job = call.id.job, .step = call.step_index};
    const StepRecords stored = store_.step_records({&step, 1}).at(0);
    const auto is_stored = [this, &step](const ChildLine& child) {
      return reader_.settled_children(step.job, step.step, child.number - 1, 1).at(0) == child;
    };
    if (stored == *call.flow_records) return;
    if (stored.checkpoint != call.flow_records->checkpoint ||
        !std::ranges::all_of(call.flow_records->children, is_stored)) {
      throw Breach("B9: a call is given records that differ from the store's");
    }
  }

  void begin(CallRequest request) {
    if (request.flow_records) check_records(request);
    Call call{std::move(request)};
    if (!call.request.flow_job) {
      call.step = step_call_of(call.request);
      called_.insert(label_of(*call.step));
      std::vector<StepCall> running;
      for (const Call& other : calls_) {
        if (other.step) running.push_back(*other.step);
      }
      idle_wakes_ = 0;
      judge_.check_start(call.request, call.step->name);
      result_.ledger.begin(*call.step, running);
    }
    calls_.push_back(std::move(call));
  }

  /// Without a seed stepd.flow goes first, so that as many steps run at once as it allows.
  bool end_call() {
    if (calls_.empty()) return false;
    auto call = std::ranges::min_element(calls_, {}, [](const Call& each) { return !!each.step; });
    if (conditions_.seed) {
      call = calls_.begin() + static_cast<std::ptrdiff_t>(chance_.below(calls_.size()));
    }
    if (call->is_slow) call = std::ranges::min_element(calls_, {}, &Call::is_slow);
    if (!call->outcome) call->outcome = outcome_of(*call);
    if (sometimes(4)) return true;
    stage_.post(CallReported{call->request.id, std::move(call->outcome).value_or(Outcome{}), {}});
    calls_.erase(call);
    if (sometimes(4)) end_call();  // in the same commit
    return true;
  }

  Outcome outcome_of(const Call& call) {
    if (call.is_stopped && sometimes(2)) return {.kind = OutcomeKind::cancelled};
    if (!call.step) return flow::run_flow({call.request, reader_, limits_, stage_.now().wall});
    return steps_.run(*call.step, result_.ledger, stage_.now().wall);
  }

  static std::string label_of(const StepCall& call) {
    return call.compensates ? '-' + call.name : call.name;
  }

  bool has_come(const Moment& moment) {
    if (moment.when.empty()) return calls_.empty() && unsettled().empty();
    if (moment.is_later) return calls_.empty() && called_.contains(moment.when);
    return std::ranges::any_of(
        calls_, [&](const Call& call) { return call.step && label_of(*call.step) == moment.when; });
  }

  bool reach_moment() {
    if (asked_ || moment_ == job_.moments.size() || !has_come(job_.moments[moment_])) return false;
    const Moment& moment = job_.moments[moment_++];
    if (conditions_.uses_all_verbs && chance_.coin()) undo_a_body();
    const JobState job = state_of(outermost().front().id);
    Verb verb = moment.verb;
    if (verb.kind == Verb::Kind::rerun && !undone_job(*job.definition)) {
      const std::string trace = result_.ledger.trace();
      result_.ledger = result_.ledger.for_rerun();
      result_.ledger.note(trace + " rerun");
    } else if (verb.kind == Verb::Kind::retry || verb.kind == Verb::Kind::priority) {
      verb.kind == Verb::Kind::retry ? retry_tree(job.id) : change_priority(job.id);
      return true;
    } else if (verb.kind == Verb::Kind::skip || verb.kind == Verb::Kind::resolve) {
      verb.request_id = new_verb(verb.kind).request_id;
      result_.ledger.allow_any_order();  // The next compensation starts before the answer comes.
      if (ask_tree(job.id, verb)) note_decision(result_.ledger, moment.when, verb);
      return true;
    }
    return ask(job.id, std::move(verb));
  }

  bool disturb() {
    if (sometimes(10)) {
      stage_.pass_to(stage_.now().steady + std::chrono::milliseconds(chance_.below(8000)));
    }
    if (asked_ || !sometimes(conditions_.uses_all_verbs ? 6 : 25)) return false;
    const std::vector<storage::JobLine> jobs = unsettled();
    if (jobs.empty()) return false;
    if (conditions_.uses_all_verbs && !sometimes(8)) {
      use_any_verb(jobs[chance_.coin() ? jobs.size() - 1 : chance_.below(jobs.size())].id);
      return true;
    }
    constexpr std::array verbs{Verb::Kind::pause, Verb::Kind::retry, Verb::Kind::cancel};
    const Verb::Kind kind = verbs.at(chance_.below(conditions_.cancels ? 3 : 2));
    return ask(jobs[chance_.below(jobs.size())].id, {.kind = kind});
  }

  /// A compensation polls an operator's undo for as long as that is paused or parked, so the
  /// operator does not wait for the last timer.
  bool pass_time() {
    const auto next = ++idle_wakes_ <= idle_wakes_max ? stage_.wake_at() : std::nullopt;
    if (next) stage_.pass_to(*next);
    return next.has_value();
  }

  /// Paused jobs come first, then the innermost parked step.
  bool operate() {
    idle_wakes_ = 0;
    const std::vector<storage::JobLine> jobs = unsettled();
    for (const storage::JobLine& line : jobs) {
      if (state_of(line.id).has_own_pause) return ask(line.id, {.kind = Verb::Kind::resume});
    }
    for (const storage::JobLine& line : jobs) {
      const JobState job = state_of(line.id);
      for (const StepIndex step : job.progress.active) {
        if (!std::holds_alternative<Parked>(job.steps[step].condition)) continue;
        judge_.check_attention(job.id);
        const JobId top = judge_.path_to(job.id, "").first;
        const bool has_retried = result_.reached_bodies.contains("retry");
        if (conditions_.uses_all_verbs && top != job.id && !has_retried) {
          retry_tree(top);
          return true;
        }
        if (!job.definition->steps[step].flow) steps_.repair(name_in(args_of(job, step)));
        Verb verb = remedy(result_.ledger, job, step);
        const bool is_none = verb.truth == Verb::Truth::none;
        result_.was_disturbed = result_.was_disturbed || is_none;
        if (!conditions_.uses_all_verbs) return ask(line.id, std::move(verb));
        if (!ask_by_path(line.id, verb)) throw Breach("B1: the path of a parked step is refused");
        return true;
      }
    }
    if (!jobs.empty()) throw Breach("O2: job " + jobs.front().name + " waits forever");
    return false;
  }

  void conclude() {
    if (asked_ || moment_ != job_.moments.size()) throw Breach("O1: a verb was never answered");
    const std::vector<storage::JobLine> jobs = outermost();
    for (auto line = jobs.rbegin(); line != jobs.rend(); ++line) {
      result_.ending.append(result_.ending.empty() ? "" : "; ").append(judge_.ending_of(line->id));
    }
    judge_.check_end(jobs, result_.ledger);
    result_.was_disturbed = result_.was_disturbed || judge_.has_timed_out();
    result_.commits = stage_.commits();
    result_.jobs = reader_.page({}, {}, jobs_max).size();
  }

  JobState state_of(JobId id) { return fold(reader_.find(id).value_or(LoadedJob{})); }
  /// Newest first; likewise the next.
  std::vector<storage::JobLine> outermost() {
    std::vector<storage::JobLine> jobs = reader_.page({.child = false}, {}, jobs_max);
    std::erase_if(jobs, [this](const auto& line) {
      return state_of(line.id).definition->enclosure.has_value();
    });
    return jobs;
  }
  std::vector<storage::JobLine> unsettled() {
    std::vector<storage::JobLine> jobs = reader_.page({}, {}, jobs_max);
    std::erase_if(jobs, [](const storage::JobLine& line) { return is_settled(line.head.word); });
    return jobs;
  }

  const FlowJob& job_;
  const Conditions& conditions_;
  const Limits limits_{};
  tests::Chance chance_;
  storage::Store& store_;
  storage::Reader& reader_;
  TreeJudge judge_{reader_};
  Stage stage_;
  FlowResult result_;
  std::vector<Call> calls_;
  ScriptedSteps steps_{job_.script};
  std::set<std::string> called_;        // by `label_of`
  std::optional<VerbRequested> asked_;  // not answered yet, so it is repeated after a crash
  bool is_submitting_ = false;          // likewise
  Verdict verdict_{};                   // of the last verb
  ReplyToken token_ = 1;
  std::size_t moment_ = 0;
  int turns_ = 0;
  int idle_wakes_ = 0;  // since a real step was called or the operator acted
};

}  // namespace

FlowResult run_job(const FlowJob& job, const Conditions& conditions) {
  storage::MemoryStore store;
  return run_job(job, conditions, store, store);
}

FlowResult run_job(const FlowJob& job, const Conditions& conditions, storage::Store& store,
                   storage::Reader& reader) {
  return Run(job, conditions, store, reader).result();
}

}  // namespace stepd::flow_tests
