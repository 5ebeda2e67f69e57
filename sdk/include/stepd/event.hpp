#pragma once

#include <boost/describe.hpp>
#include <chrono>
#include <cstdint>
#include <stepd/json_reader.hpp>
#include <stepd/json_text.hpp>
#include <stepd/json_writer.hpp>
#include <string>
#include <string_view>

namespace stepd {

/// An event that a wait was given. Every later call of the phase sees the same.
template <class T>
struct Event {
  std::string id;  // unique; a second event of the same id is none
  T data{};        // what the sender has said
  std::chrono::sys_time<std::chrono::milliseconds> at{};  // when it arrived
};

/// The key of some events, with the type of their data. Senders and receivers share it:
/// `inline constexpr stepd::EventKey<Tile> dirty{"dirty"};`.
template <class T>
class EventKey {
 public:
  using Data = T;  ///< This is the type of the events' data.

  /// `name` must outlive this object, as a string literal does.
  constexpr explicit EventKey(std::string_view name) : name_(name) {}

  /// Returns the key as a text.
  [[nodiscard]] constexpr std::string_view name() const { return name_; }
  /// Lets it stand in a list of keys: `flow.any_event({released, dirty})`.
  operator std::string() const {  // NOLINT(google-explicit-constructor)
    return std::string(name_);
  }
  /// Returns the data as JSON. Throws BadValue if JSON cannot hold it.
  [[nodiscard]] static boost::json::value json_of(const T& data) {
    return JsonText(detail::json_text_of(data)).value();
  }

 private:
  std::string_view name_;
};

namespace detail {

/// An event as the host tells of it.
struct ToldEvent {
  std::string id;
  std::int64_t at_unix_ms = 0;
  JsonText data;
};
BOOST_DESCRIBE_STRUCT(ToldEvent, (), (id, at_unix_ms, data))

template <class T>
[[nodiscard]] Event<T> event_in(std::string_view text) {
  const auto told = JsonReader(rules_of_own_record).from_text<ToldEvent>(text);
  Event<T> event{told.id, JsonReader(rules_of_earlier_output).from_text<T>(told.data.text())};
  event.at += std::chrono::milliseconds(told.at_unix_ms);
  return event;
}

}  // namespace detail
}  // namespace stepd
