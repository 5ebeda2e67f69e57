#pragma once

#include <stepd/plugin.h>

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <stdexcept>
#include <stepd/bad_value.hpp>
#include <stepd/described.hpp>
#include <stepd/message.hpp>
#include <stepd/nothing.hpp>
#include <stepd/outcome.hpp>
#include <stepd/saga_call.hpp>
#include <stepd/step_callbacks.hpp>
#include <stepd/step_definition.hpp>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

namespace stepd {

namespace detail {

/// What `self` of a message saga points at.
template <class State>
struct SagaSource {
  using Response = std::function<void(SagaCall<State>&, const ToldLetter&)>;

  std::string type;
  std::map<std::string, Response, std::less<>> responses;  // by the type of the letter
  TimeoutNames timeouts;
  Migration migration;  // its version alone: the state is read as it is
  bool restarts = false;

  /// The function for what the call has in its hand.
  [[nodiscard]] const Response& response_to(const ToldLetter& letter) const {
    const auto found = responses.find(letter.type);
    if (found != responses.end()) return found->second;
    throw Refused{"not_heard", type + " has no handler for " + letter.type +
                                   "; only another build of its plugin has one"};
  }
};

/// For what a handler is given: what does not fit is refused, and its message given up.
template <class Read>
[[nodiscard]] auto read_letter(const ToldLetter& letter, Read read) {
  try {
    return read(letter.body);
  } catch (const BadValue& error) {
    throw Refused{"bad_message", letter.type + " " + letter.id + ": " + error.what()};
  }
}

template <class State>
[[nodiscard]] stepd_outcome handle_letter(void* self, stepd_context* call) noexcept {
  return answer_of<Phase::execute>(*call, [&](Context& context) -> stepd_outcome {
    const auto& source = *static_cast<const SagaSource<State>*>(self);
    const auto letter = told_letter(*call);
    if (!letter) {
      throw Refused{"no_message", source.type +
                                      " is a message saga and no step for a job: publish the "
                                      "message that begins it"};
    }
    const auto& handle = source.response_to(*letter);
    SagaCall<State> saga(context, letter_in(*letter), source.timeouts);
    handle(saga, *letter);
    context.checkpoint_with_answer(saga.state);
    return saga.is_complete() ? succeed(*call, Nothing{}) : STEPD_SUSPENDED;
  });
}

template <class State>
[[nodiscard]] std::unique_ptr<StepRecord> saga_record_of(std::string_view type) {
  auto record = std::make_unique<StepRecord>();
  auto source = std::make_shared<SagaSource<State>>();
  source->type = type;
  record->type = type;
  record->migration = &source->migration;
  record->write_schemas = [](StepRecord& one) {
    if (!static_cast<const SagaSource<State>*>(one.source.get())->restarts) return;
    for (HeardMessage& message : one.heard) {
      if ((message.flags & STEPD_HEARS_STARTS) != 0) message.flags |= STEPD_HEARS_RESTARTS;
    }
  };
  record->abi.struct_size = sizeof(stepd_step);
  record->abi.version = 1;
  record->abi.accepts_from = 1;
  record->abi.self = source.get();
  record->abi.execute = &handle_letter<State>;
  record->abi.is_message_saga = 1;
  record->source = std::move(source);
  return record;
}

template <class State>
consteval bool is_sound_saga_state() {
  static_assert(std::is_default_constructible_v<State>,
                "stepd: the state of a message saga can be made from nothing: that is what a new "
                "instance begins with");
  if constexpr (std::is_default_constructible_v<State>) return has_json_form<State>();
  return false;
}

}  // namespace detail

/// What a plugin says of one message saga; every function returns the definition, to go on with.
/// Its functions may be called on any thread, several at once, but one at a time for one instance.
template <class State>
class MessageSaga {
 public:
  /// Made by Plugin::message_saga.
  explicit MessageSaga(detail::StepRecord& record)
      : record_(&record),
        source_(static_cast<detail::SagaSource<State>*>(record.source.get())),
        step_(record) {}

  /// Begins an instance, named by the message's correlation id, where there is none.
  template <class Message, class Function>
  MessageSaga& initiated_by(Function handle) {
    return hear<Message>(STEPD_HEARS_STARTS, std::move(handle));
  }
  /// Goes to the instance of the message's correlation id, and waits for it to begin.
  template <class Message, class Function>
  MessageSaga& orchestrates(Function handle) {
    return hear<Message>(STEPD_HEARS_JOINS, std::move(handle));
  }
  /// Goes to the instance, and begins one where there is none: for messages of which either may be
  /// the first.
  template <class Message, class Function>
  MessageSaga& initiated_or_orchestrated_by(Function handle) {
    return hear<Message>(STEPD_HEARS_STARTS | STEPD_HEARS_JOINS, std::move(handle));
  }
  /// The same three for messages that name the instance by a member, and not by their correlation
  /// id: `orchestrates<Paid>(&Paid::order, …)`. One that has nothing there is a dead letter.
  template <class Message, class Member, class Function>
  MessageSaga& initiated_by(Member Message::*id, Function handle) {
    return hear<Message>(STEPD_HEARS_STARTS, std::move(handle), detail::pointer_to(id));
  }
  /// See above.
  template <class Message, class Member, class Function>
  MessageSaga& orchestrates(Member Message::*id, Function handle) {
    return hear<Message>(STEPD_HEARS_JOINS, std::move(handle), detail::pointer_to(id));
  }
  /// See above.
  template <class Message, class Member, class Function>
  MessageSaga& initiated_or_orchestrated_by(Member Message::*id, Function handle) {
    return hear<Message>(STEPD_HEARS_STARTS | STEPD_HEARS_JOINS, std::move(handle),
                         detail::pointer_to(id));
  }
  /// Goes to every instance whose state, as last saved, has the same in `same` as the message in
  /// `value`, however they are named: `observes<Bounced>(&Bounced::email, &Order::email, …)`.
  template <class Message, class Member, class Function>
  MessageSaga& observes(Member Message::*value, Member State::*same, Function handle) {
    return hear<Message>(STEPD_HEARS_JOINS, std::move(handle), detail::pointer_to(value),
                         detail::pointer_to(same));
  }
  /// A message that begins an instance begins another one where one has ended.
  MessageSaga& restarts() {
    source_->restarts = true;
    return *this;
  }

  /// What is done when a time-out that a call has set comes.
  template <class Function>
  MessageSaga& on_timeout(std::string_view name, Function handle) {
    constexpr bool fits = std::is_invocable_v<const Function&, SagaCall<State>&>;
    static_assert(fits,
                  "stepd: on_timeout takes a function of stepd::SagaCall<State>& that changes "
                  "nothing of its own");
    if constexpr (fits) {
      source_->timeouts.emplace(name);
      add("timeout:" + std::string(name),
          [handle = std::move(handle)](SagaCall<State>& saga, const detail::ToldLetter&) {
            detail::output_or_throw([&] { return handle(saga); });
          });
    }
    return *this;
  }
  /// What is done when a message that the instance has published, or one with its correlation id,
  /// is given up by whoever was to handle it.
  template <class Message, class Function>
  MessageSaga& faults(Function handle) {
    constexpr bool fits =
        std::is_invocable_v<const Function&, SagaCall<State>&, const Fault<Message>&>;
    static_assert(fits,
                  "stepd: faults takes a function of stepd::SagaCall<State>& and const "
                  "stepd::Fault<Message>& that changes nothing of its own");
    if constexpr (detail::is_message<Message>() && fits) {
      const std::string type = "fault:" + std::string(detail::message_type<Message>);
      record_->heard.push_back({type, {}, STEPD_HEARS_JOINS | STEPD_HEARS_ONLY_THERE});
      add(type, [handle = std::move(handle)](SagaCall<State>& saga, const auto& letter) {
        detail::output_or_throw(
            [&] { return handle(saga, detail::read_letter(letter, detail::fault_in<Message>)); });
      });
    }
    return *this;
  }

  /// Raised when the state changes its meaning. Instances recorded with a version from
  /// `accepts_from` on are taken over; the others go on with the build that they began with.
  MessageSaga& version(std::uint32_t version, std::uint32_t accepts_from) {
    step_.version(version, accepts_from);
    return *this;
  }
  /// A name for people, in lists.
  MessageSaga& title(std::string_view text) {
    step_.title(text);
    return *this;
  }
  /// What it does, in a sentence or more.
  MessageSaga& description(std::string_view text) {
    step_.description(text);
    return *this;
  }
  /// How often a message is tried before it is given up, and when.
  MessageSaga& retry(const RetryPolicy& policy) {
    step_.retry(policy);
    return *this;
  }
  /// Of one call. Afterwards it is asked to stop.
  MessageSaga& call_timeout(std::chrono::milliseconds span) {
    step_.timeout(span);
    return *this;
  }

 private:
  template <class Message, class Function>
  MessageSaga& hear(std::uint32_t flags, Function handle, const std::string& named_by = {},
                    const std::string& observed_in = {}) {
    constexpr bool fits = std::is_invocable_v<const Function&, SagaCall<State>&, const Message&>;
    static_assert(fits,
                  "stepd: what a message saga does about a message is a function of "
                  "stepd::SagaCall<State>& and const Message& that changes nothing of its own");
    if constexpr (detail::is_message<Message>() && fits) {
      const std::string type(detail::message_type<Message>);
      auto schema = detail::schema_text<Message>({}, {}, detail::SchemaOf::message);
      record_->heard.push_back({type, std::move(schema), flags, named_by, observed_in});
      add(type, [handle = std::move(handle)](SagaCall<State>& saga, const auto& letter) {
        detail::output_or_throw(
            [&] { return handle(saga, detail::read_letter(letter, detail::message_in<Message>)); });
      });
    }
    return *this;
  }

  void add(const std::string& letter, typename detail::SagaSource<State>::Response response) {
    if (source_->responses.emplace(letter, std::move(response)).second) return;
    throw std::logic_error("the saga " + source_->type + " says twice what it does about " +
                           letter +
                           "; where a message may come first or later, say it once, with "
                           "initiated_or_orchestrated_by");
  }

  detail::StepRecord* record_;
  detail::SagaSource<State>* source_;
  StepDefinition<false> step_;
};

}  // namespace stepd
