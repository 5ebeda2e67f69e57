/// Tests a workflow function without a daemon.
///
///     stepd::testing::WorkflowRehearsal test(plugin, "shop.order");
///     test.stub("mail.send", [](const boost::json::object&) {}).event("approve/42", true, 3h);
///     CHECK(test.run(Order{42}).ending.output_as<Receipt>().number == 7);
///     test.rollbacks(Order{42}, [&](const auto&) { CHECK(stock.reserved() == 0); });
#pragma once

#include <stepd/plugin.h>

#include <boost/json/object.hpp>
#include <chrono>
#include <functional>
#include <optional>
#include <random>
#include <set>
#include <stdexcept>
#include <stepd/testing/rehearsal.hpp>
#include <stepd/testing/shifted_clocks.hpp>
#include <stepd/testing/workflow_play.hpp>
#include <stepd/testing/workflow_run.hpp>
#include <stepd/workflow.hpp>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

namespace stepd::testing {

/// Runs a workflow function with its plugin's real steps, with stubs and in simulated time. The
/// function is replayed after every operation, through the same code as in production. One thread
/// may call this class. The methods that run the function throw WorkflowFault.
class WorkflowRehearsal {
 public:
  /// Tests a function, or a method such as "shop.wallet.buy", of a plugin that the test describes.
  /// The plugin must outlive the rehearsal.
  WorkflowRehearsal(Plugin& plugin, std::string_view type)
      : WorkflowRehearsal(plugin.abi(), type) {}
  /// Tests a function of any plugin, such as `*stepd_plugin_v1()`.
  WorkflowRehearsal(const stepd_plugin& plugin, std::string_view type)
      : script_{.plugin = &plugin}, function_(script_.find_function(type)) {
    if (function_ != nullptr) return;
    throw std::invalid_argument("plugin " + std::string(text_of(plugin.id)) +
                                " offers no workflow function " + std::string(type));
  }

  /// The job's id, its tenant and the plugin's configuration, for the function and its steps. The
  /// steps get new idempotency keys in each run, unless the test changes the job's id.
  Surroundings surroundings;

  /// Replaces a step type or a workflow by `execute`, which takes `const Arguments&` and returns
  /// the output. It may throw what a step throws. The stub is a saga step
  /// if it has `compensate` or replaces one.
  template <class Arguments = boost::json::object, class Execute>
  WorkflowRehearsal& stub(const std::string& type, Execute execute,
                          std::function<void()> compensate = {}) {
    add_stub(type, {TypedStub<Arguments, Execute>{std::move(execute)}, std::move(compensate)});
    return *this;
  }
  /// Sends an event, this long after the function's start.
  template <class T = boost::json::value>
  WorkflowRehearsal& event(std::string key, const T& data, std::chrono::milliseconds after = {}) {
    script_.events.push_back({std::move(key), json_text(data), start + after});
    return *this;
  }
  /// Ends each run this long after its start, without a rollback and with the outcome `suspended`.
  /// It suits endless loops.
  WorkflowRehearsal& stop(std::chrono::milliseconds after) {
    script_.stop_at = start + after;
    return *this;
  }
  /// Cancels the job this long after its start. The function's clean-up runs, then the
  /// compensations and the deferred steps, and the run ends with the outcome `cancelled`.
  WorkflowRehearsal& cancel(std::chrono::milliseconds after) {
    script_.cancel_at = start + after;
    return *this;
  }
  /// Cancels the job while the operation with this name, such as "shop.ship#1", is open.
  WorkflowRehearsal& cancel_during(std::string operation) {
    script_.cancel_during = std::move(operation);
    return *this;
  }
  /// Gives an instance of a class the state with which each run begins. It is an object of the
  /// class, or a JSON object.
  template <class State = boost::json::object>
  WorkflowRehearsal& state(const std::string& name, const std::string& instance,
                           const State& stored) {
    script_.states[{name, instance}] = JsonText(json_text(stored));
    return *this;
  }
  /// Runs the function or method as the instance of this name. The kit starts no successor.
  WorkflowRehearsal& instance(std::string name) {
    script_.instance = std::move(name);
    return *this;
  }
  /// Makes Flow::should_continue true after so many operations, in place of 500.
  WorkflowRehearsal& continue_after(std::size_t operations) {
    script_.continue_after = operations;
    return *this;
  }
  /// Delays the results of a step type or workflow. Otherwise steps settle in starting order.
  WorkflowRehearsal& takes(const std::string& type, std::chrono::milliseconds duration) {
    script_.durations[type] = duration;
    return *this;
  }
  /// Makes the operation with this name, such as "shop.charge#1", fail without running.
  WorkflowRehearsal& fail(const std::string& operation, std::string code = "injected") {
    script_.failures[operation] = std::move(code);
    return *this;
  }
  /// Gives a secret its value.
  WorkflowRehearsal& secret(const std::string& name, std::string value) {
    script_.secrets[name] = std::move(value);
    return *this;
  }
  /// Calls `reset` before every run, to restore what the steps change.
  WorkflowRehearsal& before_each_run(std::function<void()> reset) {
    before_each_run_ = std::move(reset);
    return *this;
  }

  /// Runs the function to its end. If it fails, its operations are compensated, last settled first.
  template <class Arguments = boost::json::object>
  WorkflowRun run(const Arguments& arguments = {}) {
    return play(JsonText(json_text(arguments)), {}, {}).value_or(WorkflowRun{});
  }

  /// Runs the function once, and then once more for each of its operations, which it makes fail.
  /// Returns the latter runs, and calls `check` after each of them. It leaves out a submit, and a
  /// wait whose failure would leave the function waiting forever, as in first(event, sleep).
  template <class Arguments = boost::json::object>
  std::vector<WorkflowRun> rollbacks(const Arguments& arguments = {},
                                     const std::function<void(const WorkflowRun&)>& check = {}) {
    const JsonText json(json_text(arguments));
    const WorkflowRun undisturbed = run(json);
    std::vector<WorkflowRun> runs;
    for (const RehearsedOperation& operation : undisturbed.operations) {
      if (operation.type == detail::submit_type) continue;
      try {
        auto failed = play(json, operation, undisturbed);
        if (!failed) continue;
        runs.push_back(*std::move(failed));
      } catch (const WorkflowFault& fault) {
        throw WorkflowFault("when " + operation.name + " fails: " + fault.what());
      }
      if (check) check(runs.back());
    }
    return runs;
  }

  /// Replays the output of `stepctl job operations` against today's code, and runs no step. Returns
  /// the function's end, or `suspended` if it would go on. Prints a warning for each recorded patch
  /// that the code does not reach.
  Ending replay(std::string_view history) {
    auto turn = exported_turn(history);
    if (turn.step_type != text_of(function_->type)) {
      throw WorkflowFault("the history is of \"" + turn.step_type + "\", not of " +
                          std::string(text_of(function_->type)) +
                          "; export one with stepctl job operations");
    }
    const detail::TakenTurn taken = detail::take_turn(*function_, turn);
    for (const std::string& patch : taken.answer().missed_patches) {
      warn(turn.step_type + " does not reach the recorded patch \"" + patch +
           "\"; drop flow.patched() only together with the old branch");
    }
    return taken.ending;
  }

 private:
  static constexpr Time start{std::chrono::milliseconds(1'700'000'000'000)};

  template <class Arguments, class Execute>
  struct TypedStub {
    Execute execute;

    std::string operator()(const JsonText& json) {
      const auto arguments =
          detail::JsonReader(detail::rules_of_earlier_output).from_text<Arguments>(json.text());
      if constexpr (std::is_void_v<std::invoke_result_t<Execute&, const Arguments&>>) {
        execute(arguments);
        return json_text(Nothing{});
      } else {
        return json_text(execute(arguments));
      }
    }
  };

  void add_stub(const std::string& type, detail::StepStub added) {
    const stepd_step* const real = script_.find(type);
    if (!added.compensate && real != nullptr && real->kind == STEPD_KIND_SAGA)
      added.compensate = [] {};
    script_.stubs[type] = std::move(added);
  }

  [[nodiscard]] static detail::ExportedTurn exported_turn(std::string_view history) {
    try {
      return detail::read_leniently<detail::ExportedTurn>(history);
    } catch (const BadValue& error) {
      throw WorkflowFault(std::string("the history cannot be read: ") + error.what() +
                          "; export one with stepctl job operations");
    }
  }

  /// Returns nothing if `failing` is a wait without which the function cannot end.
  [[nodiscard]] std::optional<WorkflowRun> play(const JsonText& arguments,
                                                const RehearsedOperation& failing,
                                                const WorkflowRun& undisturbed) {
    if (before_each_run_) before_each_run_();
    detail::WorkflowScript script = script_;
    script.surroundings = surroundings;
    if (surroundings.outermost_job_id.empty())
      script.surroundings.outermost_job_id = surroundings.job_id;
    if (surroundings.job_id == Surroundings{}.job_id) {
      std::random_device device;
      script.run_suffix = "-" + std::to_string(device()) + std::to_string(device());
    }
    for (const auto& operation : undisturbed.operations) {
      script.undisturbed_names.push_back(operation.name);
    }
    if (!failing.name.empty()) script.failures[failing.name] = "injected";
    WorkflowRun result{.failed_operation = failing.name, .states = script.states};
    detail::WorkflowPlay host(script, result, start);
    if (!host.play(*function_, arguments)) {
      if (detail::kind_of_operation(failing.type) == detail::OperationKind::work)
        throw WorkflowFault(host.why_endless());
      host.cancel();
      return std::nullopt;
    }
    for (const std::string& warning : result.warnings) warn(warning);
    return result;
  }

  void warn(const std::string& warning) {
    if (printed_.insert(warning).second) detail::print_kit_warning(warning);
  }

  std::set<std::string> printed_;
  detail::WorkflowScript script_;
  const stepd_step* function_;
  std::function<void()> before_each_run_;
};

}  // namespace stepd::testing
