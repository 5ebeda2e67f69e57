#pragma once

#include <stepd/plugin.h>

#include <algorithm>
#include <boost/json/object.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <stepd/bad_value.hpp>
#include <stepd/json_text.hpp>
#include <stepd/json_view.hpp>
#include <stepd/message.hpp>
#include <stepd/testing/record.hpp>
#include <stepd/testing/rehearsed_message.hpp>
#include <stepd/text.hpp>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace stepd::testing {

/// The message of one rehearsed call, and what the call wants published and woken for. Nothing of
/// that counts before its answer does.
class RehearsedMail {
 public:
  /// `given` may be nothing: then a consumer's arguments are the body of its message.
  RehearsedMail(const stepd_step& step, const RehearsedMessage* given, std::string_view arguments)
      : is_saga_(STEPD_HAS(&step, is_message_saga) && step.is_message_saga != 0) {
    if (given != nullptr) letter_ = *given;
    const bool consumes = !is_saga_ && STEPD_HAS(&step, hears) && step.hears_count != 0;
    if (given == nullptr && consumes) {
      letter_ = RehearsedMessage{.type = std::string(text_of(step.hears[0]->type)),
                                 .body = std::string(arguments)};
    }
    if (!letter_) return;
    if (letter_->id.empty()) letter_->id = "message-1";
    if (letter_->correlation.empty()) letter_->correlation = "rehearsal";
  }

  /// The call is one of a message saga, which handles its letter and does nothing else.
  [[nodiscard]] bool is_saga() const noexcept { return is_saga_; }
  /// What the call is about; nothing: no message.
  [[nodiscard]] const std::optional<RehearsedMessage>& letter() const noexcept { return letter_; }

  /// As the host tells of it.
  [[nodiscard]] std::optional<std::string> told(Time now) const {
    if (!letter_) return std::nullopt;
    return detail::text_of_value(boost::json::object{{"id", letter_->id},
                                                     {"type", letter_->type},
                                                     {"correlation", letter_->correlation},
                                                     {"at_unix_ms", now.time_since_epoch().count()},
                                                     {"body", JsonText(letter_->body).value()},
                                                     {"headers", letter_->headers}});
  }

  /// Empty: it is taken, unless the status says otherwise.
  [[nodiscard]] std::string publish(const stepd_message& message) {
    RehearsedMessage wish{.type = std::string(text_of(message.type)),
                          .body = std::string(text_of(message.body_json)),
                          .id = std::string(text_of(message.id)),
                          .correlation = std::string(text_of(message.correlation)),
                          .to = std::string(text_of(message.to)),
                          .name = std::string(text_of(message.name))};
    if (auto fault = fault_of_wish(wish); !fault.empty()) return fault;
    if (STEPD_HAS(&message, headers_json) && message.headers_json.len != 0) {
      try {
        wish.headers = detail::JsonReader(detail::rules_of_own_record)
                           .from_text<boost::json::object>(text_of(message.headers_json));
      } catch (const BadValue&) {
        return "its headers must be a JSON object";
      }
    }
    const auto is_same = [&wish](const RehearsedMessage& other) { return other.name == wish.name; };
    const bool is_known =
        !wish.name.empty() && std::any_of(wishes_.begin(), wishes_.end(), is_same);
    if (!is_known) wishes_.push_back(std::move(wish));
    return {};
  }
  /// Below zero: it is cancelled.
  [[nodiscard]] stepd_status set_timeout(std::string_view name, std::int64_t span_ms,
                                         const Record& record) {
    if (!is_saga_ || name.empty() || span_ms < -1) return STEPD_INVALID;
    const auto before = timeouts_;
    timeouts_[std::string(name)] = std::chrono::milliseconds(span_ms);
    if (span_ms < 0 || timeouts_after(record).size() <= timeouts_max) return STEPD_OK;
    timeouts_ = before;
    return STEPD_TOO_BIG;
  }

  /// The call has succeeded, or suspends; `key` is its idempotency key.
  void keep(bool suspends, std::string_view key, Record& record, Observed& observed) {
    std::size_t unnamed = 0;
    for (RehearsedMessage& wish : wishes_) {
      const bool has_name = !wish.name.empty();
      const std::string end = has_name ? "/" + wish.name : "#" + std::to_string(unnamed++);
      // A step that suspends is called again from its beginning, and would publish it again.
      if (!has_name && suspends && !is_saga_) continue;
      if (wish.id.empty()) wish.id = std::string(key) + end;
      if (wish.correlation.empty()) wish.correlation = letter_ ? letter_->correlation : wish.id;
      const auto is_same = [&wish](const RehearsedMessage& other) { return other.id == wish.id; };
      auto& published = observed.published;
      if (std::any_of(published.begin(), published.end(), is_same)) continue;
      published.push_back(std::move(wish));
    }
    if (is_saga_) record.timeouts = suspends ? timeouts_after(record) : Timeouts{};
  }

  /// Publishes the messages. Those without a name get what `name` makes of position and content.
  template <class Name>
  void keep_named(const Name& name, std::string_view key, Record& record, Observed& observed) {
    std::size_t position = 0;
    for (RehearsedMessage& wish : wishes_) {
      if (wish.name.empty()) wish.name = name(++position, wish.type + wish.body);
    }
    keep(false, key, record, observed);
    wishes_.clear();
  }

  /// As many messages as a call may publish.
  static constexpr std::size_t published_max = 1000;
  /// Whether that many are reached.
  [[nodiscard]] bool is_full() const noexcept { return wishes_.size() >= published_max; }

 private:
  using Timeouts = std::map<std::string, Time, std::less<>>;
  static constexpr std::size_t timeouts_max = 100;

  [[nodiscard]] Timeouts timeouts_after(const Record& record) const {
    constexpr std::chrono::milliseconds span_min = std::chrono::seconds(1);
    Timeouts timeouts = record.timeouts;
    for (const auto& [name, span] : timeouts_) {
      timeouts.erase(name);
      if (span.count() >= 0) timeouts[name] = record.now + std::max(span, span_min);
    }
    return timeouts;
  }

  [[nodiscard]] static std::string fault_of_wish(const RehearsedMessage& wish) {
    constexpr std::string_view fault = "fault:";
    const std::string_view type = wish.type;
    const bool is_fault = type.substr(0, fault.size()) == fault;
    if (!detail::is_dotted_name(is_fault ? type.substr(fault.size()) : type)) {
      return "its type is \"" + wish.type +
             "\", and a message's type is lower case words with dots between them, such as "
             "shop.order_paid";
    }
    try {
      if (JsonText(wish.body).value().is_object()) return {};
      return "its body is no object";
    } catch (const BadValue& error) {
      return std::string("its body cannot be kept: ") + error.what();
    }
  }

  const bool is_saga_;
  std::optional<RehearsedMessage> letter_;
  std::vector<RehearsedMessage> wishes_;
  std::map<std::string, std::chrono::milliseconds, std::less<>> timeouts_;  // below zero: cancelled
};

}  // namespace stepd::testing
