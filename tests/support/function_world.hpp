#pragma once

#include <algorithm>
#include <deque>
#include <map>
#include <memory>
#include <set>
#include <stdexcept>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "base/json/json_cursor.hpp"
#include "host/core/definition/validate.hpp"
#include "host/core/flow/flow_records.hpp"
#include "host/core/flow/functions/guarded_turn.hpp"
#include "host/core/runtime/batch.hpp"
#include "host/core/runtime/early_calls.hpp"
#include "model/shared_catalogue.hpp"
#include "model/worker_pool.hpp"
#include "tests/support/course.hpp"
#include "tests/support/faulty_store.hpp"
#include "tests/support/manual_clock.hpp"

namespace stepd::testing {

/// A host whose engine, committer and worker each move only when the test says so. Its function
/// runs three operations, and passes each the output of the one before. No two calls have the same
/// output, so a result that a turn has used but the store has lost shows in the records (H16).
/// After a cancel it runs one more operation as its clean-up (H17). A broken promise throws
/// std::logic_error.
class FunctionWorld {
 public:
  static constexpr int operations = 3;
  enum class Fault : std::uint8_t { none, conflict, refusal, dies_before, dies_after };

  FunctionWorld(storage::Store& store, storage::Reader& reader) : store_(store), reader_(reader) {
    restart();
  }

  /// The function discards the operation with this number after its success, which needs the store.
  /// With `siblings`, two steps of the job run beside it, and compete for the numbers of calls.
  void submit(int discards = -1, bool siblings = false) {
    const std::string args = R"({"discards":)" + std::to_string(discards) + '}';
    JobDefinition job{.name = "job"};
    job.steps.push_back({.id = "function", .type = "type.function", .args = JsonText(args)});
    if (siblings) {
      job.steps.push_back({.id = "one", .type = "type.step", .args = JsonText("{}")});
      job.steps.push_back({.id = "two", .type = "type.step", .args = JsonText("{}")});
      job.steps.back().after = {1};
    }
    unanswered_.emplace(++token_, validated(std::move(job)));
    offer(token_);
  }

  void ask(JobId job, Verb::Kind kind, bool is_forced = false) {
    Verb verb{.kind = kind, .request_id = std::to_string(++token_), .skips_cleanup = is_forced};
    events_.emplace_back(VerbRequested{token_, job, std::move(verb)});
  }

  /// Does what the engine's thread does when it wakes.
  void run_engine() {
    for (const BatchOutcome& outcome : std::exchange(outcomes_, {})) {
      engine_->settled(outcome);
      early_->settled(outcome.batch);
      if (!outcome.not_committed.empty() || outcome.refused) note_failure(outcome);
    }
    std::vector<Event> events = std::exchange(events_, {});
    Turn turn = engine_->turn(events, clock.now());
    if (turn.batch != 0 || !turn.requests.empty()) early_->hand_on(std::move(turn));
    early_->end_wait_if_due(false);
  }

  /// Commits all that has been posted. A conflict or refusal hits the change with this index.
  bool commit(Fault fault = Fault::none, std::size_t index = 0) {
    if (posted_.empty()) return false;
    runtime::Batch batch;
    std::optional<JobId> refused;
    for (Turn& turn : std::exchange(posted_, {})) {
      for (Change& change : turn.changes) {
        if (change.row == 0 || index-- != 0) continue;
        if (fault == Fault::conflict) change.row += 1000;
        if (fault == Fault::refusal) store_.refuse(*(refused = change.job));
      }
      batch.add(std::move(turn), {});
    }
    const std::size_t records = batch.size();
    if (records != 0 && crashes.contains(++commits)) fault = crashes.at(commits);
    if (fault != Fault::dies_before) batch.commit(store_, epoch_);
    if (refused) store_.take_again(*refused);
    has_died_ = fault == Fault::dies_before || fault == Fault::dies_after;
    if (!has_died_) carry_out(batch.conclude(false));
    if (has_died_ && !is_in_turn_) restart();
    return true;
  }

  /// A turn takes two of these: in the first the worker answers, and in the second the host ends
  /// it.
  bool run_call(std::size_t index = 0) {
    if (running_.empty()) return false;
    const auto place = running_.begin() + static_cast<std::ptrdiff_t>(index % running_.size());
    Running call = std::move(*place);
    running_.erase(place);
    is_in_turn_ = true;
    const std::optional<Outcome> outcome = outcome_of(call);
    is_in_turn_ = false;
    if (has_died_) {
      restart();
    } else if (outcome) {
      started_.erase(call.request->id);
      events_.emplace_back(CallReported{call.request->id, *outcome, 1s});
    } else {
      running_.push_front(std::move(call));
    }
    return true;
  }

  /// Lets all jobs settle without further faults other than `crashes`, and judges their records.
  void finish() {
    for (int round = 0; !unanswered_.empty() || !unsettled().empty() || !engine_->idle(); ++round) {
      require(round < 2000, "O2: the jobs never come to rest");
      run_engine();
      if (commit() || run_call() || !events_.empty() || !outcomes_.empty()) continue;
      clock.pass(early_->wait_end() ? runtime::EarlyCalls::wait_max : 7s);
      for (const JobId id : unsettled()) operate(on_disk(id));
    }
    require(running_.empty(), "a call outlasts the engine's work");
    for (const storage::JobLine& line : reader_.page({.child = false}, {}, 100)) judge(line.id);
  }

  [[nodiscard]] std::vector<JobId> unsettled() {
    std::vector<JobId> ids;
    for (const storage::JobLine& line : reader_.page({}, {}, 1000)) {
      if (!is_settled(line.head.word)) ids.push_back(line.id);
    }
    return ids;
  }

  tests::ManualClock clock;
  std::map<std::uint64_t, Fault> crashes;  // The keys count the commits from 1.
  std::uint64_t commits = 0;
  std::map<std::string, int> seen;  // It counts the situations that have occurred.

 private:
  struct Running {
    BoxedCall request;
    std::unique_ptr<flow::GuardedTurn> turn{};
    Outcome answer{};
  };
  /// What the worker has in memory of a blocked function.
  struct Cached {
    std::string name;
    std::vector<std::string> results;
  };

  static void require(bool holds, const std::string& breach) {
    if (!holds) throw std::logic_error(breach);
  }

  static std::shared_ptr<const Catalogue> pool_types() {
    std::vector<StepType> types;
    for (auto [name, type] : catalogue_of({saga("function", 0), saga("step", 100)}).types) {
      type.module = pool_build(1ULL << 32U);
      type.pool = PoolState::serving;
      type.is_function = name == "type.function";
      if (type.is_function) type.retry = {};
      types.push_back(std::move(type));
    }
    return std::make_shared<const Catalogue>(with_pools({}, std::move(types)));
  }

  std::shared_ptr<const JobDefinition> validated(JobDefinition job) const {
    Validated checked = validate(std::move(job), *catalogue_, {}, limits_);
    require(checked.problems.empty(), checked.problems.empty() ? "" : checked.problems[0].message);
    return std::make_shared<const JobDefinition>(std::move(checked.definition));
  }

  void offer(ReplyToken token) {
    const auto& job = unanswered_.at(token);
    const SubmitKey key{std::to_string(token), {std::string(32, 'c')}};
    events_.emplace_back(Submission{token, job, encode(*job), key});
  }

  /// The worker keeps its cache, but its calls are lost.
  void restart() {
    has_died_ = false;
    events_.clear();
    outcomes_.clear();
    posted_.clear();
    running_.clear();
    started_.clear();
    early_calls_.clear();
    epoch_ = store_.acquire();
    engine_ = std::make_unique<Engine>(
        EngineSettings{.epoch = epoch_, .highest_id = store_.highest_id()}, catalogue_);
    const auto post = [this](std::vector<Turn> turns) {
      std::ranges::move(turns, std::back_inserter(posted_));
    };
    const auto start_early = [this](std::vector<BoxedCall> calls) {
      for (const BoxedCall& call : calls) {
        require(call->is_function, "D1: a step starts before its commit");
        last_early_[call->id.job] = call->id;
        early_calls_.insert(call->id);
        ++seen["early turn"];
      }
      start(std::move(calls));
    };
    early_ = std::make_unique<runtime::EarlyCalls>(
        runtime::EarlyCalls::Surroundings{start_early, post, [] {}, clock});
    events_.emplace_back(SlotsChanged{{{pool_build(1ULL << 32U), 1, 3}}});
    for (const auto& each : unanswered_) offer(each.first);
  }

  void note_failure(const BatchOutcome& outcome) {
    for (const auto& [job, call] : last_early_) {
      if (outcome.refused != job && std::ranges::count(outcome.not_committed, job) == 0) continue;
      if (on_disk(job).calls >= call.number) continue;
      ++seen[started_.contains(call) ? "unrecorded turn runs" : "unrecorded turn has answered"];
    }
  }

  JobState on_disk(JobId job) {
    const auto loaded = reader_.find(job);
    if (!loaded) throw std::logic_error("a job is missing from the store");
    return fold(*loaded);
  }

  void start(std::vector<BoxedCall> calls) {
    for (BoxedCall& call : calls) {
      require(started_.insert(call->id).second, "A8: two running calls have one number");
      // The next host could adopt the turn's answer as the result of this call (U12).
      require(call->flow_job || call->phase != Phase::execute || !early_calls_.contains(call->id),
              "H16: another step gets the number of an early turn");
      running_.push_back({std::move(call)});
    }
  }

  void carry_out(runtime::Consequences consequences) {
    std::ranges::move(consequences.outcomes, std::back_inserter(outcomes_));
    std::ranges::move(consequences.events, std::back_inserter(events_));
    flow::add_step_records(store_, consequences.starts);
    start(std::move(consequences.starts));
    for (const auto& reply : consequences.replies) unanswered_.erase(reply.first);
    for (const StoreRequest& request : consequences.requests) {
      if (const auto* claim = std::get_if<ClaimJobs>(&request)) {
        storage::Claim claimed = store_.claim(epoch_, clock.now().wall, *claim);
        events_.emplace_back(JobsClaimed{.jobs = std::move(claimed.jobs),
                                         .next_due = claimed.next_due,
                                         .is_of_backlogs = !claim->backlogs.empty()});
      } else if (const auto* load = std::get_if<LoadJob>(&request)) {
        events_.emplace_back(JobLoaded{load->id, store_.load(epoch_, load->id)});
      } else if (const auto* offer = std::get_if<OfferTypes>(&request)) {
        store_.offer(epoch_, offer->types, clock.now().wall, 100);
      }
    }
  }

  void operate(const JobState& job) {
    if (job.has_own_pause) return ask(job.id, Verb::Kind::resume);
    for (const StepState& step : job.steps) {
      const auto* parked = std::get_if<Parked>(&step.condition);
      if (parked == nullptr) continue;
      require(parked->reason != ParkReason::bad_answer, "a step parks: " + parked->error.message);
      return ask(job.id, Verb::Kind::retry);
    }
  }

  std::optional<Outcome> outcome_of(Running& call) {
    const CallRequest& request = *call.request;
    const flow::FlowCall view{request, reader_, limits_, clock.now().wall};
    if (!request.flow_job) return run_step(request);
    if (!request.is_function) return flow::run_flow(view);
    if (call.turn) {
      if (auto outcome = call.turn->end_from_memory(call.answer, 1)) return outcome;
      return call.turn->end(call.answer, 1);
    }
    const auto check = [this](const plugin::CheckJob& wish) -> plugin::CheckedJob {
      JobDefinition job{.name = "operation"};
      job.steps.push_back({.id = "step", .type = wish.step_type, .args = JsonText(wish.json)});
      return validated(std::move(job));
    };
    call.turn = std::make_unique<flow::GuardedTurn>(view, check, [this, id = request.id] {
      for (; !has_died_ && !early_->await_record(id, {}); commit()) {
        ++seen["read waits for the commit"];
        run_engine();
      }
    });
    if (!call.turn->begin_from_memory()) {
      if (auto outcome = call.turn->begin()) return outcome;
    }
    call.answer = answer_of_worker(request, *call.turn);
    return std::nullopt;
  }

  /// Returns the output on disk of the last operation before this one that the function has kept.
  std::string output_before(JobId function, int operation) {
    for (; operation-- > 0;) {
      const auto child = reader_.child(function, {0, std::to_string(operation)});
      if (!child || !child->outcome) {
        throw std::logic_error("D1: an operation starts before the last result is on disk");
      }
      if (!child->discarded) return child->outcome->output.text();
    }
    return "0";
  }

  Outcome run_step(const CallRequest& request) {
    const JobState job = on_disk(request.id.job);
    require(job.calls >= request.id.number, "A1: a step runs before its record");
    if (request.phase != Phase::execute) return ok();
    if (const auto& parent = job.definition->parent; parent && is_cleanup(*job.definition)) {
      require(on_disk(parent->job).steps[0].phase == Phase::execute,
              "H17: a clean-up runs after the compensations have begun");
    } else if (parent) {
      require(
          child(request.args.view(), "after") == output_before(parent->job, std::stoi(parent->key)),
          "H16: an operation is given a result that is not on disk");
    }
    return ok(std::to_string(++outputs_));
  }

  static void append_elements(std::vector<std::string>& to, std::string_view list) {
    JsonCursor cursor(list);
    for (cursor.open(); cursor.more();) to.emplace_back(cursor.take());
  }

  Outcome answer_of_worker(const CallRequest& request, flow::GuardedTurn& turn) {
    const std::string_view json = turn.json().view();
    const int started = std::stoi(std::string(child(json, "operations")));
    Cached& cached = cache_[request.id.job];
    if (started == 0 || in_quotes(cached.name) != child(json, "cache")) {
      cached.results.clear();
      const std::string history = started == 0 ? R"({"results":[]})" : turn.history({});
      if (history.empty()) return ends(OutcomeKind::not_started);
      append_elements(cached.results, child(history, "results"));
      if (started != 0) ++seen["replay"];
    }
    append_elements(cached.results, child(json, "results"));
    cached.name = std::to_string(++outputs_);
    if (const std::string_view cancel = child(json, "cancel"); !cancel.empty()) {
      return answer_after_cancel(cancel, started, cached);
    }
    const std::string discards(child(request.args.view(), "discards"));
    std::string last = "0";
    std::string fields;
    int over = 0;
    for (const std::string& result : cached.results) {
      if (child(result, "operation") != discards) last = child(result, "output");
      const bool waits_for_undo =
          child(result, "operation") == discards && child(result, "state") == R"("succeeded")";
      if (!waits_for_undo) ++over;
      const bool is_new = child(json, "results") != "[]";
      fields = waits_for_undo && is_new ? R"(,"discard":[)" + discards + ']' : "";
    }
    if (over == operations) return ok(last);
    if (over == started) {
      fields += R"(,"start":[{"name":"step#)" + std::to_string(over + 1) + R"(","digest":"d)" +
                last + R"(","step":"type.step","args":{"after":)" + last + "}}]";
    }
    return suspended(cached, fields);
  }

  static Outcome suspended(const Cached& cached, const std::string& fields) {
    return {
        .kind = OutcomeKind::suspended,
        .turn = JsonText(R"({"cleans_up":true,"cache":)" + in_quotes(cached.name) + fields + '}')};
  }

  static Outcome answer_after_cancel(std::string_view cancel, int started, const Cached& cached) {
    const std::size_t after = std::stoul(std::string(child(cancel, "after")));
    const std::string_view unlock = child(cancel, "operations");
    if (std::to_string(started) == unlock) {
      require(cached.results.size() == after, "H17: a stopped operation has a result");
      return suspended(cached, R"(,"start":[{"name":"unlock","digest":"u","step":"type.step"}])");
    }
    require(
        cached.results.size() == after + 1 && child(cached.results.back(), "operation") == unlock,
        "H17: a clean-up gets another result than its own");
    return {.kind = OutcomeKind::failed, .error = {.code = "cancelled"}};
  }

  /// The store's refusal of a record parks the function, which then has no clean-up.
  bool was_parked(JobId id) {
    bool is_parked = false;
    const auto loaded = reader_.find(id);
    if (!loaded) throw std::logic_error("a job is missing from the store");
    std::ignore = fold(*loaded, [&](const JobState&, const JournalRow& row) {
      for (const Entry& entry : row.entries) {
        const auto* move = std::get_if<StepMoved>(&entry);
        if (move != nullptr && move->step == 0 && std::holds_alternative<Parked>(move->to))
          is_parked = true;
      }
    });
    return is_parked;
  }

  void judge_cancelled(const JobState& job) {
    const auto state = flow::stored_state<flow::FunctionState>(reader_, {job.id, 0});
    if (!state) return;
    require(!job.hidden_effect, "H17: a clean-up that has not failed is flagged");
    const std::uint32_t before = state->cancel ? state->cancel->operations : state->operations;
    bool has_cleaned_up = false;
    for (std::uint32_t operation = 0; operation < state->operations; ++operation) {
      const std::string key = std::to_string(operation);
      const auto line = reader_.child(job.id, {0, key});
      if (!line || !line->outcome || line->outcome->word != JobWord::succeeded) continue;
      require(reader_.undo_of(line->job).has_value() == (operation < before),
              "H17: the rollback undoes other operations than those before the cancel");
      has_cleaned_up = operation == before;
    }
    const bool has_returned = !job.steps[0].output.empty() || state->end;
    require(has_cleaned_up || job.is_forced || has_returned || was_parked(job.id),
            "H17: a cancel skips the clean-up");
    if (state->cancel) ++seen[has_cleaned_up ? "clean-up runs" : "clean-up is cut short"];
  }

  void judge(JobId id) {
    const JobState job = on_disk(id);
    if (job.cause && job.cause->kind == Cause::Kind::cancel) return judge_cancelled(job);
    require(job.settled == SettledState::succeeded, "a job fails although no call has");
    require(job.steps[0].output.text() == output_before(id, operations),
            "H16: a function returns a result that is not on disk");
    const std::string discards(child(job.definition->steps[0].args.view(), "discards"));
    require(discards == "-1" || reader_.child(id, {0, name_of_undo(discards)}).has_value(),
            "H16: a discarded operation is not undone");
    ++seen["job succeeds"];
  }

  support::FaultyStore store_;
  storage::Reader& reader_;
  const Limits limits_{};
  const std::shared_ptr<const Catalogue> catalogue_ = pool_types();
  Epoch epoch_{};
  std::unique_ptr<Engine> engine_;
  std::unique_ptr<runtime::EarlyCalls> early_;
  std::vector<Event> events_;
  std::vector<BatchOutcome> outcomes_;
  std::vector<Turn> posted_;
  std::deque<Running> running_;
  std::set<CallId> started_;
  std::set<CallId> early_calls_;  // These are the ones that this host has started.
  std::map<JobId, CallId> last_early_;
  std::map<JobId, Cached> cache_;
  std::map<ReplyToken, std::shared_ptr<const JobDefinition>> unanswered_;
  ReplyToken token_ = 0;
  int outputs_ = 0;
  bool is_in_turn_ = false;  // The host cannot restart while one of its turns is on the stack.
  bool has_died_ = false;
};

}  // namespace stepd::testing
