#pragma once

#include <boost/json/value.hpp>
#include <boost/json/value_from.hpp>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <vector>

#include "base/time/span.hpp"
#include "host/config/toml_reader.hpp"
#include "model/time.hpp"

namespace stepd::daemon {

/// Returns the value as a file states it. An empty string or path is not stated, and gives null.
template <typename Value>
[[nodiscard]] boost::json::value as_stated(const Value& value) {
  if constexpr (std::is_same_v<Value, engine::Duration>) {
    return boost::json::value(text::to_text(value));
  } else if constexpr (std::is_convertible_v<Value, std::string>) {
    return value.empty() ? boost::json::value() : boost::json::value(std::string(value));
  } else {
    return boost::json::value_from(value);
  }
}

/// The values that a key takes. `read` notes what is wrong with one, and `show` is its inverse.
template <typename Value>
struct Form {
  std::function<std::optional<Value>(TomlReader& at, std::string_view key)> read;
  std::function<boost::json::value(const Value& value)> show = as_stated<Value>;
};

/// `member` may be of another numeric type than the form's, or optional.
template <typename Value, typename Member>
[[nodiscard]] boost::json::value shown_in(const Form<Value>& form, const Member& member) {
  if constexpr (std::is_same_v<Member, Value>) {
    return form.show(member);
  } else if constexpr (requires { member.has_value(); }) {
    return member ? shown_in(form, *member) : boost::json::value();
  } else {
    return form.show(static_cast<Value>(member));
  }
}

[[nodiscard]] Form<bool> true_or_false();
[[nodiscard]] Form<std::int64_t> between(std::int64_t least, std::int64_t most);
/// The word "unlimited" stands for 0.
[[nodiscard]] Form<std::uint32_t> count_or_unlimited();
[[nodiscard]] Form<double> fraction(double least, double most);
[[nodiscard]] Form<engine::Duration> at_least(engine::Duration least);
/// A relative path is relative to the file. It is normalized.
[[nodiscard]] Form<std::filesystem::path> file_path();
/// This one keeps "..", which may follow a symbolic link.
[[nodiscard]] Form<std::filesystem::path> literal_path();

/// Returns what is wrong with a text and the remedy, or an empty string.
using TextFault = std::function<std::string(const std::string& text)>;
/// A non-empty string.
[[nodiscard]] Form<std::string> a_text(const TextFault& fault = {});
[[nodiscard]] Form<std::string> one_of(const std::vector<std::string>& words);
/// A list of non-empty strings.
[[nodiscard]] Form<std::vector<std::string>> list_of_texts(const TextFault& fault_of_each = {});

/// The key is not printed while it is false, zero or an empty list.
template <typename Value>
[[nodiscard]] Form<Value> if_set(Form<Value> form) {
  form.show = [show = form.show](const Value& value) {
    return value == Value{} ? boost::json::value() : show(value);
  };
  return form;
}

}  // namespace stepd::daemon
