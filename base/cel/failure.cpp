#include "base/cel/failure.hpp"

#include <algorithm>
#include <vector>

#include "base/cel/collection.hpp"
#include "base/cel/conversions.hpp"
#include "base/cel/tree.hpp"
#include "base/encoding/utf8.hpp"
#include "base/json/json_cursor.hpp"
#include "base/text/spelling.hpp"

namespace stepd::expression {
namespace {

std::string described(const Value& value) {
  switch (value.type) {
    case Type::boolean:
      return "the bool " + scalar_text(value);
    case Type::int64:
      return "the int " + excerpt(scalar_text(value));
    case Type::uint64:
      return "the uint " + excerpt(scalar_text(value));
    case Type::real:
      return "the double " + excerpt(scalar_text(value));
    case Type::oversized:
      return "the number " + excerpt(value.json) + " (beyond 64 bits)";
    case Type::string:
      return "the string " + text::in_quotes(excerpt(value.string));
    case Type::bytes:
      return "the bytes " + text::in_quotes(excerpt(value.string));
    case Type::timestamp:
      return "the timestamp " + scalar_text(value);
    case Type::duration:
      return "the duration " + scalar_text(value);
    case Type::list:
    case Type::map: {
      const std::string path = value.collection->path();
      const std::string noun = value.type == Type::list ? "list" : "map";
      return path.empty() ? "a " + noun : "the " + noun + " " + path;
    }
    default:
      return "null";
  }
}

std::string source_of(const Node& node, std::string_view source) {
  constexpr std::size_t bytes_max = 120;
  std::string shown = text::readable(source.substr(node.begin, node.end - node.begin), bytes_max);
  std::ranges::replace(shown, '\n', ' ');
  return shown;
}

std::string missing_key(const Failure& failure, std::string_view source) {
  const Collection& map = *failure.first.collection;
  std::string message = map.path();
  if (message.empty()) message = source_of(failure.node->operands.front(), source);
  if (failure.second.type != Type::string) {
    return message + " has no key equal to " + described(failure.second);
  }
  message += " has no field " + text::in_quotes(excerpt(failure.second.string));

  constexpr std::size_t candidates_max = 1000;
  constexpr std::size_t name_bytes_max = 64;
  std::vector<std::string_view> names;
  for (const Value& key : map.known_keys()) {
    if (key.type == Type::string && key.string.size() <= name_bytes_max) {
      names.push_back(key.string);
    }
    if (names.size() == candidates_max) break;
  }
  if (const auto meant = text::nearest(failure.second.string, names)) {
    return message + "; did you mean " + text::in_quotes(*meant) + "?";
  }
  if (!names.empty()) message += " (it has " + text::listed(names) + ")";
  return message + "; test an optional field with has()";
}

}  // namespace

std::string excerpt(std::string_view text) {
  constexpr std::size_t bytes_max = 60;
  return text::readable(text, bytes_max);
}

std::string message_of(const Failure& failure, std::string_view source) {
  if (failure.format.empty()) return missing_key(failure, source);
  std::string message;
  if (failure.node != nullptr) message = source_of(*failure.node, source) + ": ";
  for (std::string_view rest = failure.format; !rest.empty();) {
    if (rest.starts_with("{1}") || rest.starts_with("{2}")) {
      message += described(rest[1] == '1' ? failure.first : failure.second);
      rest.remove_prefix(3);
    } else if (rest.starts_with("[1]") || rest.starts_with("[2]")) {
      const Value& value = rest[1] == '1' ? failure.first : failure.second;
      constexpr std::size_t words_max = 200;
      message += value.type == Type::string ? text::readable(value.string, words_max)
                                            : excerpt(scalar_text(value));
      rest.remove_prefix(3);
    } else {
      message += rest.front();
      rest.remove_prefix(1);
    }
  }
  return message;
}

}  // namespace stepd::expression
