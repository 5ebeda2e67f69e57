#pragma once

#include <stepd/plugin.h>

#include <exception>
#include <functional>
#include <optional>
#include <stepd/plugin.hpp>
#include <stepd/separate_compilation.hpp>
#include <stepd/workflow/flow.hpp>
#include <stepd/workflow/method.hpp>
#include <stepd/workflow/operation.hpp>
#include <stepd/workflow/replay.hpp>
#include <stepd/workflow/turn.hpp>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

#if STEPD_DEFINITIONS
#include <stepd/workflow/kept_function.hpp>
#endif

namespace stepd::detail {

class KeptFunction;

/// Runs a workflow function from its start, and answers the host. That is one turn, or several if
/// the host asks to keep the function.
class WorkflowCall final {
 public:
  /// Runs the function, and returns its output as JSON.
  using Body = std::function<std::string(WorkflowCall&)>;

  /// Answers the host. The turn begins again whenever it has set an event of a multi-wait aside.
  [[nodiscard]] static stepd_outcome take_turn(stepd_context& call, const PluginSteps& steps,
                                               const Body& body) noexcept;

  template <class S, class Source>
  [[nodiscard]] std::string run_function(const Source& source) {
    using Arguments = typename S::Arguments;
    if (!replay_.instance().empty() && context_->facts().outermost_job_id() == context_->job_id()) {
      replay_.commit_answers_with([this] { flow_.requests_.commit_results(); },
                                  !std::is_empty_v<Arguments>);
    }
    const auto given = arguments<Arguments>(source.defaults, source.migration);
    return output_of([&] { return S::call(flow_, given); });
  }

  /// The state is read first, so that a turn with any arguments tells whether it fits.
  template <class S, class State, class Source>
  [[nodiscard]] std::string run_method(const Source& source) {
    flow_.requests_.begin_method();
    auto state = loaded_state<State>(replay_);
    const auto given = arguments<typename S::Arguments>(source.defaults, source.migration);
    flow_.requests_.write_state_with([&] { return saved_state(replay_, state); });
    std::string output = output_of([&] { return S::call(state, flow_, given); });
    flow_.requests_.end_method();
    return output;
  }

 private:
  struct SetAside {
    std::string id;
    JsonText reply;
  };

  WorkflowCall(stepd_context& call, Turn turn, const PluginSteps& steps, JsonFields bad_events)
      : call_(&call),
        context_(std::in_place, call),
        replay_(std::move(turn), std::move(bad_events)),
        flow_(*context_, replay_, steps) {}

  [[nodiscard]] static stepd_outcome run_or_resume(stepd_context& call, const PluginSteps& steps,
                                                   const Body& body, const JsonFields& bad_events);
  /// Answers this turn and takes up the next. Returns false if the function has to unwind: either
  /// it answers after that, or it has been evicted and has no call any more.
  [[nodiscard]] bool park(KeptFunction& kept);
  /// Returns nothing after an eviction. Throws what a step throws to give its answer.
  [[nodiscard]] std::optional<stepd_outcome> run(const Body& body);

  template <class Code>
  [[nodiscard]] static std::string output_of(const Code& code) {
    if constexpr (std::is_void_v<decltype(code())>) {
      code();
      return json_text_of(Nothing{});
    } else {
      return json_text_of(code());
    }
  }

  /// Reads the function's arguments. An absent field keeps the default that it got first.
  template <class Arguments>
  [[nodiscard]] Arguments arguments(const Defaults& defaults, const Migration& migration) {
    stepd_context& call = *call_;
    const auto todays = migrated(call, migration);
    const auto json = todays ? std::string_view(*todays) : text_of(call.host->args_json(&call));
    try {
      auto value = JsonReader(rules_of_arguments(defaults)).from_text<Arguments>(json);
      if constexpr (!std::is_same_v<Arguments, Nothing> && has_part<IsStruct, Arguments>()) {
        AbsentFields(replay_.memo(), "defaults").restore(value, JsonView(json), {});
      }
      return value;
    } catch (const BadValue& error) {
      throw Refused{"bad_arguments", error.what()};
    }
  }

  [[nodiscard]] static std::string_view turn_of(stepd_context& call);

  /// Runs code that the cancel may end.
  template <class Code>
  void until_cancel(const Code& code) {
    try {
      code();
    } catch (const Cancelled&) {
      if (!replay_.cancellation().has_begun()) throw;
    }
  }

  /// Waits for what the function has left open, and throws the error that fails it after all.
  void finish();
  [[nodiscard]] stepd_outcome answer(const std::string& output);
  /// `json` is an object without its closing brace.
  void complete_answer(std::string json);
  [[nodiscard]] JsonText checked(const std::string& output) const;
  void set_answer(const std::string& json);
  /// Call it in a catch block.
  [[nodiscard]] static bool is_bug() noexcept;
  /// Only the four errors below are permanent; anything else is a bug. Call it in a catch block.
  [[nodiscard]] stepd_outcome answer_exception();

  template <class Error>
  [[nodiscard]] stepd_outcome fail(const Error& error, const std::string& operation,
                                   stepd_outcome outcome) {
    replay_.require_end_of_history("fails (" + error.code + ": " + error.message + ")");
    const auto number = replay_.number_of(operation);
    complete_answer(flow_.requests_.with_committed_replies(
        "{\"discard\":" + json_text_of(replay_.open_numbers()) +
        (number ? ",\"failed\":" + std::to_string(*number) : "")));
    report(*call_, {error.code, error.message, &error.details});
    return outcome;
  }

  stepd_context* call_;
  std::optional<Context> context_;  // It is that of the present turn, and empty between turns.
  Replay replay_;
  Flow flow_;
};

#if STEPD_DEFINITIONS

STEPD_INLINE stepd_outcome WorkflowCall::take_turn(stepd_context& call, const PluginSteps& steps,
                                                   const Body& body) noexcept {
  return answer_of<Phase::execute>(call, [&](Context&) {
    for (JsonFields bad_events;;) {
      try {
        return run_or_resume(call, steps, body, bad_events);
      } catch (const SetAside& event) {
        bad_events.emplace(event.id, event.reply);
      }
    }
  });
}

STEPD_INLINE stepd_outcome WorkflowCall::run_or_resume(stepd_context& call,
                                                       const PluginSteps& steps, const Body& body,
                                                       const JsonFields& bad_events) {
  const std::string_view text = turn_of(call);
  auto turn = read_leniently<Turn>(text);
  if (turn.keep && turn.operations != 0 && turn.history.operations.empty()) {
    const auto answer = KeptFunctions::of_plugin().resume({&call, std::move(turn)}, text.size());
    if (answer) return *answer;
    static_cast<void>(call.host->set_workflow_answer(&call, borrowed(R"({"history":true})")));
    throw Retry{"workflow_changed", "the plugin needs the history to replay the function"};
  }
  if (!turn.cache.empty()) KeptFunctions::of_plugin().evict(turn.cache);
  if (turn.keep && !turn.cancel) {
    evict_kept_functions = [] { KeptFunctions::of_plugin().evict_all(); };
    const auto run_kept = [&, body](KeptFunction& kept) {
      WorkflowCall own(call, std::move(turn), steps, bad_events);
      own.replay_.park_with([&] { return own.park(kept); });
      return own.run(body);
    };
    const std::size_t bytes = text.size() + call.host->args_json(&call).len;
    if (const auto answer = KeptFunctions::of_plugin().start(run_kept, bytes)) return *answer;
  }
  return WorkflowCall(call, std::move(turn), steps, bad_events).run(body).value_or(STEPD_RETRY);
}

STEPD_INLINE bool WorkflowCall::park(KeptFunction& kept) {
  if (!kept.has_time_left(replay_.operation_count())) return false;
  try {
    complete_answer(flow_.requests_.with_replies(replay_.suspended_answer()) +
                    R"(,"kept":true,"cache":")" + kept.next_cache() + '"');
  } catch (...) {
    return false;  // The usual answer meets this error too, outside the function's code.
  }
  context_.reset();
  auto next = kept.park(replay_.operation_count());
  if (!next || !replay_.is_followed_by(next->turn)) return false;
  call_ = next->context;
  context_.emplace(*call_);
  replay_.advance(std::move(next->turn));
  flow_.requests_.advance();
  return true;
}

STEPD_INLINE std::optional<stepd_outcome> WorkflowCall::run(const Body& body) {
  std::string output;
  try {
    try {
      until_cancel([&] { output = body(*this); });
    } catch (...) {
      if (!replay_.is_leaving()) throw;
    }
    finish();
  } catch (...) {
    if (replay_.waits_in_unwinding() && is_bug()) replay_.drop_suspension();
    if (!replay_.has_stopped() && replay_.unchecked().empty() && !replay_.refusal_of_changes()) {
      return answer_exception();
    }
  }
  if (!context_) return std::nullopt;
  return answer(output);
}

STEPD_INLINE std::string_view WorkflowCall::turn_of(stepd_context& call) {
  stepd_str text{};
  const auto status = call.host->workflow_turn(&call, &text);
  if (status == STEPD_NONE) {
    throw Refused{"no_turn",
                  "a workflow function cannot be called as a single step; run it in a job, or "
                  "test it with stepd::testing::WorkflowRehearsal"};
  }
  granted(status, "workflow functions");
  return text_of(text);
}

STEPD_INLINE void WorkflowCall::finish() {
  if (replay_.has_stopped()) return;
  if (flow_.cleanup_error_) std::rethrow_exception(flow_.cleanup_error_);
  until_cancel([this] {
    if (const auto failed = replay_.wait_for_forgotten()) require_success(replay_, *failed, true);
  });
  if (const Cancellation& cancellation = replay_.cancellation(); cancellation.has_begun()) {
    throw Failed{"cancelled", cancellation.cause().message};
  }
  if (replay_.successor()) flow_.requests_.commit_results();
}

STEPD_INLINE stepd_outcome WorkflowCall::answer(const std::string& output) {
  if (const auto refusal = replay_.refusal_of_changes()) throw Retry(*refusal);
  if (const auto& numbers = replay_.unchecked(); !numbers.empty()) {
    // The host repeats the call with the recorded arguments of these operations.
    set_answer("{\"arguments\":" + json_text_of(numbers) + "}");
    throw replay_.other_arguments(numbers.front());
  }
  if (const auto& fault = replay_.fault()) throw Retry(*fault);
  if (replay_.is_suspended()) {
    complete_answer(flow_.requests_.with_replies(replay_.suspended_answer()));
    return STEPD_SUSPENDED;
  }
  replay_.require_end_of_history("returns");
  complete_answer(flow_.requests_.with_replies(flow_.requests_.with_state(replay_.last_answer())));
  return succeed(*call_, checked(replay_.successor().value_or(output)));
}

STEPD_INLINE void WorkflowCall::complete_answer(std::string json) {
  replay_.append_to(json);
  flow_.requests_.append_to(json);
  if (json != "{") set_answer(json += '}');
}

STEPD_INLINE JsonText WorkflowCall::checked(const std::string& output) const {
  if (flow_.requests_.contains_secret(output)) {
    throw Retry{"bad_output", "the output contains flow.secret(); pass secrets only to steps"};
  }
  try {
    return JsonText(JsonView(output));
  } catch (const BadValue& error) {
    throw Retry{"bad_output", std::string("the output cannot be recorded: ") + error.what() +
                                  "; return only UTF-8 strings"};
  }
}

STEPD_INLINE void WorkflowCall::set_answer(const std::string& json) {
  stepd_context& call = *call_;
  const auto status = call.host->set_workflow_answer(&call, borrowed(json));
  if (status != STEPD_INVALID && status != STEPD_TOO_BIG) {
    granted(status, "the answer of a workflow function");
    return;
  }
  const auto names = replay_.new_names();
  throw Retry{"bad_operation", "the host refuses the operations" +
                                   (names.empty() ? "" : " from " + names[0]) +
                                   "; keep their arguments under 64 MiB, and their names in UTF-8"};
}

STEPD_INLINE bool WorkflowCall::is_bug() noexcept {
  try {
    throw;
  } catch (const std::exception&) {
    return true;
  } catch (...) {
    return false;
  }
}

STEPD_INLINE stepd_outcome WorkflowCall::answer_exception() {
  try {
    throw;
  } catch (const StepFailed& error) {
    return fail(error, error.operation, STEPD_REFUSED);
  } catch (const StepInDoubt& error) {
    return fail(error, error.operation, STEPD_FAILED);
  } catch (const Refused& error) {
    return fail(error, {}, STEPD_REFUSED);
  } catch (const Failed& error) {
    return fail(error, {}, STEPD_FAILED);
  } catch (const Retry&) {
    throw;
  } catch (const MistypedEvent& error) {
    if (const auto wait = replay_.wait_that_can_spare(error.id)) {
      if (const auto refusal = replay_.refusal_of_event(*wait, error.what())) throw Retry(*refusal);
      throw SetAside{error.id, Replay::bad_event_reply(error.what())};
    }
    report(*call_, {"exception", "the event \"" + error.id + "\" does not fit its " +
                                     "type: " + error.what() + "; correct the type " +
                                     "in the function, or catch stepd::BadValue"});
  } catch (const std::exception& error) {
    report_exception(*call_, error.what());
  } catch (...) {
    report_exception(*call_, "to fail a workflow function, throw stepd::Refused");
  }
  return STEPD_RETRY;
}

#endif

}  // namespace stepd::detail
