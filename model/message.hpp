#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/json/json_text.hpp"
#include "base/schema/step_schema.hpp"
#include "model/id.hpp"
#include "model/wait.hpp"

/// Messages: published once, heard by all who have subscribed to their type (M1 to M18). A consumer
/// and a workflow get a job for each; a saga has one job for each of its instances, which goes on
/// from letter to letter.
namespace stepd::engine {

namespace message_limits {
inline constexpr std::size_t body_bytes_max = 1U << 20U;
inline constexpr std::size_t headers_bytes_max = 64U << 10U;
inline constexpr std::size_t published_max = 1000;     // by one call
inline constexpr std::size_t letters_told_max = 1000;  // of one message, at once
inline constexpr std::size_t timeouts_max = 100;       // of one instance, at a time
inline constexpr std::uint32_t chain_max = 1000;       // see MessageLink::chain
inline constexpr Duration timeout_min = std::chrono::seconds(1);
}  // namespace message_limits

/// The type of the message that tells of one that somebody has given up (M13).
[[nodiscard]] inline std::string fault_of(std::string_view type) {
  return "fault:" + std::string(type);
}
[[nodiscard]] inline bool is_fault(std::string_view type) { return type.starts_with("fault:"); }

/// The type that a time-out of a saga has as a letter.
[[nodiscard]] inline std::string timeout_type(std::string_view name) {
  return "timeout:" + std::string(name);
}
[[nodiscard]] inline bool is_timeout(std::string_view type) { return type.starts_with("timeout:"); }

/// The error with which a saga reports that it cannot read its saved state (M12).
inline constexpr std::string_view state_unreadable_code = "state_unreadable";

/// A job that runs a method for an instance of a class has this (I10).
struct RequestLink {
  bool has_listener = false;  // Its sender gets the error, so a failure makes no dead letter.
  JobId caller{};             // This operation of a function awaits the reply (I13). Zero: none.
  friend bool operator==(const RequestLink&, const RequestLink&) = default;
};

/// The message for which a job was made. An instance of a saga is made for many: it has no more
/// than the correlation id and the subscriber.
struct MessageLink {
  std::string id{};
  std::string type{};
  std::string correlation{};
  std::string subscriber{};  // a step type, or the name of a workflow
  std::uint32_t chain = 0;   // messages before this one, each published by handling the one before
  bool instance = false;     // the job is an instance of a saga
  text::JsonText headers{};  // an object; empty: none (M19)
  bool replayed = false;     // an operator has replayed the delivery
  /// The job is an instance of a workflow function, and gets its messages as events (I1). The
  /// message is the one that has started it.
  bool is_function_instance = false;
  /// The subscriber is a method, and the correlation id names its instance.
  std::optional<RequestLink> request{};
  friend bool operator==(const MessageLink&, const MessageLink&) = default;
};

/// How a subscriber hears of messages of one type.
struct Hears {
  std::string type{};       // of the messages
  bool starts = false;      // a saga: one begins an instance where there is none (M5)
  bool joins = false;       // a saga: one goes to the instance that is there (M6)
  bool restarts = false;    // a saga: one begins another instance where one has ended (M15)
  bool only_there = false;  // a saga: where there is no instance it is nobody's business (M13)
  /// A saga: where in the body the correlation id stands, a JSON pointer; empty: it is the
  /// message's.
  std::string named_by{};
  /// A saga that observes: where in the state of an instance the same value stands (M7).
  std::string observed_in{};
  text::StepSchema body{};  // what its body must be
  friend bool operator==(const Hears&, const Hears&) = default;
};

/// Who hears of a type of messages. Its name is the type, the subscriber and the tenant (M17).
struct Subscription {
  std::string tenant{};      // empty: every tenant
  std::string subscriber{};  // a step type, or the name of a workflow
  Hears hears{};
  std::string workflow{};  // the jobs to be made, an encoded JobDefinition; empty: one of a step
  bool saga = false;       // the step type goes on from letter to letter
  bool once = false;       // ends with its first letter
  bool by_plugin = false;  // made when the plugin was loaded, and not by an operator
  bool silenced = false;  // an operator has ended, for this tenant, what a plugin has for every one
  bool ordered = true;    // Its jobs for one stated correlation id run one after the other (M34).
  friend bool operator==(const Subscription&, const Subscription&) = default;

  /// The messages go to the instances of a workflow function (I1).
  [[nodiscard]] bool is_of_function() const { return saga && !workflow.empty(); }
  /// The subscriber is a method, and each message is a request to an instance of its class (I10).
  [[nodiscard]] bool is_of_method() const { return !saga && hears.starts; }
};

/// A message on its way to one instance of a saga, or a time-out of that instance.
struct Letter {
  EventNumber number{};  // the store's; zero: a time-out
  std::string id{};      // of the message
  std::string type{};
  std::string correlation{};
  text::JsonText body{};  // an object
  TimePoint at{};         // when it was published
  std::uint32_t chain = 0;
  text::JsonText headers{};  // an object; empty: none (M19)
  bool keyed_by_id = false;  // false: stored before schema 13, and its key has its number (A11)
  bool replayed = false;
  std::uint32_t generation = 0;  // So many messages with this id have expired before it (A11).
  friend bool operator==(const Letter&, const Letter&) = default;
};

/// What an instance has asked to be woken for (M14).
struct Timeout {
  std::string name{};
  Due due{};
  std::string cause{};  // a digest of the letter that set it; empty: set before schema 13 (A11)
  friend bool operator==(const Timeout&, const Timeout&) = default;
};

/// A message that somebody wants published.
struct Publish {
  std::string name{};  // of a call: makes its id, once for all calls of the phase
  std::string id{};    // empty: made from the name, or new
  std::string type{};
  std::string correlation{};  // empty: that of the message being handled, or its own id (M4)
  std::string to{};           // the only subscriber to get it; empty: all
  text::JsonText body{};      // an object
  text::JsonText headers{};   // an object; empty: none (M19)
  bool is_unheard = false;    // It is stored behind older ones that await a subscription (M35).
  RequestLink request{};      // This and the next apply only to a send to a method.
  Duration delay{};
  friend bool operator==(const Publish&, const Publish&) = default;
};

/// A message that goes to one function or method, and to no subscriber (I1, I10).
struct InstanceSend {
  Subscription recipient{};
  Publish message{};
  friend bool operator==(const InstanceSend&, const InstanceSend&) = default;
};

/// Of a saga's call: sets or cancels a time-out.
struct TimeoutWish {
  std::string name{};
  std::optional<Duration> span{};  // absent: it is cancelled
  friend bool operator==(const TimeoutWish&, const TimeoutWish&) = default;
};

}  // namespace stepd::engine
