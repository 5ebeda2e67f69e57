#include "host/config/setting.hpp"

#include <array>
#include <boost/json/serialize.hpp>
#include <charconv>
#include <utility>

#include "base/json/json_cursor.hpp"

namespace stepd::daemon {
namespace {

/// The shortest text that reads back as the same number, and as a fraction.
std::string decimal(double value) {
  std::array<char, 32> text{};
  const auto end = std::to_chars(text.data(), text.data() + text.size(), value).ptr;
  const std::string_view digits(text.data(), static_cast<std::size_t>(end - text.data()));
  const bool whole = digits.find_first_not_of("-0123456789") == std::string_view::npos;
  return std::string(digits) + (whole ? ".0" : "");
}

/// TOML writes an inline table much as JSON writes an object, but for `=` and null. A quoted key
/// may hold several lines of a plugin's, so it has short escapes such as `\n`.
std::string inline_value(const boost::json::value& value, bool is_quoted) {
  if (value.is_double()) return decimal(value.get_double());
  if (value.is_string() && !is_quoted) return text::in_quotes(value.get_string());
  std::string inside;
  if (const auto* list = value.if_array()) {
    for (const auto& element : *list) {
      inside.append(inside.empty() ? "" : ", ").append(inline_value(element, is_quoted));
    }
    return "[" + inside + "]";
  }
  if (const auto* object = value.if_object()) {
    for (const auto& [key, element] : *object) {
      inside.append(inside.empty() ? "" : ", ").append(text::in_quotes(key));
      inside.append(" = ").append(inline_value(element, is_quoted));
    }
    return "{" + inside + "}";
  }
  return boost::json::serialize(value);
}

std::string printed_name(const Setting& setting) {
  return setting.is_quoted ? text::in_quotes(setting.name) : setting.name;
}

std::string lines_of_keys(const Settings& settings) {
  std::string lines;
  for (const Setting& key : settings) {
    if (key.is_table) continue;
    if (key.lines) {
      lines += *key.lines;
    } else if (!key.value.is_null()) {
      lines += printed_name(key) + " = " + inline_value(key.value, key.is_quoted) + "\n";
    }
  }
  return lines;
}

std::string lines_of_tables(const Settings& settings, const std::string& prefix) {
  std::string lines;
  for (const Setting& table : settings) {
    if (!table.is_table) continue;
    const std::string path = prefix + printed_name(table);
    if (const std::string keys = lines_of_keys(table.keys);
        !keys.empty() || !table.value.is_null()) {
      lines.append("\n").append(table.lines.value_or(""));
      lines.append("[").append(path).append("]\n").append(keys);
    }
    lines += lines_of_tables(table.keys, path + ".");
  }
  return lines;
}

}  // namespace

Setting named_table(const std::string& name, Settings keys) {
  return {.name = name,
          .value = boost::json::object(),
          .is_table = true,
          .keys = std::move(keys),
          .is_quoted = true};
}

Settings quoted_settings(const boost::json::object& fields) {
  Settings settings;
  for (const auto& [name, value] : fields) {
    settings.push_back({.name = std::string(name), .value = value, .is_quoted = true});
  }
  return settings;
}

std::string to_toml(const Settings& settings) {
  return lines_of_keys(settings) + lines_of_tables(settings, "");
}

boost::json::object to_json(const Settings& settings) {
  boost::json::object values;
  for (const Setting& setting : settings) {
    if (boost::json::object keys = to_json(setting.keys); !keys.empty()) {
      values[setting.name] = std::move(keys);
    } else if (!setting.value.is_null()) {
      values[setting.name] = setting.value;
    }
  }
  return values;
}

}  // namespace stepd::daemon
