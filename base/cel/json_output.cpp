#include "base/cel/json_output.hpp"

#include <cmath>
#include <utility>

#include "base/cel/conversions.hpp"
#include "base/cel/time_value.hpp"
#include "base/cel/tree.hpp"
#include "base/json/json_cursor.hpp"

namespace stepd::expression {
namespace {

class JsonWriter {
 public:
  explicit JsonWriter(Evaluation& evaluation) : evaluation_(evaluation) {}

  /// Returns nullptr on success.
  const Failure* write(const Value& value, std::size_t depth) {
    if (value.failed()) return value.failure;
    if (value.is_collection()) return write_collection(value, depth);
    if (!value.json.empty()) {
      append(value.json);
    } else if (value.type == Type::string) {
      append(text::in_quotes(value.string));
    } else if (value.is_time()) {
      append(text::in_quotes(value.type == Type::duration ? span_text(value) : time_text(value)));
    } else if (value.type == Type::bytes) {
      return evaluation_
          .fail("the result has {1}, which JSON cannot hold; use string() or base64.encode()",
                value)
          .failure;
    } else if (value.type == Type::real) {
      return write_double(value);
    } else {
      append(value.type == Type::null ? "null" : scalar_text(value));
    }
    return nullptr;
  }

  std::string take() { return std::move(json_); }

 private:
  void append(std::string_view part) {
    evaluation_.charge(part.size());
    json_ += part;
  }

  const Failure* write_double(const Value& value) {
    if (!std::isfinite(value.real)) {
      return evaluation_
          .fail("the result has {1}, which JSON cannot hold; check for a division by zero", value)
          .failure;
    }
    const std::string digits = scalar_text(value);
    append(digits);
    // With a fraction it is a double again when another expression reads it.
    if (digits.find_first_of(".e") == std::string::npos) append(".0");
    return nullptr;
  }

  const Failure* write_collection(const Value& value, std::size_t depth) {
    Collection& entries = *value.collection;
    if (const std::string_view original = entries.json(); !original.empty()) {
      evaluation_.charge(original.size());
      json_ += text::without_blanks(original);
      return nullptr;
    }
    if (depth == nesting_max) {
      return evaluation_
          .fail("the result nests more than [1] lists or maps; flatten it", uint_value(nesting_max))
          .failure;
    }
    const bool is_map = value.type == Type::map;
    append(is_map ? "{" : "[");
    for (std::size_t position = 0; entries.has_position(position); ++position) {
      if (position != 0) append(",");
      if (is_map) {
        const Value key = entries.key_at(position);
        if (key.type != Type::string) {
          return evaluation_
              .fail("the result has {1} as a key, which JSON cannot hold; use string()", key)
              .failure;
        }
        append(text::in_quotes(key.string));
        append(":");
      }
      if (const Failure* failure = write(entries.at(position), depth + 1)) return failure;
    }
    append(is_map ? "}" : "]");
    return nullptr;
  }

  Evaluation& evaluation_;
  std::string json_;
};

}  // namespace

std::variant<std::string, const Failure*> json_of(Evaluation& evaluation, const Value& value) {
  JsonWriter writer(evaluation);
  if (const Failure* failure = writer.write(value, 0)) return failure;
  return writer.take();
}

}  // namespace stepd::expression
