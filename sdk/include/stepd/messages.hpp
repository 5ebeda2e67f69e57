/// Messages: published once, heard by all who want to. A consumer is called for each of a type; a
/// message saga goes on from one to the next and keeps a state between them.
///
///     struct SendMail { std::string email; };
///     STEPD_MESSAGE(SendMail, "site.send_mail", email)
///     struct MailSent {};
///     STEPD_MESSAGE(MailSent, "site.mail_sent")
///
///     STEPD_PLUGIN("site.mailer", "1.0.0", plugin) {
///       plugin.consumer<SendMail>("site.mailer", [](stepd::Context& context, const SendMail&) {
///         context.publish(MailSent{});
///       });
///     }
#pragma once

#include <functional>
#include <stepd/message.hpp>
#include <stepd/message_saga.hpp>
#include <stepd/plugin.hpp>
#include <stepd/saga_call.hpp>
#include <stepd/step.hpp>
#include <string_view>
#include <type_traits>
#include <utility>

namespace stepd {

namespace detail {

template <class Message, class Function>
using OutputOfConsumer =
    std::remove_cvref_t<std::invoke_result_t<Function&, Context&, const Message&>>;

/// A consumer's function as a step class.
template <class Message, class Function>
class ConsumerStep : public Step<Message, OutputOfConsumer<Message, Function>> {
 public:
  static constexpr std::string_view heard_type = message_type<Message>;

  explicit ConsumerStep(const Function& handle) : handle_(handle) {}

  OutputOfConsumer<Message, Function> execute(Context& context, const Message& message) {
    return std::invoke(handle_, context, message);
  }

 private:
  Function handle_;
};

}  // namespace detail

template <class Message, class Function>
StepDefinition<false> Plugin::consumer(std::string_view type, Function handle) {
  constexpr bool fits = std::is_invocable_v<Function&, Context&, const Message&>;
  static_assert(fits, "stepd: a consumer is a function of stepd::Context& and const Message&");
  if constexpr (detail::is_message<Message>() && fits) {
    return step<detail::ConsumerStep<Message, Function>>(type, std::move(handle));
  }
  __builtin_unreachable();
}

template <class State>
MessageSaga<State> Plugin::message_saga(std::string_view type) {
  if constexpr (detail::is_sound_saga_state<State>()) {
    return MessageSaga<State>(*records_.emplace_back(detail::saga_record_of<State>(type)));
  }
  __builtin_unreachable();
}

}  // namespace stepd
