#pragma once

#include <stepd/plugin.h>

#include <boost/describe.hpp>
#include <boost/json/object.hpp>
#include <chrono>
#include <cstdint>
#include <optional>
#include <stepd/child.hpp>
#include <stepd/context.hpp>
#include <stepd/described.hpp>
#include <stepd/host_table.hpp>
#include <stepd/json_reader.hpp>
#include <stepd/json_text.hpp>
#include <stepd/json_writer.hpp>
#include <stepd/outcome.hpp>
#include <stepd/separate_compilation.hpp>
#include <stepd/text.hpp>
#include <string>
#include <string_view>
#include <type_traits>

namespace stepd {

/// How a message is published, apart from what it says. What is empty is not set.
struct PublishOptions {
  /// The step's own for it: the same in every call, so that it is one message.
  std::string name{};
  /// Finds the instance of a saga; not set: as that of the message being handled, or the new one's
  /// id.
  std::string correlation{};
  /// The one subscriber that gets it; not set: all that hear its type.
  std::string to{};
  /// One message of the tenant; not set: made of the name, or new.
  std::string id{};
  /// Metadata that subscribers read in Letter::headers; at most 64 KiB as JSON.
  boost::json::object headers{};
};

/// What is known of the message that a call is about, apart from what it says.
struct Letter {
  std::string id;           // one message of the tenant
  std::string type;         // "site.send_mail", or "timeout:NAME" of a saga's time-out
  std::string correlation;  // names the instance of a saga that it belongs to
  std::chrono::sys_time<std::chrono::milliseconds> at{};  // when it was published
  boost::json::object headers{};  // of a broker's message also its routing key, subject or topic
};

/// A message that somebody has given up: a consumer or a workflow whose job did not succeed, or a
/// saga that could not handle it.
template <class Message>
struct Fault {
  Message message{};          // as it was published
  std::string message_id;     // one message of the tenant
  std::string subscriber;     // who has given it up: a step type, or the name of a workflow
  std::string error_code;     // for programs
  std::string error_message;  // for people
};

namespace detail {

/// Lower case words with dots between them.
[[nodiscard]] constexpr bool is_dotted_name(std::string_view name) {
  bool word_begins = true;
  std::size_t dots = 0;
  for (const char letter : name) {
    const bool is_letter = letter >= 'a' && letter <= 'z';
    const bool goes_on = is_letter || (letter >= '0' && letter <= '9') || letter == '_';
    if (letter == '.' ? word_begins : !(word_begins ? is_letter : goes_on)) return false;
    word_begins = letter == '.';
    if (word_begins) ++dots;
  }
  return !word_begins && dots != 0;
}

template <class T>
concept DescribedMessage = requires {
  stepd_message_type(std::type_identity<T>{});
};

template <class T>
consteval bool is_message() {
  static_assert(DescribedMessage<T>,
                "stepd: a message is a struct that is described, in its namespace, with "
                "STEPD_MESSAGE(Type, \"word.word\", members...)");
  if constexpr (DescribedMessage<T>) return has_json_form<T>();
  return false;
}

/// "site.send_mail".
template <DescribedMessage T>
inline constexpr std::string_view message_type = stepd_message_type(std::type_identity<T>{});

/// A message, or a saga's time-out, as the host tells of it.
struct ToldLetter {
  std::string id;
  std::string type;
  std::string correlation;
  std::int64_t at_unix_ms = 0;
  JsonText body;  // null: a time-out has none
  boost::json::object headers;
};
BOOST_DESCRIBE_STRUCT(ToldLetter, (), (id, type, correlation, at_unix_ms, body, headers))

struct ToldMessage {
  std::string id;
  JsonText body;
};
BOOST_DESCRIBE_STRUCT(ToldMessage, (), (id, body))
struct ToldFault {
  ToldMessage message;
  std::string subscriber;
  ToldError error;
};
BOOST_DESCRIBE_STRUCT(ToldFault, (), (message, subscriber, error))

[[nodiscard]] inline Letter letter_in(const ToldLetter& told) {
  Letter letter{told.id, told.type, told.correlation};
  letter.at += std::chrono::milliseconds(told.at_unix_ms);
  letter.headers = told.headers;
  return letter;
}

[[nodiscard]] std::optional<ToldLetter> told_letter(stepd_context& call);

/// Whoever publishes a message may say more of it than is read here.
template <class Message>
[[nodiscard]] Message message_in(const JsonText& body) {
  return JsonReader(rules_of_earlier_output).from_text<Message>(body.text());
}

template <class Message>
[[nodiscard]] Fault<Message> fault_in(const JsonText& body) {
  const auto told = JsonReader(rules_of_own_record).from_text<ToldFault>(body.text());
  return {message_in<Message>(told.message.body), told.message.id, told.subscriber, told.error.code,
          told.error.message};
}

void publish(stepd_context& call, std::string_view type, std::string_view body,
             const PublishOptions& how);

#if STEPD_DEFINITIONS

STEPD_INLINE std::optional<ToldLetter> told_letter(stepd_context& call) {
  stepd_str text{};
  const auto status = call.host->letter(&call, &text);
  if (!granted(status, "the message of this call")) return std::nullopt;
  return JsonReader(rules_of_own_record).from_text<ToldLetter>(text_of(text));
}

STEPD_INLINE void publish(stepd_context& call, std::string_view type, std::string_view body,
                          const PublishOptions& how) {
  const std::string headers = how.headers.empty() ? std::string() : text_of_value(how.headers);
  const stepd_message message{sizeof(stepd_message), 0,
                              borrowed(how.name),    borrowed(type),
                              borrowed(how.id),      borrowed(how.correlation),
                              borrowed(how.to),      borrowed(body),
                              borrowed(headers)};
  stepd_str refusal{};
  const auto status = call.host->publish(&call, &message, &refusal);
  if (status == STEPD_INVALID && refusal.len != 0) {
    throw Failed{"message_refused", "the message " + std::string(type) +
                                        " is not published: " + std::string(text_of(refusal))};
  }
  granted(status, "publishing a message");
}

#endif

}  // namespace detail

template <class Message>
void Context::publish(const Message& message, const PublishOptions& how) {
  if constexpr (detail::is_message<Message>()) {
    publish_as(detail::message_type<Message>, message, how);
  }
}
template <class Message>
void Context::publish(const Message& message) {
  publish(message, PublishOptions{});
}
template <class Body>
void Context::publish_as(std::string_view type, const Body& body, const PublishOptions& how) {
  detail::publish(*call_, type, detail::json_text_of(body), how);
}

inline std::optional<Letter> Context::letter() const {
  const auto told = detail::told_letter(*call_);
  return told ? std::optional(detail::letter_in(*told)) : std::nullopt;
}

}  // namespace stepd

/// Describes a struct, with all its members, as the body of the messages of one type. At namespace
/// scope, in the struct's own namespace:
///
///     struct SendMail { std::string email; };
///     STEPD_MESSAGE(SendMail, "site.send_mail", email)
#define STEPD_MESSAGE(TYPE, NAME, ...)                                                           \
  BOOST_DESCRIBE_STRUCT(TYPE, (), (__VA_ARGS__))                                                 \
  static_assert(::stepd::detail::is_dotted_name(NAME),                                           \
                "stepd: a type of messages is lower case words with dots between them, such "    \
                "as \"site.send_mail\"");                                                        \
  [[maybe_unused]] constexpr ::std::string_view stepd_message_type(::std::type_identity<TYPE>) { \
    return NAME;                                                                                 \
  }
