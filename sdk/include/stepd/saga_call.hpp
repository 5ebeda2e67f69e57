#pragma once

#include <stepd/plugin.h>

#include <algorithm>
#include <boost/json/object.hpp>
#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <stepd/bad_value.hpp>
#include <stepd/call_facts.hpp>
#include <stepd/context.hpp>
#include <stepd/host_table.hpp>
#include <stepd/message.hpp>
#include <stepd/outcome.hpp>
#include <stepd/text.hpp>
#include <string>
#include <string_view>
#include <utility>

namespace stepd {

namespace detail {

/// The names of the time-outs that a saga does something about.
using TimeoutNames = std::set<std::string, std::less<>>;

}  // namespace detail

/// One call of a message saga, which handles one message or time-out. All it wants is recorded
/// together when its function returns, or, when that throws, not at all. It cannot wait or work for
/// long: it publishes a message, and whoever does the work answers with another.
template <class State>
class SagaCall {
 public:
  /// Made by the saga; its functions are handed one.
  SagaCall(Context& context, Letter letter, const detail::TimeoutNames& timeouts)
      : state(saved_state(context)),
        context_(context),
        letter_(std::move(letter)),
        timeouts_(timeouts) {}
  SagaCall(const SagaCall&) = delete;
  SagaCall& operator=(const SagaCall&) = delete;

  /// What the instance knows: as the message before this one left it, and kept for the next one.
  State state;

  /// Publishes a message, for this instance's correlation id unless `how` says otherwise.
  template <class Message>
  void publish(const Message& message, const PublishOptions& how = {}) {
    context_.publish(message, how);
  }

  /// Unless the instance ends or cancels it before, what on_timeout says of the name is done when
  /// the time is up, a second at the earliest. Setting a name again replaces what was set before.
  template <class Number, class Period>
  void timeout(std::string_view name, std::chrono::duration<Number, Period> span) {
    if (timeouts_.find(name) == timeouts_.end()) {
      const std::string text(name);
      throw Failed{"unknown_timeout", "the time-out " + text +
                                          " is set, and nothing would be done when it comes: give "
                                          "the saga an .on_timeout(\"" +
                                          text + "\", ...)"};
    }
    const auto whole = std::chrono::ceil<std::chrono::milliseconds>(span).count();
    set_timeout(name, std::max<std::int64_t>(whole, 0));
  }
  /// It does not come any more, also if it was due meanwhile.
  void cancel_timeout(std::string_view name) { set_timeout(name, -1); }

  /// The instance ends with this call.
  void complete() noexcept { is_complete_ = true; }
  /// Whether complete() was called.
  [[nodiscard]] bool is_complete() const noexcept { return is_complete_; }

  /// What is known of the message or time-out in hand.
  [[nodiscard]] const Letter& letter() const noexcept { return letter_; }
  /// Who is calling: the instance's job, the attempt, the idempotency key of this letter.
  [[nodiscard]] CallFacts facts() const noexcept { return context_.facts(); }
  /// The host's clock.
  [[nodiscard]] std::chrono::sys_time<std::chrono::milliseconds> now() const {
    return context_.now();
  }
  /// A value of the plugin's configuration.
  template <class T>
  [[nodiscard]] std::optional<T> configuration(std::string_view key) const {
    return context_.template configuration<T>(key);
  }

  /// The event first, then fields: `saga.info("user registered", {{"name", "Ada"}})`.
  void debug(std::string_view message, const boost::json::object& fields = {}) {
    context_.debug(message, fields);
  }
  /// As debug, for what an operator may want to know.
  void info(std::string_view message, const boost::json::object& fields = {}) {
    context_.info(message, fields);
  }
  /// As debug, for what an operator may have to act on.
  void warning(std::string_view message, const boost::json::object& fields = {}) {
    context_.warning(message, fields);
  }
  /// As debug, for what an operator must act on.
  void error(std::string_view message, const boost::json::object& fields = {}) {
    context_.error(message, fields);
  }

 private:
  /// The host parks the instance on this error code, so that no message is lost to it.
  [[nodiscard]] static State saved_state(const Context& context) {
    try {
      return context.checkpoint<State>().value_or(State{});
    } catch (const BadValue& error) {
      throw Failed{"state_unreadable", std::string("the saga cannot read its saved state: ") +
                                           error.what() +
                                           "; load a build that can, then retry the job"};
    }
  }

  void set_timeout(std::string_view name, std::int64_t milliseconds) {
    stepd_context& call = context_.abi();
    detail::granted(call.host->set_timeout(&call, borrowed(name), milliseconds), "a time-out");
  }

  Context& context_;
  Letter letter_;
  const detail::TimeoutNames& timeouts_;
  bool is_complete_ = false;
};

}  // namespace stepd
