#include <array>
#include <boost/json/value.hpp>

#include "base/json/json_pointer.hpp"
#include "base/schema/schema.hpp"
#include "base/schema/schema_keywords.hpp"

namespace stepd::text {
namespace {

namespace json = boost::json;

using Path = std::span<const std::string>;

/// Parts looked at: a schema may refer to itself without end, and in several ways at once.
constexpr int looks_max = 1000;

/// The names of the types, by their bits. A whole number is a number, too.
constexpr std::array<std::string_view, 7> names{"null",   "boolean", "integer", "number",
                                                "string", "array",   "object"};
constexpr std::size_t whole = 2;
constexpr std::size_t fraction = 3;

JsonTypes all_types() { return JsonTypes{}.set(); }

JsonTypes named(const json::value& name) {
  JsonTypes types;
  for (std::size_t type = 0; type < names.size(); ++type) {
    if (name.is_string() && name.get_string() == names[type]) types.set(type);
  }
  if (types.test(fraction)) types.set(whole);
  return types;
}

/// What fits the schema can have at a place. In doubt it can have anything there.
class Reach {
 public:
  explicit Reach(const json::value& root) : root_(root) {}

  [[nodiscard]] JsonTypes at(const json::value& schema, Path path) {
    if (schema.is_bool()) return schema.get_bool() ? all_types() : JsonTypes{};
    const json::object* keywords = schema.if_object();
    if (!keywords || looks_ == looks_max) return all_types();
    ++looks_;
    JsonTypes types = own_types(*keywords);
    if (!path.empty()) types = below(*keywords, types, path);
    if (const json::value* target = referred(*keywords)) types &= at(*target, path);
    for (const json::value& each : list_at(*keywords, "allOf")) types &= at(each, path);
    for (const char* choices : {"anyOf", "oneOf"}) {
      const json::array& list = list_at(*keywords, choices);
      if (list.empty()) continue;
      JsonTypes any;
      for (const json::value& each : list) any |= at(each, path);
      types &= any;
    }
    return types;
  }

 private:
  [[nodiscard]] static const json::array& list_at(const json::object& keywords,
                                                  std::string_view name) {
    static const json::array none;
    const json::value* found = keywords.if_contains(name);
    return found && found->is_array() ? found->get_array() : none;
  }

  [[nodiscard]] const json::value* referred(const json::object& keywords) const {
    const json::value* reference = keywords.if_contains("$ref");
    if (!reference || !reference->is_string()) return nullptr;
    return schema_at(root_, reference->get_string());
  }

  [[nodiscard]] static JsonTypes own_types(const json::object& keywords) {
    JsonTypes types = all_types();
    if (const json::value* one = keywords.if_contains("type")) {
      types = named(*one);
      for (const json::value& name : list_at(keywords, "type")) types |= named(name);
    }
    if (const json::value* only = keywords.if_contains("const")) types &= types_of(*only);
    const json::array& allowed = list_at(keywords, "enum");
    JsonTypes any;
    for (const json::value& value : allowed) any |= types_of(value);
    return allowed.empty() ? types : types & any;
  }

  /// Behind the first step of the path, as a member or as an element.
  [[nodiscard]] JsonTypes below(const json::object& keywords, const JsonTypes& own, Path path) {
    JsonTypes types;
    if ((own & named("object")).any()) {
      const json::value* known = keywords.if_contains("properties");
      const json::object* properties = known ? known->if_object() : nullptr;
      const json::value* member = properties ? properties->if_contains(path.front()) : nullptr;
      if (!member && !keywords.contains("patternProperties")) {
        member = keywords.if_contains("additionalProperties");
      }
      types |= member ? at(*member, path.subspan(1)) : all_types();
    }
    const auto index = array_index(path.front());
    if (index && (own & named("array")).any()) {
      const json::array& first = list_at(keywords, "prefixItems");
      const json::value* element =
          *index < first.size() ? &first[*index] : keywords.if_contains("items");
      types |= element ? at(*element, path.subspan(1)) : all_types();
    }
    return types;
  }

  const json::value& root_;
  int looks_ = 0;
};

}  // namespace

JsonTypes types_at(const json::value& schema, std::span<const std::string> path) {
  return Reach(schema).at(schema, path);
}

JsonTypes types_of(const json::value& value) {
  JsonTypes types;
  for (std::size_t type = 0; type < names.size(); ++type)
    types[type] = is_of_type(value, names[type]);
  if (types.test(whole)) types.reset(fraction);
  return types;
}

std::string in_words(const JsonTypes& types) {
  std::string text;
  for (std::size_t type = 0; type < names.size(); ++type) {
    const bool is_said = type == whole && types.test(fraction);
    if (!types.test(type) || is_said) continue;
    text += (text.empty() ? "" : " or ") + std::string(in_words(names[type]));
  }
  return text;
}

}  // namespace stepd::text
