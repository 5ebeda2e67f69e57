#include "base/cel/functions.hpp"

#include <algorithm>
#include <array>
#include <cstring>
#include <utility>
#include <vector>

#include "base/cel/conversions.hpp"
#include "base/cel/insertion.hpp"
#include "base/cel/url.hpp"
#include "base/encoding/url.hpp"

namespace stepd::expression {
namespace {

template <Value (*Convert)(Evaluation&, const Value&)>
Value conversion(const Call& call) {
  return Convert(call.evaluation, call.first);
}

template <Value (*Apply)(const Call&)>
Value on_strings(const Call& call) {
  if (call.first.type == Type::string && call.second.type == Type::string) return Apply(call);
  return call.evaluation.fail("expected two strings, found {1} and {2}", call.first, call.second);
}

Value call_size(const Call& call) {
  const Value& value = call.first;
  if (value.is_collection()) return int_value(static_cast<std::int64_t>(value.collection->size()));
  if (value.type == Type::bytes) return int_value(std::ssize(value.string));
  if (value.type != Type::string) {
    return call.evaluation.fail("expected a string, list or map, found {1}", value);
  }
  call.evaluation.charge(value.string.size());
  return int_value(std::ranges::count_if(
      value.string, [](char byte) { return (static_cast<unsigned char>(byte) & 0xc0U) != 0x80U; }));
}

Value call_starts_with(const Call& call) {
  call.evaluation.charge(std::min(call.first.string.size(), call.second.string.size()));
  return bool_value(call.first.string.starts_with(call.second.string));
}

Value call_ends_with(const Call& call) {
  call.evaluation.charge(std::min(call.first.string.size(), call.second.string.size()));
  return bool_value(call.first.string.ends_with(call.second.string));
}

Value call_contains(const Call& call) {
  const std::string_view whole = call.first.string;
  const std::string_view part = call.second.string;
  if (part.empty() || part.size() > whole.size()) return bool_value(part.empty());
  call.evaluation.charge(whole.size());
  // memmem takes linear time; string_view::find can take quadratic time.
  return bool_value(memmem(whole.data(), whole.size(), part.data(), part.size()) != nullptr);
}

Value call_matches(const Call& call) {
  const Regex& regex =
      call.regex != nullptr ? *call.regex : call.evaluation.regex(call.second.string);
  if (!regex.is_valid()) {
    return call.evaluation.fail("{1} is not a valid RE2 regular expression, or is too large",
                                call.second);
  }
  call.evaluation.charge(regex.match_cost(call.first.string));
  return bool_value(regex.is_found_in(call.first.string));
}

Value call_url_encode(const Call& call) {
  const Value plain = as_string(call.evaluation, call.first);
  if (plain.failed()) return plain;
  return call.evaluation.built(text::percent_encoded(plain.string));
}

Value call_url_path(const Call& call) {
  const Value plain = as_string(call.evaluation, call.first);
  if (plain.failed()) return plain;
  Inserted path = url_path(plain.string);
  return path ? call.evaluation.built(*std::move(path)) : call.evaluation.fail(path.error(), plain);
}

Value call_html_escape(const Call& call) {
  const Value plain = as_string(call.evaluation, call.first);
  return plain.failed() ? plain : call.evaluation.built(html_escape(plain.string));
}

Value call_raw(const Call& call) { return as_string(call.evaluation, call.first); }

Value call_url_host(const Call& call) {
  call.evaluation.charge(call.first.string.size());
  std::optional<std::string> host = url_host(call.first.string);
  if (host && call.first.type == Type::string) return call.evaluation.built(std::move(*host));
  return call.evaluation.fail("expected a URL such as https://example.com/path, found {1}",
                              call.first);
}

Value call_join(const Call& call) {
  if (call.first.type != Type::list) {
    return call.evaluation.fail("expected a list, found {1}", call.first);
  }
  if (call.operands.size() == 2 && call.second.type != Type::string) {
    return call.evaluation.fail("expected a string as the separator, found {1}", call.second);
  }
  std::string joined;
  Collection& items = *call.first.collection;
  for (std::size_t position = 0; items.has_position(position); ++position) {
    const Value item = as_string(call.evaluation, items.at(position));
    if (item.failed()) return item;
    const std::string_view separator = position == 0 ? "" : call.second.string;
    call.evaluation.charge(operation_cost + separator.size() + item.string.size());
    joined.append(separator).append(item.string);
  }
  return call.evaluation.keep(std::move(joined));
}

/// Returns the format of the failure if the value is not of the type, and otherwise nothing.
std::string_view mismatch(char type, const Value& value) {
  const bool is_string = value.type == Type::string;
  if (type == 's' && !is_string) return "expected a string, found {1}";
  if (type == 'b' && !is_string && value.type != Type::bytes) {
    return "expected a string or bytes, found {1}; convert it with string() or to_json()";
  }
  if (type == 'i' && value.type != Type::int64) {
    return "expected an int, found {1}; convert it with int()";
  }
  if (type == 'd' && value.type != Type::real) {
    return "expected a double, found {1}; convert it with double()";
  }
  if (type == 'n' && !value.is_number()) return "expected a number, found {1}";
  if (type == 'l' && value.type != Type::list) return "expected a list, found {1}";
  return {};
}

constexpr auto function_table = std::to_array<Function>({
    {"size", Style::both, 1, 1, "size(value) or value.size()", call_size},
    {"int", Style::function, 1, 1, "int(value)", conversion<as_int>},
    {"uint", Style::function, 1, 1, "uint(value)", conversion<as_uint>},
    {"double", Style::function, 1, 1, "double(value)", conversion<as_double>},
    {"string", Style::function, 1, 1, "string(value)", conversion<as_string>},
    {"bool", Style::function, 1, 1, "bool(text)", conversion<as_bool>},
    {"bytes", Style::function, 1, 1, "bytes(text)", conversion<as_bytes>},
    {"dyn", Style::function, 1, 1, "dyn(value)", [](const Call& call) { return call.first; }},
    {"startsWith", Style::method, 2, 2, "text.startsWith(prefix)", on_strings<call_starts_with>},
    {"endsWith", Style::method, 2, 2, "text.endsWith(suffix)", on_strings<call_ends_with>},
    {"contains", Style::method, 2, 2, "text.contains(part)", on_strings<call_contains>},
    {"matches", Style::both, 2, 2, "text.matches(pattern)", on_strings<call_matches>},
    {"url_encode", Style::function, 1, 1, "url_encode(value)", call_url_encode},
    {"url_path", Style::function, 1, 1, "url_path(path)", call_url_path},
    {"html_escape", Style::function, 1, 1, "html_escape(value)", call_html_escape},
    {"raw", Style::function, 1, 1, "raw(value)", call_raw},
    {"url_host", Style::function, 1, 1, "url_host(url)", call_url_host},
    {"join", Style::both, 1, 2, "join(list, separator) or list.join(separator)", call_join},
});

}  // namespace

std::span<const Function> functions() {
  static const std::vector<Function> all = [] {
    std::vector<Function> joined(function_table.begin(), function_table.end());
    for (const auto table : {time_functions(), string_functions(), list_functions(),
                             math_functions(), encoding_functions()}) {
      joined.insert(joined.end(), table.begin(), table.end());
    }
    return joined;
  }();
  return all;
}

Value call_function(const Node& node, std::span<const Value> operands, Evaluation& evaluation) {
  const Function& function = *node.function;
  for (std::size_t place = 0; place < std::min(operands.size(), function.types.size()); ++place) {
    const std::string_view format = mismatch(function.types[place], operands[place]);
    if (!format.empty()) return evaluation.fail(format, operands[place]);
  }
  const Value second = operands.size() > 1 ? operands[1] : Value{};
  return function.apply({evaluation, operands, operands.front(), second, node.regex.get()});
}

}  // namespace stepd::expression
