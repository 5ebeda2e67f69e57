#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/json/json_cursor.hpp"
#include "model/cause_digest.hpp"
#include "model/definition.hpp"

/// The names of what belongs to an instance of a workflow function (I1 to I7).
namespace stepd::engine {

/// Returns the link of the instance that the job or its outermost job is, or null.
[[nodiscard]] inline const MessageLink* function_instance_of(const JobDefinition& job) {
  const std::optional<MessageLink>& link = job.enclosure ? job.enclosure->message : job.message;
  return link && link->is_function_instance ? &*link : nullptr;
}

/// Returns the link of the request that the job or its outermost job handles, or null (I10).
[[nodiscard]] inline const MessageLink* request_of(const JobDefinition& job) {
  const std::optional<MessageLink>& link = job.enclosure ? job.enclosure->message : job.message;
  return link && link->request ? &*link : nullptr;
}

/// The job runs a method itself. An undo or a body of such a job does not.
[[nodiscard]] inline bool is_request(const JobDefinition& job) {
  return job.message && job.message->request && !job.enclosure;
}

/// A method's step type is the name of its class, a dot, and the key of its requests.
[[nodiscard]] inline std::string class_of_method(std::string_view method) {
  return std::string(method.substr(0, method.rfind('.')));
}

/// The end of a request sends an event with this key and id to the operation that calls it (I13).
[[nodiscard]] inline std::string key_of_call(std::string_view message) {
  return "stepd.call/" + cause_digest({message});
}

/// A function that has continued as new has an output with this one field. It is also the type in
/// its successor's MessageLink, whose id stays that of the message that has started the series
/// (I7).
inline constexpr std::string_view continuation = "stepd.continue_as_new";

/// Returns the object that such an output hands on, or an empty text.
[[nodiscard]] inline std::string_view successor_arguments(std::string_view output) {
  const std::string_view args = text::child(output, continuation);
  return args.starts_with('{') ? args : std::string_view();
}

/// Returns whether `continue_as_new` has started the job.
[[nodiscard]] inline bool is_continuation(const JobDefinition& job) {
  return job.message && job.message->is_function_instance && job.message->type == continuation;
}

/// This names a delivery to a function. The event that carries it is stored under both parts,
/// because one message may go to several functions.
struct CarriedLetter {
  static constexpr char separator = '\x1f';  // No function has this in its name.

  std::string message;
  std::string function;

  [[nodiscard]] std::string event_id() const { return message + separator + function; }
};

/// Returns nothing for an ordinary event.
[[nodiscard]] inline std::optional<CarriedLetter> letter_carried_by(std::string_view event_id) {
  const std::size_t at = event_id.rfind(CarriedLetter::separator);
  if (at == std::string_view::npos) return std::nullopt;
  return CarriedLetter{.message = std::string(event_id.substr(0, at)),
                       .function = std::string(event_id.substr(at + 1))};
}

/// Returns the id that a function and an operator see, which is that of the carried message.
[[nodiscard]] inline std::string public_event_id(std::string stored) {
  const std::size_t at = stored.rfind(CarriedLetter::separator);
  if (at != std::string::npos) stored.resize(at);
  return stored;
}

/// A reply is a message of this type, with the fields `id` and `value` or `error` (I5).
inline constexpr std::string_view reply_type = "stepd.reply";

/// The id has the form of a call's own ids, of which the store keeps no trace after expiry (M2).
[[nodiscard]] inline std::string id_of_reply_to(std::string_view message) {
  return cause_digest({"reply", message}) + "/execute/reply";
}

}  // namespace stepd::engine
