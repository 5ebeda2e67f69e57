#pragma once

#include <exception>
#include <stdexcept>
#include <stepd/json_reader.hpp>
#include <stepd/step.hpp>
#include <stepd/stored_state.hpp>
#include <stepd/workflow/memo.hpp>
#include <stepd/workflow/replay.hpp>
#include <string>
#include <type_traits>

/// The methods of a class of instances, and the state that they work on.
namespace stepd::detail {

template <auto Function>
void require_exceptions() {
  static_assert(!Signature<decltype(Function)>::is_noexcept,
                "stepd: a workflow function or method cannot be noexcept, because a wait throws");
}

/// A method as a step class.
template <auto Method>
struct MethodStep : Step<ArgumentsOf<Method>, ResultOf<Method>> {
  static constexpr bool has_signature =
      std::is_member_function_pointer_v<decltype(Method)> && BeginsWith<decltype(Method), Flow>;

  static void require_signature() {
    static_assert(has_signature,
                  "stepd: a method is Output name(stepd::Flow&, const Arguments&) or "
                  "Output name(stepd::Flow&), and is named as &Class::name");
    if constexpr (has_signature) require_exceptions<Method>();
  }

  template <class State>
  static auto call(State& state, Flow& flow, [[maybe_unused]] const ArgumentsOf<Method>& given) {
    return output_or_throw([&] {
      if constexpr (Takes<decltype(Method), Flow>) {
        return (state.*Method)(flow);
      } else {
        return (state.*Method)(flow, given);
      }
    });
  }
};

/// A method of this class, which may have inherited it.
template <class State, auto Method>
struct RequestStep : MethodStep<Method> {};

template <class State, class Class, class Function>
consteval bool is_method_of(Function Class::*) {
  static_assert(std::is_base_of_v<Class, State>,
                "stepd: this is a method of another class than that of plugin.instance<...>");
  return std::is_base_of_v<Class, State>;
}
template <class State>
consteval bool is_method_of(...) {
  return false;
}

/// A field that the class does not know would be lost with the next write.
inline constexpr ReadRules rules_of_state{nullptr, false, true};

/// Returns the state as JSON, and throws unless the next request would read the same state.
template <class State>
[[nodiscard]] std::string lasting_json(const State& state) {
  std::string json = json_text_of(state);
  const std::string migrated = migrated_state<State>(json);
  const auto next = JsonReader(rules_of_state).from_text<State>(migrated);
  const auto differs = [&](const std::string& other) {
    return other != json && JsonText(other).value() != JsonText(json).value();
  };
  if (differs(migrated) && differs(json_text_of(next))) {
    throw std::runtime_error("migrate changes a state that is up to date");
  }
  return json;
}

/// Makes the object on which one run of a method works. A missing field keeps the default that it
/// got in the request's first turn.
template <class State>
[[nodiscard]] State loaded_state(Replay& replay) {
  const std::string& stored = replay.state().text();
  if (stored == no_state) {
    throw Refused{"not_an_instance", "a method cannot be started by name; send it a request"};
  }
  try {
    const std::string json = stored == "null" ? "{}" : migrated_state<State>(stored);
    auto state = JsonReader(rules_of_state).from_text<State>(json);
    AbsentFields(replay.memo(), "defaults/state").restore(state, JsonView(json), {});
    // The check before a deploy gets only this far.
    if (stored != "null" && json != stored) static_cast<void>(lasting_json(state));
    return state;
  } catch (const std::exception& error) {
    replay.fail("workflow_changed", "the stored state of the instance \"" + replay.instance() +
                                        "\" does not fit its class (" + error.what() +
                                        "); add or correct the class's migrate, or replace it " +
                                        "with stepctl instance set");
  }
}

/// Returns the state as JSON. One that the next request could not read is a bug.
template <class State>
[[nodiscard]] std::string saved_state(Replay& replay, const State& state) {
  try {
    return lasting_json(state);
  } catch (const std::exception& error) {
    replay.fail("bad_state", std::string("the new state cannot be stored and read back (") +
                                 error.what() + "); use finite numbers and UTF-8 strings, and " +
                                 "let migrate return a current state unchanged");
  }
}

}  // namespace stepd::detail
