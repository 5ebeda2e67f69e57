#pragma once

#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <limits>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>

namespace stepd::workers {

/// Says what is wrong with a worker's message.
struct BadMessage : std::runtime_error {
  using std::runtime_error::runtime_error;
};

/// Ends a connection with the message `error`.
struct Refusal : std::runtime_error {
  Refusal(std::string_view literal, const std::string& message)
      : std::runtime_error(message), code(literal) {}
  std::string_view code;
};

/// The fields of one JSON object, as views of its text. A value is checked only when it is read, so
/// a bad output harms only its own call (U8). All functions but `json` treat null as absent, and
/// throw BadMessage for a value of another type.
class Message {
 public:
  static constexpr std::int64_t integer_max = std::numeric_limits<std::int64_t>::max();

  /// Throws BadMessage unless the text has the outline of an object.
  explicit Message(std::string_view object);

  [[nodiscard]] std::string_view line() const { return line_; }
  /// Returns the unchecked text of the value, which is empty if there is none.
  [[nodiscard]] std::string_view json(std::string_view name) const;
  [[nodiscard]] std::string_view json_unless_null(std::string_view name) const;
  /// An escaped half of a surrogate pair makes the result invalid UTF-8.
  [[nodiscard]] std::string string(std::string_view name) const;
  [[nodiscard]] bool flag(std::string_view name) const;
  [[nodiscard]] std::optional<std::int64_t> integer(std::string_view name, std::int64_t min = 0,
                                                    std::int64_t max = integer_max) const;
  [[nodiscard]] std::uint64_t required(std::string_view name, std::int64_t min = 0,
                                       std::int64_t max = integer_max) const;
  /// Returns nothing for any value but a finite number.
  [[nodiscard]] std::optional<double> number(std::string_view name) const;

 private:
  std::string_view line_;
  boost::container::small_vector<std::pair<std::string_view, std::string_view>, 8> fields_;
};

/// Throws a BadMessage which says what the field must be.
[[noreturn]] void reject_field(std::string_view name, const std::string& expected);

[[nodiscard]] std::string json_list(std::span<const std::string> strings);

/// Writes one message, on one line.
class MessageWriter {
 public:
  explicit MessageWriter(std::string_view type, std::size_t capacity = 64);

  MessageWriter& string(std::string_view name, std::string_view value);
  /// Omits the field if the text is empty.
  MessageWriter& json(std::string_view name, std::string_view value);
  MessageWriter& flag(std::string_view name, bool value) {
    return json(name, value ? "true" : "false");
  }
  template <class Integer>
  MessageWriter& integer(std::string_view name, Integer value) {
    return json(name, std::to_string(value));
  }
  [[nodiscard]] std::string take() { return std::move(text_ += '}'); }

 private:
  std::string text_;
};

}  // namespace stepd::workers
