#pragma once

#include <boost/json/object.hpp>
#include <chrono>
#include <cstddef>
#include <optional>
#include <stepd/bad_value.hpp>
#include <stepd/event.hpp>
#include <stepd/nothing.hpp>
#include <stepd/outcome.hpp>
#include <stepd/separate_compilation.hpp>
#include <stepd/step_definition.hpp>
#include <stepd/workflow/replay.hpp>
#include <stepd/workflow/turn.hpp>
#include <string>
#include <type_traits>
#include <typeinfo>
#include <vector>

namespace stepd {
namespace detail {
class FlowRequests;
}  // namespace detail

/// Thrown when a workflow function has to wait. Let it pass: the function is called again later.
using Suspended = detail::Suspended;

/// Thrown for an operation that has failed and rolled itself back. It is no std::exception. If the
/// function does not catch it, the function fails permanently and is compensated.
struct StepFailed {
  std::string code;               // The operation's error code.
  std::string message;            // The operation's error message.
  boost::json::object details{};  // The details of that error.
  std::string operation{};        // The operation's name, such as "shop.charge#1".
};

/// Like StepFailed, but a step without compensation may have taken effect. A handler for StepFailed
/// does not catch it.
struct StepInDoubt {
  std::string code;               // The operation's error code.
  std::string message;            // The operation's error message.
  boost::json::object details{};  // The details of that error.
  std::string operation{};        // The operation's name, such as "shop.charge#1".
};

/// A step and its arguments that undo an operation. Flow::compensation and
/// Flow::compensating_call make one.
class Compensation {
 private:
  friend class detail::FlowRequests;
  std::string fields_{};
};

/// The options of one operation. What is not set comes from the step type.
struct OperationOptions {
  /// Replaces the name "TYPE#COUNT", and lets a later build change the arguments. It is unique
  /// within the function and has no `#`.
  std::string id{};
  RetryPolicy retry{};                    // How the step is retried.
  std::chrono::milliseconds timeout{};    // The limit for one call of the step.
  std::chrono::milliseconds heartbeat{};  // A call that is silent for longer times out.
  Compensation compensate{};              // Replaces the step type's own compensation.
  /// Bounds the operation with all its attempts. It is then rolled back, and throws StepFailed or
  /// StepInDoubt with the code "timed_out".
  std::optional<std::chrono::milliseconds> within{};
  std::string runs_on{};  // Only workers with this label run the operation and its compensation.
};

/// The options of Flow::map. The others than `parallel` mean what they do in OperationOptions.
struct MapOptions {
  std::size_t parallel = 10;              // So many items run at a time, from 1 to 1000.
  std::string id{};                       // Replaces the name "map TYPE#COUNT".
  RetryPolicy retry{};                    // How each item's step is retried.
  std::chrono::milliseconds timeout{};    // The limit for one call of an item's step.
  std::chrono::milliseconds heartbeat{};  // A call that is silent for longer times out.
  std::optional<std::chrono::milliseconds> within{};  // Bounds the whole map.
  std::string runs_on{};                              // Only workers with this label run the items.
};

/// What Flow::map returns: the outputs in the order of the items, or void for steps without one.
template <class Output>
using MapOutput = std::conditional_t<std::is_void_v<Output>, void, std::vector<Valued<Output>>>;

/// The options of Flow::publish. Empty fields are not set.
struct FlowPublishOptions {
  std::string id{};            // Messages with the same id are published once.
  std::string correlation{};   // Selects the instance of a message saga.
  std::string to{};            // Only this subscriber gets the message.
  std::string operation_id{};  // The operation's id, as in OperationOptions.
};

/// The operation of a list that won in Flow::first.
template <class Output>
struct Winner {
  std::size_t index = 0;    // Its position in the list.
  Valued<Output> output{};  // Its output.
};

namespace detail {

/// Throws StepFailed or StepInDoubt unless the settled operation has succeeded.
void require_success(const Replay& replay, std::size_t number, bool is_forgotten = false);

/// `is_whole` says that the step writes this very type. Any other type may select among the fields.
template <class T>
[[nodiscard]] T read_result([[maybe_unused]] Replay& replay, [[maybe_unused]] std::size_t number,
                            const JsonText& json, [[maybe_unused]] bool is_whole) {
  T value = JsonReader(rules_of_earlier_output).from_text<T>(json.text());
  if constexpr (has_part<IsStruct, T>()) {
    if (!has_part<IsOptional, T>() && (is_whole || !replay.memo().is_first_read(typeid(T)))) {
      return value;
    }
    AbsentFields absent(
        replay.memo(), "defaults/" + std::to_string(number),
        is_whole ? AbsentFields::Unknown::is_former : AbsentFields::Unknown::may_be_foreign);
    absent.restore(value, JsonView(json.text()), {});
    if (!absent.renaming().empty()) {
      replay.changed("has renamed a field in the result of " + replay.name_of(number) +
                     ", whose record " + absent.renaming());
    }
  }
  return value;
}

template <class Output, bool is_whole = false>
[[nodiscard]] Valued<Output> output_in([[maybe_unused]] Replay& replay,
                                       [[maybe_unused]] std::size_t number) {
  if constexpr (std::is_void_v<Output>) {
    return {};
  } else {
    return read_result<Output>(replay, number, replay.result_of(number).output, is_whole);
  }
}

template <class T>
[[nodiscard]] std::string misfit_of_event(const JsonText& data) {
  try {
    static_cast<void>(JsonReader(rules_of_earlier_output).from_text<T>(data.text()));
    return {};
  } catch (const BadValue& error) {
    return error.what();
  }
}

template <class T>
[[nodiscard]] Event<T> event_in_result(Replay& replay, std::size_t number) {
  const TurnResult& result = replay.result_of(number);
  const auto output = read_leniently<EventOutput>(result.output.text());
  Event<T> event{output.id.value_or(""), read_result<T>(replay, number, output.data, false)};
  event.at += std::chrono::milliseconds(result.at_ms);
  if (replay.may_commit()) replay.answers().note_event(event.id, replay.event_wait(number).keys[0]);
  return event;
}

template <class T>
[[nodiscard]] std::optional<Event<T>> event_or_timeout_in(Replay& replay, std::size_t number) {
  if (replay.has_timed_out(number)) return std::nullopt;
  return event_in_result<T>(replay, number);
}

#if STEPD_DEFINITIONS

STEPD_INLINE void require_success(const Replay& replay, std::size_t number, bool is_forgotten) {
  const TurnResult& result = replay.result_of(number);
  if (result.succeeded()) return;
  TurnError error = result.error.value_or(TurnError{});
  if (is_forgotten) {
    // A resume finds the failed operation by the end of the message.
    error.message.insert(0, "the function has never awaited " + replay.name_of(number) +
                                " (call its get() or cancel()), which has failed: ");
  }
  const auto details =
      error.details.is_object() ? error.details.get_object() : boost::json::object();
  if (result.state == "failed") {
    throw StepFailed{error.code, error.message, details, replay.name_of(number)};
  }
  throw StepInDoubt{error.code, error.message, details, replay.name_of(number)};
}

#endif

}  // namespace detail

/// A started operation. It may be copied, and is valid until the function returns or throws.
template <class Output>
class Operation {
 public:
  /// Waits for the operation and returns its output. Throws StepFailed or StepInDoubt.
  Output get() const {
    detail::require_success(*replay_, replay_->wait_for_one(number_));
    if constexpr (!std::is_void_v<Output>) return output();
  }
  /// Stops the operation and compensates what it has done, without waiting for that. It must not be
  /// waited for afterwards. Returns false and does nothing if the function has had its result.
  // NOLINTNEXTLINE(modernize-use-nodiscard): most callers do not need the answer.
  bool cancel() const { return replay_->cancel(number_); }
  /// Returns its id, or else "TYPE#COUNT".
  [[nodiscard]] std::string name() const { return replay_->name_of(number_); }

 private:
  friend class Flow;
  using Read = Valued<Output> (*)(detail::Replay&, std::size_t);

  Operation(detail::Replay& replay, std::size_t number, Read read)
      : replay_(&replay), number_(number), read_(read) {}

  [[nodiscard]] Valued<Output> output() const {
    std::size_t number = replay_->latest(number_);
    for (std::size_t next = 0; (next = replay_->replacement_of(number)) != number; number = next) {
      detail::require_success(*replay_, replay_->wait_for_one(next));
    }
    replay_->note_read(number);
    try {
      return read_(*replay_, number);
    } catch (const BadValue& error) {
      replay_->fail("bad_result", "the result of operation " + name() + " does not fit its type: " +
                                      error.what() + "; correct the type in the function");
    }
  }

  detail::Replay* replay_;
  std::size_t number_;
  Read read_;
};

}  // namespace stepd
