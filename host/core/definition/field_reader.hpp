#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/json/json_cursor.hpp"
#include "base/json/json_place.hpp"
#include "base/json/json_text.hpp"
#include "base/json/problem.hpp"
#include "base/text/spelling.hpp"
#include "model/time.hpp"

namespace stepd::engine {

/// A value in the text that was sent.
struct Sent {
  std::string_view text;
  text::Place place;

  [[nodiscard]] text::JsonCursor::Kind kind() const { return text::JsonCursor(text).kind(); }
  /// Its text is empty if this object has no such member. It borrows this value's place.
  [[nodiscard]] Sent member(std::string_view name) const {
    return {text::child(text, name), place.at(name)};
  }
  explicit operator bool() const { return !text.empty(); }
};

/// Reads typed values from valid JSON and collects the problems. A value with a problem reads as
/// absent, empty or 1.
class FieldReader {
 public:
  using Kind = text::JsonCursor::Kind;

  /// Calls `take(name, value)` for each field of an object, and refuses those that it answers with
  /// false. `of` and `names` are for that message.
  template <class Take>
  void members(const Sent& sent, std::string_view of, std::span<const std::string_view> names,
               const Take& take);

  std::string text(const Sent& sent, std::string_view expected);
  std::optional<Duration> span(const Sent& sent);
  std::optional<double> number(const Sent& sent);
  std::uint32_t count(const Sent& sent, std::uint32_t most);
  bool truth(const Sent& sent);
  text::JsonText object(const Sent& sent, std::string_view expected);
  std::vector<std::string> error_codes(const Sent& sent);
  /// The source of a CEL expression, not parsed yet.
  std::string expression(const Sent& sent);

  bool expect(const Sent& sent, Kind kind, std::string_view expected);
  void refuse(const text::Place& place, std::string_view code, std::string message) {
    if (is_full()) return;
    problems_.push_back({std::string(code), place.pointer(), std::move(message)});
  }
  void refuse_present(const Sent& sent, std::span<const std::string_view> names,
                      std::string_view why);

  [[nodiscard]] std::size_t problem_count() const { return problems_.size(); }
  [[nodiscard]] bool is_full() const { return problems_.size() >= text::problems_max; }
  [[nodiscard]] std::vector<text::Problem> take_problems() { return std::move(problems_); }

 private:
  std::vector<text::Problem> problems_;
};

template <class Take>
void FieldReader::members(const Sent& sent, std::string_view of,
                          std::span<const std::string_view> names, const Take& take) {
  text::JsonCursor cursor(sent.text);
  cursor.open();
  while (cursor.more()) {
    const std::string_view literal = cursor.key();
    const bool plain = literal.find('\\') == std::string_view::npos;
    const std::string unescaped = plain ? std::string() : text::unquoted(literal);
    const std::string_view name = plain ? literal.substr(1, literal.size() - 2) : unescaped;
    const Sent member{cursor.take(), sent.place.at(name)};
    if (take(name, member) || is_full()) continue;
    // A step is also shown with its `type`.
    const bool is_shown_name = name == "type" && std::ranges::count(names, "step") > 0;
    const std::string near = text::suggestion(is_shown_name ? "step" : name, names);
    refuse(member.place, "unknown_member",
           "is not a field of " + std::string(of) +
               (near.empty() ? "; its fields are " + text::listed(names) : near));
  }
}

}  // namespace stepd::engine
