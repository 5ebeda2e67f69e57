#pragma once

#include <stepd/plugin.h>

#include <algorithm>
#include <boost/json/value.hpp>
#include <chrono>
#include <cmath>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <stepd/testing/rehearsal.hpp>
#include <stepd/testing/workflow_run.hpp>
#include <stepd/testing/workflow_turns.hpp>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

/// Runs the real and the stubbed steps of a workflow function's test.
namespace stepd::detail {

/// The arguments of the bundled steps that the kit plays itself.
struct BundledArguments {
  JsonText time = JsonText();
  std::string key{};
  std::optional<std::chrono::milliseconds> timeout{};
  std::string on_timeout{};
  std::optional<std::string> id{};
  std::vector<std::string> keys{};
  std::size_t limit = 1;
  std::chrono::milliseconds linger{};
  std::vector<JsonText> items{};

  [[nodiscard]] bool awaits(const std::string& event_key) const {
    return keys.empty() ? key == event_key : std::count(keys.begin(), keys.end(), event_key) != 0;
  }
};
BOOST_DESCRIBE_STRUCT(BundledArguments, (),
                      (time, key, timeout, on_timeout, id, keys, limit, linger, items))

struct StepStub {
  std::function<std::string(const JsonText& arguments)> execute;
  std::function<void()> compensate;
};

struct ScriptedEvent {
  std::string key;
  std::string data;
  testing::Time at;
  bool is_taken = false;
};

/// What the test has set up. Each run changes a copy.
struct WorkflowScript {
  const stepd_plugin* plugin = nullptr;
  testing::Surroundings surroundings{};
  std::map<std::string, StepStub> stubs{};
  std::map<std::string, std::chrono::milliseconds> durations{};
  std::map<std::string, std::string> failures{};  // These are error codes, by operation.
  std::map<std::string, std::string> secrets{};
  std::vector<ScriptedEvent> events{};
  std::string instance{};
  testing::InstanceStates states{};
  std::string run_suffix{};  // It gives the steps of this run their own idempotency keys.
  std::vector<std::string> undisturbed_names{};  // The failing operation was chosen from these.
  std::size_t continue_after = 500;
  std::optional<testing::Time> stop_at{};
  std::optional<testing::Time> cancel_at{};
  std::string cancel_during{};  // This is the name of an operation.

  [[nodiscard]] const stepd_step* find(std::string_view type) const {
    for (std::uint32_t index = 0; index < plugin->step_count; ++index) {
      if (text_of(plugin->steps[index]->type) == type) return plugin->steps[index];
    }
    return nullptr;
  }
  [[nodiscard]] const stepd_step* find_function(std::string_view type) const {
    const stepd_step* const step = find(type);
    return step != nullptr && STEPD_HAS(step, is_workflow) && step->is_workflow != 0 ? step
                                                                                     : nullptr;
  }
};

[[nodiscard]] inline bool is_method(const stepd_step& function) {
  return STEPD_HAS(&function, settings_json) && function.settings_json.len != 0 &&
         fields_in(JsonView(text_of(function.settings_json))).contains("method");
}

[[nodiscard]] inline JsonText with_secrets(const WorkflowScript& script,
                                           const AskedOperation& asked) {
  if (asked.secrets.empty()) return asked.args;
  boost::json::value arguments = asked.args.value();
  for (const auto& [pointer, name] : asked.secrets) {
    const auto secret = script.secrets.find(name);
    if (secret == script.secrets.end()) {
      throw testing::WorkflowFault("the secret " + name + " has no value; set it with secret()");
    }
    arguments.at_pointer(pointer) = secret->second;
  }
  return JsonText(text_of_value(arguments));
}

/// One real or stubbed step, which is retried as stepd does by default (A3, A4).
class StepPlay final {
 public:
  struct Attempt {
    testing::Ending ending;
    testing::Time at;  // This is the time of the result, or of the next attempt.
    bool is_last = true;
  };

  /// `name` is the operation's full name, which makes the step's idempotency key unique.
  StepPlay(const WorkflowScript& script, const AskedOperation& asked, const std::string& name)
      : name_(name),
        arguments_(with_secrets(script, asked)),
        type_(script.find(asked.step)),
        retry_(asked.retry) {
    if (const auto stub = script.stubs.find(asked.type()); stub != script.stubs.end()) {
      stub_ = &stub->second;
    } else if (type_ == nullptr) {
      throw testing::WorkflowFault("operation " + name + " needs " + asked.type() +
                                   ", which the plugin does not offer; add stub(\"" + asked.type() +
                                   "\", function)");
    }
    if (type_ != nullptr && type_->retry != nullptr) inherit(*type_->retry);
    attempts_max_ = retry_.attempts_max.value_or(
        asked.compensate || has_compensation() ? saga_step_attempts : 0);
    if (stub_ != nullptr) return;
    real_ = std::make_unique<testing::Rehearsal>(*type_);
    testing::Surroundings& around = real_->surroundings = script.surroundings;
    around.job_id += script.run_suffix + "/" + name;
    around.execute_key.clear();
    around.attempts_max = attempts_max_;
    around.retries = false;
  }

  [[nodiscard]] Attempt attempt(testing::Time now) {
    using testing::Outcome;
    Attempt made = real_ ? call_real(now) : Attempt{call_stub(), now};
    const testing::Ending& ending = made.ending;
    has_succeeded_ = ending.outcome == Outcome::succeeded;
    const bool is_harmless = ending.outcome == Outcome::refused || ending.no_effect;
    is_in_doubt_ = real_ ? real_->record.effect_possible
                         : !has_succeeded_ && may_write() && (is_in_doubt_ || !is_harmless);
    const bool may_repeat =
        ending.outcome == Outcome::retry ||
        (ending.outcome == Outcome::effect_unknown && ending.code != "parked_in_doubt");
    made.is_last = ++attempts_ == attempts_max_ || !may_repeat;
    if (!made.is_last) made.at += std::max(backoff(), ending.retry_after.value_or(backoff()));
    return made;
  }

  /// Runs the step type's own compensation.
  void compensate() {
    if (!real_) return stub_->compensate();
    const testing::Ending undone = real_->undo(arguments_);
    if (undone.outcome == testing::Outcome::succeeded) return;
    throw testing::WorkflowFault("the compensation of " + name_ + " " + undone.sentence());
  }

  /// Moves the jobs that the step has submitted to the end of the list.
  void move_submitted(std::vector<boost::json::object>& jobs) {
    if (!real_) return;
    for (const std::string& job : std::exchange(real_->observed.submitted, {}))
      jobs.push_back(JsonText(job).value().as_object());
  }

  [[nodiscard]] bool has_compensation() const {
    return stub_ != nullptr ? stub_->compensate != nullptr : type_->kind == STEPD_KIND_SAGA;
  }
  [[nodiscard]] bool is_in_doubt() const { return is_in_doubt_; }
  [[nodiscard]] bool may_have_effect() const {
    return is_in_doubt_ || (has_succeeded_ && may_write());
  }
  /// The kit stops calling a step with unlimited attempts that has failed this often.
  [[nodiscard]] bool is_hopeless() const { return attempts_max_ == 0 && attempts_ >= 1000; }

 private:
  using Milliseconds = std::chrono::milliseconds;

  void inherit(const stepd_retry_policy& policy) {
    if (!retry_.attempts_max && policy.attempts_max != 0) retry_.attempts_max = policy.attempts_max;
    if (!retry_.initial && policy.initial_ms >= 0) retry_.initial.emplace(policy.initial_ms);
    if (!retry_.max && policy.max_ms >= 0) retry_.max.emplace(policy.max_ms);
    if (!retry_.multiplier && policy.multiplier_milli > 0) {
      retry_.multiplier = policy.multiplier_milli / 1000.0;
    }
  }

  [[nodiscard]] Milliseconds backoff() const {
    using Exact = std::chrono::duration<double, std::milli>;
    const double factor = std::min(std::pow(retry_.multiplier.value_or(2), attempts_ - 1), 1e18);
    return std::chrono::duration_cast<Milliseconds>(
        std::min<Exact>(Exact(retry_.initial.value_or(std::chrono::seconds(1))) * factor,
                        retry_.max.value_or(std::chrono::minutes(5))));
  }

  [[nodiscard]] bool may_write() const {
    return type_ == nullptr || !testing::only_reads(*type_, arguments_.text());
  }

  [[nodiscard]] Attempt call_real(testing::Time now) {
    real_->record.now = now;
    return {real_->run(arguments_), real_->record.now};
  }

  [[nodiscard]] testing::Ending call_stub() const {
    using testing::Outcome;
    const auto failure = [](Outcome outcome, const auto& error) {
      testing::Ending ending{.outcome = outcome,
                             .code = error.code,
                             .message = error.message,
                             .details = text_of_value(error.details)};
      if constexpr (requires { error.no_effect; }) ending.no_effect = error.no_effect;
      if constexpr (requires { error.delay; }) ending.retry_after = error.delay;
      return ending;
    };
    try {
      return {.outcome = Outcome::succeeded, .output = stub_->execute(arguments_)};
    } catch (const Refused& error) {
      return failure(Outcome::refused, error);
    } catch (const Failed& error) {
      return failure(Outcome::failed, error);
    } catch (const Retry& error) {
      return failure(Outcome::retry, error);
    } catch (const RetryAfter& error) {
      return failure(Outcome::retry, error);
    } catch (const EffectUnknown& error) {
      return failure(Outcome::effect_unknown, error);
    }
  }

  std::string name_;
  JsonText arguments_;
  const stepd_step* type_;
  AskedRetry retry_;
  const StepStub* stub_ = nullptr;
  std::unique_ptr<testing::Rehearsal> real_;
  std::uint32_t attempts_max_ = 0;  // Zero means unlimited.
  std::uint32_t attempts_ = 0;
  bool has_succeeded_ = false;
  bool is_in_doubt_ = false;
};

}  // namespace stepd::detail
