#pragma once

#include <stepd/plugin.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <stepd/testing/workflow_run.hpp>
#include <stepd/testing/workflow_steps.hpp>
#include <stepd/testing/workflow_turns.hpp>
#include <stepd/workflow/digest.hpp>
#include <stepd/workflow/multi_wait.hpp>
#include <stepd/workflow/replay.hpp>
#include <string>
#include <utility>
#include <vector>

namespace stepd::detail {

/// Plays the host for one job, in simulated time. Each turn of a function gets one result. Of those
/// that are due together, events go first, and then operations in the order of their starts.
/// Clean-ups, compensations and deferred steps take no time.
class WorkflowPlay final {
 public:
  WorkflowPlay(WorkflowScript& script, testing::WorkflowRun& run, testing::Time now)
      : script_(&script), run_(&run), now_(now), instance_(script.instance) {
    for (const ScriptedEvent& event : script.events) agenda_.emplace(Due(event.at, {}), [] {});
  }

  /// Fills in the run. Returns false if the function never ends.
  [[nodiscard]] bool play(const stepd_step& function, const JsonText& arguments) {
    Body& root = bodies_.emplace_back();
    root.asked.args = arguments;
    check_arguments_size(arguments.text().size(), text_of(function.type), script_->surroundings);
    root.started = now_;
    cancel_during_ = script_->cancel_during;
    if (script_->cancel_at) plan(root, *script_->cancel_at, [this] { cancel(); });
    begin_function(root, function);
    if (!run_to_end(script_->stop_at)) {
      if (!script_->stop_at) return false;
      now_ = std::max(now_, *script_->stop_at);
      root.ending = {.outcome = testing::Outcome::suspended};
    }
    std::for_each(bodies_.rbegin(), bodies_.rend(), run_kept);
    run_->ending = root.ending;
    run_->elapsed = now_ - root.started;
    for (const Body* one : root.operations) {
      root.turn.workflow.arguments.push_back({one->path.back(), one->asked.args});
    }
    run_->history = json_text_of(root.turn);
    return true;
  }

  /// Cancels the job, if its function still waits.
  void cancel() {
    if (bodies_.front().stage != Stage::running) return;
    end(bodies_.front(),
        {.outcome = testing::Outcome::cancelled, .code = "cancelled", .message = cancel_message},
        now_);
  }

  [[nodiscard]] std::string why_endless() const {
    std::string waits;
    for (const Body& body : bodies_) {
      if (body.stage != Stage::running || body.function != nullptr || body.asked.map) continue;
      if (body.step) {
        return "stepd would retry " + body.name + " forever (" + body.ending.sentence() +
               "); throw Refused or Failed, or set attempts_max or within";
      }
      waits += " " + body.name + " " + body.asked.args.text();
    }
    return "the function waits forever for" + waits +
           "; send the event with event(key, data), or end the run with stop(after)";
  }

 private:
  static constexpr const char* cancel_message = "the job was cancelled";

  using Ending = testing::Ending;
  using Due = std::pair<testing::Time, std::vector<std::size_t>>;
  /// A body that has ended or was stopped is settled when its function gets the result.
  enum class Stage : std::uint8_t { running, ended, stopped, settled };

  /// The job's function, or an operation at any depth.
  struct Body {
    AskedOperation asked;
    std::string name;
    Body* parent = nullptr;
    std::vector<std::size_t> path;  // These are the numbers of its parents, and its own.
    std::size_t row = 0;            // This is its index in the run's operations.
    testing::Time started;
    Stage stage = Stage::running;
    Ending ending;
    bool is_rolled_back = false;
    bool is_committed = false;
    bool has_doubtful_operation = false;
    bool is_keyed_by_digest = false;
    std::unique_ptr<StepPlay> step;
    std::optional<BundledArguments> awaited;  // It is set until a wait has had its first event.
    std::vector<ScriptedEvent*> events;

    std::vector<JsonText> items;    // Only a map has them.
    std::vector<Body*> operations;  // Those of a map run its items.
    std::vector<Body*> settled;

    // Only a function has the remaining fields.
    const stepd_step* function = nullptr;
    ExportedTurn turn;
    std::vector<ReplayedTurn> turns;
    std::vector<AskedOperation> deferred;
    std::vector<std::size_t> unread;
    std::size_t results_bytes = 0;
    bool is_waiting = false;
    bool is_ordered = true;  // No result has arrived while several operations were open.
    bool is_long = false;    // It has more than 1,000 operations.

    [[nodiscard]] std::string prefix() const { return name.empty() ? "" : name + "/"; }
    [[nodiscard]] bool has_succeeded() const {
      return ending.outcome == testing::Outcome::succeeded;
    }
    [[nodiscard]] bool has_compensation() const {
      return asked.compensate || (step && step->has_compensation());
    }
    [[nodiscard]] bool is_in_doubt() const {
      return has_doubtful_operation || (step && step->is_in_doubt() && !has_compensation());
    }
    [[nodiscard]] bool may_leave_effect() const {
      if (step) return step->may_have_effect() && !has_compensation();
      return std::any_of(operations.begin(), operations.end(),
                         std::mem_fn(&Body::may_leave_effect));
    }
  };

  [[nodiscard]] static Ending success(std::string output) {
    return {.outcome = testing::Outcome::succeeded, .output = std::move(output)};
  }
  [[nodiscard]] static Ending refusal(std::string code, std::string message) {
    return {.outcome = testing::Outcome::refused,
            .code = std::move(code),
            .message = std::move(message)};
  }

  /// The action is dropped if the body has left its present stage by then.
  void plan(Body& body, testing::Time at, std::function<void()> action) {
    agenda_.emplace(Due(std::max(at, now_), body.path),
                    [&body, stage = body.stage, act = std::move(action)] {
                      if (body.stage == stage) act();
                    });
  }

  [[nodiscard]] bool run_to_end(std::optional<testing::Time> stop_at = {}) {
    while (bodies_.front().stage != Stage::settled) {
      if (std::exchange(is_cancel_due_, false)) cancel();
      if (deliver_event()) continue;
      if (agenda_.empty()) return false;
      if (stop_at && agenda_.begin()->first.first > std::max(now_, *stop_at)) return false;
      const auto next = agenda_.extract(agenda_.begin());
      now_ = std::max(now_, next.key().first);
      next.mapped()();
    }
    return true;
  }

  /// Gives the oldest event that is awaited to the oldest wait.
  [[nodiscard]] bool deliver_event() {
    ScriptedEvent* oldest = nullptr;
    Body* wait = nullptr;
    for (Body* const body : waits_) {
      if (body->stage != Stage::running || !body->awaited) continue;
      const auto& awaited = *body->awaited;
      for (ScriptedEvent& event : script_->events) {
        if (event.is_taken || event.at > now_ || !awaited.awaits(event.key)) continue;
        if (oldest != nullptr && std::pair(oldest->at, oldest) <= std::pair(event.at, &event))
          continue;
        oldest = &event;
        wait = body;
      }
    }
    if (wait == nullptr) return false;
    const testing::Time due = take_events(*wait, oldest->at);
    // The host holds back the results that come during a racer's linger.
    if (wait->asked.in_race) now_ = due;
    end(*wait, success(output_of_wait(*wait)), due);
    if (due == now_ && !script_->durations.contains(wait->asked.step))
      settle(*wait, result_of(*wait));
    return true;
  }

  /// A wait that lingers takes its future events at once. Returns when it would have them.
  [[nodiscard]] testing::Time take_events(Body& wait, testing::Time first) {
    const auto awaited = std::exchange(wait.awaited, std::nullopt).value_or(BundledArguments{});
    const testing::Time last = std::max(now_, first + awaited.linger);
    std::vector<ScriptedEvent*>& taken = wait.events;
    for (ScriptedEvent& event : script_->events) {
      if (!event.is_taken && event.at <= last && awaited.awaits(event.key)) taken.push_back(&event);
    }
    std::stable_sort(taken.begin(), taken.end(),
                     [](const auto* left, const auto* right) { return left->at < right->at; });
    taken.resize(std::min(taken.size(), awaited.limit));
    for (ScriptedEvent* event : taken) event->is_taken = true;
    return taken.size() < awaited.limit ? last : std::max(now_, taken.back()->at);
  }

  [[nodiscard]] std::string output_of_wait(const Body& wait) const {
    MultiWaitOutput output;
    for (const ScriptedEvent* event : wait.events) {
      output.events.push_back({"event-" + std::to_string(event - script_->events.data() + 1),
                               event->key, JsonText(event->data)});
    }
    if (wait.asked.step == multi_wait_type) return json_text_of(output);
    return json_text_of(EventOutput{false, output.events.front().id, output.events.front().data});
  }

  /// The limit applies to the job of a submit and to each of its steps separately.
  void check_arguments(const Body& body) const {
    const auto check = [&](const std::string& json) {
      check_arguments_size(json.size(), body.name, script_->surroundings);
    };
    if (body.asked.step != submit_type) return check(body.asked.args.text());
    const auto check_field = [&](const boost::json::value& owner) {
      const auto* args = owner.is_object() ? owner.get_object().if_contains("args") : nullptr;
      if (args != nullptr) check(text_of_value(*args));
    };
    const boost::json::value job = body.asked.args.value();
    check_field(job);
    const auto* steps = job.as_object().if_contains("steps");
    if (steps == nullptr || !steps->is_array()) return;
    for (const boost::json::value& step : steps->get_array()) check_field(step);
  }

  void begin(Body& body) {
    const AskedOperation& asked = body.asked;
    check_arguments(body);
    body.started = now_;
    is_cancel_due_ |= body.name == cancel_during_;
    if (asked.within) {
      agenda_.emplace(Due(now_ + *asked.within, body.path), [this, &body] { time_out(body); });
      if (asked.within->count() == 0) return;
    }
    if (const auto code = script_->failures.find(body.name); code != script_->failures.end()) {
      return end(body, refusal(code->second, "the test makes " + body.name + " fail"), now_);
    }
    if (asked.map) {
      body.items = read_leniently<BundledArguments>(asked.args.text()).items;
      return advance_map(body);
    }
    if (!script_->stubs.contains(asked.type())) {
      if (asked.step == call_type) return call_instance(body);
      if (const auto* function = script_->find_function(asked.type()))
        return begin_function(body, *function);
      if (kind_of_operation(asked.step) != OperationKind::work) return begin_wait(body);
      if (asked.step == "message.publish" || asked.step == submit_type || asked.step == send_type)
        return create(body);
    }
    body.step = std::make_unique<StepPlay>(*script_, asked, body.name);
    attempt(body);
  }

  /// Starts further items, or ends the map.
  void advance_map(Body& map) {
    if (!map.settled.empty() && !map.settled.back()->has_succeeded()) {
      return end(map, map.settled.back()->ending, now_);
    }
    const std::size_t allowed = map.settled.size() + map.asked.map.value_or(AskedMap{}).parallel;
    for (auto at = map.operations.size(); at < std::min(allowed, map.items.size()); ++at) {
      begin(add_operation(map, {.name = std::to_string(at),
                                .step = map.asked.step,
                                .workflow = map.asked.workflow,
                                .args = map.items[at],
                                .retry = map.asked.retry}));
    }
    if (map.settled.size() < map.items.size()) return;
    std::string outputs = "[";
    for (const Body* item : map.operations) {
      outputs.append(outputs.size() == 1 ? "" : ",") += item->ending.output.value_or("null");
    }
    end(map, success(outputs + ']'), now_);
  }

  void attempt(Body& body) {
    const StepPlay::Attempt made = body.step->attempt(now_);
    body.step->move_submitted(run_->submitted);
    if (made.is_last) return end(body, made.ending, made.at);
    body.ending = made.ending;
    if (!body.step->is_hopeless()) plan(body, made.at, [this, &body] { attempt(body); });
  }

  void begin_wait(Body& body) {
    const auto given = read_leniently<BundledArguments>(body.asked.args.text());
    if (kind_of_operation(body.asked.step) == OperationKind::event) {
      body.awaited = given;
      waits_.push_back(&body);
      if (!given.timeout) return;
      Ending late = given.on_timeout == "go_on"
                        ? success(json_text_of(EventOutput{.timed_out = true}))
                        : refusal("timed_out", "no event \"" + given.key + "\" came in time");
      if (!given.keys.empty()) late = success(json_text_of(MultiWaitOutput{.timed_out = true}));
      return plan(body, now_ + *given.timeout, [this, &body, late] { end(body, late, now_); });
    }
    const std::string& time = given.time.text();
    const testing::Time due = body.asked.step == "wait.until"
                                  ? read_leniently<testing::Time>(time)
                                  : now_ + read_leniently<std::chrono::milliseconds>(time);
    end(body, success("{}"), script_->durations.contains(body.asked.step) ? now_ : due);
  }

  /// Publishes a message, sends an event or submits a job, none of which goes anywhere.
  void create(Body& body) {
    const bool is_job = body.asked.step == submit_type;
    if (is_job) run_->submitted.push_back(body.asked.args.value().as_object());
    if (body.asked.step == send_type) run_->sent.push_back(body.asked.args.value().as_object());
    const std::string id =
        is_job ? uuid_of(script_->surroundings.job_id + "/" + body.name)
               : read_leniently<BundledArguments>(body.asked.args.text()).id.value_or(body.name);
    end(body, success("{\"id\":" + json_text_of(id) + "}"), now_);
  }

  /// Runs a request to its end on a clock of its own, so that the requests of an instance follow
  /// each other. A rollback of the caller does not reach the request's operations.
  void call_instance(Body& body) {
    if (is_request_) {
      throw testing::WorkflowFault("operation " + body.name + " is a call below a method, which " +
                                   "could deadlock; use flow.send");
    }
    const auto asked = read_leniently<AskedCall>(body.asked.args.text());
    WorkflowPlay aside(*script_, *run_, now_);
    aside.instance_ = asked.instance;
    Body& request = aside.bodies_.emplace_back();
    request.asked = {.step = asked.function + '.' + asked.key, .args = asked.data};
    request.name = body.name;
    request.path = body.path;
    aside.begin(request);
    if (!aside.run_to_end()) {
      throw testing::WorkflowFault("operation " + body.name +
                                   " never ends: " + aside.why_endless());
    }
    end(body, request.ending, aside.now_);
  }

  /// Returns the key of the state on which a method works.
  [[nodiscard]] testing::InstanceStates::key_type instance_of(const Body& method) const {
    const std::string& type = method.turn.step_type;
    if (instance_.empty()) {
      throw testing::WorkflowFault(type + " is a method, which needs an instance; call " +
                                   "instance(name)");
    }
    return {type.substr(0, type.rfind('.')), instance_};
  }

  /// Stores the state and the sends of a method that has returned. Returns the request's end.
  [[nodiscard]] Ending end_request(const Body& body, const TurnAnswer& answer, Ending ending) {
    if (answer.state.text().size() > std::size_t{256} << 10U) {
      return refusal("state_too_large", "the state has more than 256 KiB");
    }
    if (ending.output && ending.output->size() > std::size_t{1} << 20U) {
      return refusal("reply_too_large", "the reply has more than 1 MiB");
    }
    run_->states.erase(instance_of(body));
    if (answer.state != JsonText()) run_->states.emplace(instance_of(body), answer.state);
    run_->sent.insert(run_->sent.end(), answer.sends.begin(), answer.sends.end());
    return ending;
  }

  void begin_function(Body& body, const stepd_step& function) {
    constexpr std::size_t depth_max = 8;
    if (body.asked.compensate) {
      throw testing::WorkflowFault(
          "operation " + body.name +
          " is a workflow function, which compensates its own operations; remove its compensate");
    }
    if (body.path.size() > depth_max) {
      throw testing::WorkflowFault("operation " + body.name +
                                   " is nested more than 8 levels deep; " +
                                   "use a loop in place of the recursion");
    }
    const testing::Surroundings& around = script_->surroundings;
    const std::string key =
        around.execute_key.empty() ? around.job_id + "/" + around.step_id : around.execute_key;
    body.function = &function;
    body.turn = {std::string(text_of(function.type)),
                 around.job_id,
                 around.step_id,
                 around.tenant,
                 body.prefix() + key,
                 with_secrets(*script_, body.asked),
                 {.started_at_ms = now_.time_since_epoch().count()},
                 around.outermost_job_id,
                 around.first_job_id};
    body.turn.workflow.instance = instance_;
    // By the job's id, a function knows that it is not the instance's own.
    if (!instance_.empty() && !body.name.empty()) body.turn.job += '/' + body.name;
    if (body.parent == nullptr && is_method(function)) {
      is_request_ = true;
      const auto stored = run_->states.find(instance_of(body));
      body.turn.workflow.state = stored == run_->states.end() ? JsonText() : stored->second;
    }
    call(body);
  }

  /// Gives a function its next turn.
  void call(Body& body) {
    body.turn.workflow.should_continue = body.operations.size() >= script_->continue_after;
    const TakenTurn taken = take_turn(*body.function, body.turn);
    TurnHistory history = std::exchange(body.turn.workflow.history, {});
    body.turns.push_back({body.turn.workflow, taken.summary()});
    body.turn.workflow.history = std::move(history);
    const TurnAnswer answer = taken.answer();
    report(body, taken, answer);
    const bool is_cancelled = body.turn.workflow.cancel.has_value();
    body.is_waiting = taken.ending.outcome == testing::Outcome::suspended;
    if (answer.commit && !is_cancelled) commit(body, *answer.commit, answer.discard);
    body.deferred = answer.defer;
    body.unread = answer.unread;
    for (const std::size_t number : answer.read) body.operations.at(number)->events.clear();
    if (body.is_waiting) {
      record(body, answer);
      if (answer.more) call(body);
      return;
    }
    if (is_cancelled) return end_cleanup(body, taken.ending, answer.skipped);
    check_keys(body);
    if (taken.continues()) note_continuation(taken.ending);
    Ending ending = taken.ending;
    if (ending.outcome == testing::Outcome::succeeded && is_request_ && body.parent == nullptr) {
      ending = end_request(body, answer, std::move(ending));
    }
    if (ending.outcome == testing::Outcome::succeeded) {
      cancel_open(body);
      run_deferred(body);
    }
    end(body, ending, now_);
  }

  /// No step runs meanwhile, so none can need a lock that the function holds.
  static void run_kept(Body& body) {
    if (body.turns.empty()) return;
    take_turns_kept(*body.function, body.turn, std::exchange(body.turns, {}));
  }

  /// Gives a function that waits its cancel, and runs its clean-up on a clock of its own. A copy of
  /// the body takes the turns, so that the new operations are never compensated.
  void run_cleanup(Body& body) {
    run_kept(body);
    WorkflowPlay aside(*script_, *run_, now_);
    Body& copy = aside.bodies_.emplace_back();
    copy.name = body.name;
    copy.path = body.path;
    copy.function = body.function;
    copy.operations = body.operations;
    copy.turn = std::move(body.turn);
    Turn& turn = copy.turn.workflow;
    turn.results.clear();
    turn.cancel = TurnCancel{.after = turn.history.results.size(),
                             .operations = turn.operations,
                             .more = std::exchange(turn.more, false),
                             .at_ms = now_.time_since_epoch().count(),
                             .code = "cancelled",
                             .message = cancel_message};
    aside.call(copy);
    if (!aside.run_to_end()) {
      throw testing::WorkflowFault("the clean-up of " + copy.turn.step_type +
                                   " never ends: " + aside.why_endless());
    }
    body.turn = std::move(copy.turn);
    body.deferred = std::move(copy.deferred);
  }

  void end_cleanup(Body& body, const Ending& ending, const std::vector<std::string>& skipped) {
    for (const std::string& step : skipped) {
      run_->warnings.push_back(body.turn.step_type + " has not run " + step +
                               " after its cancel; run it in a handler of the cancel or in a " +
                               "destructor, or let the cancel pass");
    }
    if (ending.code != "cancelled") {
      run_->warnings.push_back("the clean-up of " + body.turn.step_type + " " + ending.sentence());
    }
    body.stage = Stage::settled;
    cancel_open(body);
  }

  static void commit(Body& body, std::size_t results, const std::vector<std::size_t>& discards) {
    if (!body.name.empty()) {
      throw testing::WorkflowFault("operation " + body.name + " commits, but its caller must be " +
                                   "able to undo it; commit in the outermost function");
    }
    for (std::size_t at = 0; at < results; ++at) body.settled.at(at)->is_committed = true;
    for (const std::size_t number : discards) {
      if (number < body.operations.size()) body.operations[number]->is_committed = false;
    }
  }

  void note_continuation(const Ending& ending) {
    if (script_->instance.empty()) {
      throw testing::WorkflowFault(
          "the function continues as new, which only an instance can; call instance(name)");
    }
    run_->continued = JsonText(ending.output.value_or("{}")).value().as_object();
  }

  void report(const Body& body, const TakenTurn& taken, const TurnAnswer& answer) {
    if (body.path.empty()) run_->values = answer.values;
    run_->log.insert(run_->log.end(), taken.log.begin(), taken.log.end());
    if (body.turn.workflow.cancel) return;
    for (const auto& [id, value] : answer.replies) {
      if (!run_->error_replies.contains(id)) run_->replies.emplace(id, value);
    }
    for (const auto& [id, error] : answer.error_replies) {
      if (!run_->replies.contains(id)) run_->error_replies.emplace(id, error);
    }
    for (const std::size_t number : answer.lost_to_timer) {
      const Body& loser = *body.operations.at(number);
      if (!loser.may_leave_effect()) continue;
      run_->warnings.push_back("operation " + loser.name +
                               " lost to a timer and may have left an " +
                               "effect, so the job asks for attention; use the option within");
    }
  }

  /// A function has one thread, so the order of results reaches its arguments only through the
  /// clock, or through a race whose other winner means other work.
  void check_keys(const Body& body) {
    if (body.is_ordered) return;
    const auto others = operations_at_other_times(*body.function, body.turn);
    for (std::size_t number = 0; number < std::min(others.size(), body.operations.size());
         ++number) {
      const Body& one = *body.operations[number];
      if (others[number].name != one.asked.name) return;
      if (!one.is_keyed_by_digest || others[number].digest == one.asked.digest) continue;
      run_->warnings.push_back("the idempotency key of operation " + one.name + " depends on " +
                               "flow.now(), and may change after a restore; give it an id");
    }
  }

  /// The discarded operations are over before the new ones begin.
  void record(Body& body, const TurnAnswer& answer) {
    const std::size_t first = body.operations.size();
    if (answer.operations > Replay::operations_max) {
      throw testing::WorkflowFault(
          body.turn.step_type +
          " exceeds the limit of 10000 operations; divide the function into sub-workflows");
    }
    body.is_long = answer.operations != 0;
    Turn& turn = body.turn.workflow;
    for (TurnResult& result : turn.results) turn.history.results.push_back(std::move(result));
    turn.results.clear();
    turn.patches = answer.patches;
    turn.more = answer.more;
    for (const AskedOperation& asked : answer.start) add_operation(body, asked);
    turn.operations = body.operations.size();
    for (const std::size_t number : answer.discard) {
      turn.history.operations.at(number).discarded = true;
      Body& loser = *body.operations[number];
      const char* const state = loser.stage == Stage::settled ? "undone" : "cancelled";
      stop(loser);
      plan(loser, now_, [this, &loser, state] { settle(loser, {.state = state}); });
    }
    for (std::size_t number = first; number < body.operations.size(); ++number) {
      if (body.operations[number]->stage == Stage::running) begin(*body.operations[number]);
    }
  }

  Body& add_operation(Body& parent, const AskedOperation& asked) {
    Body& body = bodies_.emplace_back();
    body.asked = asked;
    body.name = parent.prefix() + asked.name;
    body.parent = &parent;
    body.path = parent.path;
    body.path.push_back(parent.operations.size());
    body.row = run_->operations.size();
    body.is_keyed_by_digest =
        !parent.is_ordered && kind_of_operation(asked.step) == OperationKind::work;
    run_->operations.push_back({body.name, asked.type(), asked.args.text()});
    parent.operations.push_back(&body);
    parent.turn.workflow.history.operations.push_back({asked.name, asked.digest});
    fail_if_renamed(body);
    return body;
  }

  /// An id that is made from an idempotency key differs in each run, so its place counts.
  void fail_if_renamed(const Body& body) {
    const std::vector<std::string>& names = script_->undisturbed_names;
    const bool is_clean_up = !bodies_.front().name.empty();
    if (is_clean_up || body.row >= names.size() || names[body.row] != run_->failed_operation)
      return;
    if (std::find(names.begin(), names.end(), body.name) != names.end()) return;
    run_->failed_operation = body.name;
    script_->failures[body.name] = "injected";
  }

  void end(Body& body, const Ending& ending, testing::Time at) {
    if (ending.output) {
      check_output_size(ending.output->size(), body.name.empty() ? "the function" : body.name,
                        script_->surroundings);
    }
    body.stage = Stage::ended;
    body.ending = ending;
    if (!body.has_succeeded()) roll_back(body);
    const auto given = script_->durations.find(body.asked.type());
    if (given != script_->durations.end()) at = std::max(at, body.started + given->second);
    plan(body, at, [this, &body] { settle(body, result_of(body)); });
  }

  [[nodiscard]] static TurnResult result_of(const Body& body) {
    const Ending& ending = body.ending;
    if (body.has_succeeded())
      return {.state = "succeeded", .output = JsonText(ending.output.value_or("null"))};
    const JsonText details(ending.details.empty() ? "{}" : ending.details);
    return {.state = body.is_in_doubt() ? "in_doubt" : "failed",
            .error = TurnError{ending.code, ending.message, details.value()}};
  }

  void time_out(Body& body) {
    if (body.stage == Stage::stopped || body.stage == Stage::settled) return;
    stop(body);
    const bool is_in_doubt = body.step ? body.may_leave_effect() : body.is_in_doubt();
    settle(body, {.state = is_in_doubt ? "in_doubt" : "failed",
                  .error = TurnError{"timed_out", body.name + " has not ended in time"}});
  }

  void settle(Body& body, TurnResult result) {
    body.stage = Stage::settled;
    if (body.parent == nullptr) return;
    run_->operations[body.row].state = result.state;
    Body& parent = *body.parent;
    if (parent.stage != Stage::running) return;
    parent.has_doubtful_operation |= result.state == "in_doubt";
    parent.settled.push_back(&body);
    if (parent.asked.map) return advance_map(parent);
    for (const Body* other : parent.operations) parent.is_ordered &= other->stage == Stage::settled;
    if (body.ending.output) parent.results_bytes += body.ending.output->size();
    check_history_size(parent.results_bytes, parent.turn.step_type);
    result.operation = body.path.back();
    result.at_ms = now_.time_since_epoch().count();
    parent.turn.workflow.results.push_back(std::move(result));
    if (!parent.is_long) return call(parent);
    // A turn for each result would take minutes, so those that are due together share one.
    if (parent.turn.workflow.results.size() != 1) return;
    std::vector<std::size_t> after_operations = parent.path;
    after_operations.push_back(Replay::operations_max);
    agenda_.emplace(Due(now_, after_operations), [this, &parent] {
      if (parent.stage == Stage::running) call(parent);
    });
  }

  /// Ends an operation whose result the function will not see, and returns its event.
  void stop(Body& body) {
    body.stage = Stage::stopped;
    return_event(body);
    roll_back(body);
  }

  static void return_event(Body& wait) {
    for (ScriptedEvent* event : std::exchange(wait.events, {})) event->is_taken = false;
  }

  /// A function that ends also returns the events that it has not read.
  void cancel_open(Body& body) {
    for (const std::size_t number : body.unread) return_event(*body.operations.at(number));
    for (Body* one : body.operations) {
      if (one->stage == Stage::stopped || one->stage == Stage::settled) continue;
      stop(*one);
      body.has_doubtful_operation |= one->is_in_doubt();
      run_->operations[one->row].state = "cancelled";
    }
  }

  void roll_back(Body& body) {
    if (std::exchange(body.is_rolled_back, true)) return;
    cancel_open(body);
    if (body.is_waiting) run_cleanup(body);
    for (auto one = body.settled.rbegin(); one != body.settled.rend(); ++one) {
      if (!(*one)->is_committed) roll_back(**one);
    }
    run_deferred(body);
    const bool has_effect = body.has_succeeded() || (body.step && body.step->is_in_doubt());
    if (!has_effect || !body.has_compensation()) return;
    if (const auto& other = body.asked.compensate) {
      clean_up(body, read_leniently<AskedOperation>(other->text()), body.name + "/compensate",
               "the compensation of " + body.name);
    } else {
      body.step->compensate();
      body.step->move_submitted(run_->submitted);
    }
    run_->compensated.push_back(body.name);
  }

  void run_deferred(Body& body) {
    const std::vector<AskedOperation> deferred = std::exchange(body.deferred, {});
    for (auto one = deferred.rbegin(); one != deferred.rend(); ++one) {
      const std::string name = body.prefix() + one->name;
      clean_up(body, *one, body.prefix() + "deferred " + one->name, "the deferred step " + name);
      run_->deferred.push_back(name);
    }
  }

  /// Runs a compensation or a deferred step to its end, on a clock of its own.
  void clean_up(const Body& owner, const AskedOperation& asked, const std::string& name,
                const std::string& subject) {
    const std::size_t rows = run_->operations.size();
    WorkflowPlay aside(*script_, *run_, now_);
    Body& body = aside.bodies_.emplace_back();
    body.asked = asked;
    body.name = name;
    body.path.resize(owner.path.size() + 1);
    aside.begin(body);
    if (!aside.run_to_end())
      throw testing::WorkflowFault(subject + " never ends: " + aside.why_endless());
    run_->operations.resize(rows);
    if (body.has_succeeded()) return;
    throw testing::WorkflowFault(subject + " failed " + body.ending.code + ": " +
                                 body.ending.message);
  }

  WorkflowScript* script_;
  testing::WorkflowRun* run_;
  testing::Time now_;
  std::string instance_;
  bool is_request_ = false;  // The root is a method.
  std::deque<Body> bodies_;  // The first one is the root.
  std::vector<Body*> waits_;
  std::string cancel_during_;  // It is empty in a play that runs aside.
  bool is_cancel_due_ = false;
  std::multimap<Due, std::function<void()>> agenda_;
};

}  // namespace stepd::detail
