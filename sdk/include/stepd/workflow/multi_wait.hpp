#pragma once

#include <boost/describe.hpp>
#include <boost/json/value.hpp>
#include <chrono>
#include <cstddef>
#include <optional>
#include <stepd/event.hpp>
#include <stepd/json_reader.hpp>
#include <stepd/json_text.hpp>
#include <stepd/separate_compilation.hpp>
#include <stepd/workflow/replay.hpp>
#include <string>
#include <utility>
#include <vector>

namespace stepd {
namespace detail {

/// If it leaves the function, an operator's retry can set the event aside.
class MistypedEvent final : public BadValue {
 public:
  MistypedEvent(const BadValue& cause, std::string event) : BadValue(cause), id(std::move(event)) {}
  std::string id;
};

}  // namespace detail

/// An event from Flow::any_event or Flow::events.
struct KeyedEvent : Event<boost::json::value> {
  std::string key{};  // The key under which it was sent.

  /// Returns the data as a described struct or another JSON type. Throws BadValue. If the function
  /// does not catch that, `stepctl job retry` sets the event aside.
  template <class T>
  [[nodiscard]] T data_as() const try {
    return detail::JsonReader(detail::rules_of_earlier_output).from_text<T>(json_text(data));
  } catch (const BadValue& error) {
    throw detail::MistypedEvent(error, id);
  }
  /// Returns the data if the event has this key: `if (const auto tile = event.data_if(dirty))`.
  template <class T>
  [[nodiscard]] std::optional<T> data_if(const EventKey<T>& wanted) const {
    if (key != wanted.name()) return std::nullopt;
    return std::optional<T>(std::in_place, data_as<T>());
  }
};

/// How many events Flow::events takes, and how long it waits for them.
struct EventBatch {
  std::size_t limit = 0;               // It takes at most this many, from 1 to 1000.
  std::chrono::milliseconds linger{};  // It collects for so long after the first one has arrived.
  std::optional<std::chrono::milliseconds> timeout{};  // It waits so long for the first one.
};

/// The options of Flow::send. Empty fields are not set.
struct FlowSendOptions {
  std::string id{};                   // Events with the same id are sent once.
  std::string operation_id{};         // The operation's id, as in OperationOptions.
  std::chrono::milliseconds delay{};  // A method's request to a class arrives so much later.
};

namespace detail {

[[nodiscard]] std::vector<KeyedEvent> events_in_result(Replay& replay, std::size_t number);

[[nodiscard]] KeyedEvent first_event_in_result(Replay& replay, std::size_t number);

[[nodiscard]] std::optional<KeyedEvent> first_event_or_timeout_in(Replay& replay,
                                                                  std::size_t number);

#if STEPD_DEFINITIONS

STEPD_INLINE std::vector<KeyedEvent> events_in_result(Replay& replay, std::size_t number) {
  const TurnResult& result = replay.result_of(number);
  std::vector<MultiWaitEvent> given = replay.events_of(number);
  std::vector<KeyedEvent> events;
  events.reserve(given.size());
  for (MultiWaitEvent& each : given) {
    if (replay.may_commit()) replay.answers().note_event(each.id, json_text_of(each.key));
    events.push_back({{std::move(each.id), each.data.value()}, std::move(each.key)});
    events.back().at += std::chrono::milliseconds(result.at_ms);
  }
  return events;
}

STEPD_INLINE KeyedEvent first_event_in_result(Replay& replay, std::size_t number) {
  return std::move(events_in_result(replay, number).at(0));
}

STEPD_INLINE std::optional<KeyedEvent> first_event_or_timeout_in(Replay& replay,
                                                                 std::size_t number) {
  if (replay.has_timed_out(number)) return std::nullopt;
  return first_event_in_result(replay, number);
}

#endif

}  // namespace detail
}  // namespace stepd
