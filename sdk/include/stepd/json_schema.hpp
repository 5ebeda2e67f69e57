#pragma once

#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <boost/json/value.hpp>
#include <boost/mp11/algorithm.hpp>
#include <cstdint>
#include <limits>
#include <stepd/defaults.hpp>
#include <stepd/described.hpp>
#include <stepd/duration_text.hpp>
#include <stepd/formats.hpp>
#include <stepd/json_text.hpp>
#include <stepd/json_view.hpp>
#include <stepd/json_writer.hpp>
#include <stepd/separate_compilation.hpp>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

namespace stepd::detail {

#ifdef STEPD_PLAIN_DURATIONS
constexpr const char* duration_format = "stepd-duration";
#else
/// This format also admits a sign, a fraction and nanoseconds.
constexpr const char* duration_format = "stepd-exact-duration";
#endif

/// Whose schema it is. A message may say more than its subscriber reads: others read it, too.
enum class SchemaOf { output, arguments, message };

/// Writes the JSON Schema (2020-12) of what JsonReader takes for a type with these defaults. A type
/// inside itself is written as `{}`, anything, the second time: the reader still checks it.
class JsonSchema {
 public:
  JsonSchema(const Defaults& defaults, const Formats& formats, SchemaOf what);
  ~JsonSchema();

  template <class T>
  [[nodiscard]] boost::json::object of() {
    if constexpr (Converted<T>) {
      return converted<T>();
    } else if constexpr (is_variant<T>) {
      return any_of(parts<T>());
    } else if constexpr (is_tuple<T>) {
      return of_length(std::tuple_size_v<T>, of_type("array", "prefixItems", parts<T>()));
    } else if constexpr (is_array<T>) {
      return of_length(std::tuple_size_v<T>, of<std::vector<typename T::value_type>>());
    } else if constexpr (std::is_same_v<T, std::monostate>) {
      return of_type("null");
    } else if constexpr (std::is_same_v<T, boost::json::value> || std::is_same_v<T, JsonText>) {
      return {};
    } else if constexpr (std::is_same_v<T, boost::json::object>) {
      return of_type("object");
    } else if constexpr (is_optional<T>) {
      using Value = typename T::value_type;
      if constexpr (Converted<Value> || is_variant<Value>) {
        return any_of(parts<boost::mp11::mp_list<Value, std::monostate>>());
      } else {
        return or_null(of<Value>());
      }
    } else if constexpr (std::is_same_v<T, bool>) {
      return of_type("boolean");
    } else if constexpr (WholeNumber<T>) {
      return whole_number<T>();
    } else if constexpr (std::is_floating_point_v<T>) {
      return of_type("number");
    } else if constexpr (std::is_same_v<T, std::string>) {
      return of_type("string");
    } else if constexpr (is_duration<T>) {
      return duration(duration_format);
    } else if constexpr (is_list<T> || is_set<T>) {
      auto schema = of_type("array", "items", of<typename T::value_type>());
      if constexpr (is_set<T>) schema["uniqueItems"] = true;
      return schema;
    } else if constexpr (is_map<T>) {
      return map<typename T::key_type>(of<typename T::mapped_type>());
    } else if constexpr (DescribedEnum<T>) {
      return enumeration<T>();
    } else {
      return structure<T>(Members<T>());
    }
  }

 private:
  template <class T>
  [[nodiscard]] boost::json::object converted() {
    if (!enter(&type_key<T>)) return {};
    return leave_converted(of<ConvertedTo<T>>(), json_schema<T>);
  }

  /// Lists the schemas of a variant's alternatives or a tuple's elements.
  template <class T>
  [[nodiscard]] boost::json::array parts() {
    using Parts = boost::mp11::mp_rename<T, boost::mp11::mp_list>;
    boost::json::array schemas;
    boost::mp11::mp_for_each<boost::mp11::mp_transform<std::type_identity, Parts>>(
        [&](auto part) { schemas.emplace_back(this->of<typename decltype(part)::type>()); });
    return schemas;
  }

  [[nodiscard]] static boost::json::object of_length(std::size_t length,
                                                     boost::json::object schema) {
    schema["minItems"] = length;
    schema["maxItems"] = length;
    return schema;
  }

  template <class Key>
  [[nodiscard]] static boost::json::object map(const boost::json::object& values) {
    auto schema = of_type("object", "additionalProperties", values);
    if constexpr (WholeNumber<Key>) {
      schema["description"] = "the keys are whole numbers";
    } else if constexpr (DescribedEnum<Key> && !Converted<Key>) {
      schema["additionalProperties"] = false;
      auto& properties = schema["properties"].emplace_object();
      boost::mp11::mp_for_each<boost::describe::describe_enumerators<Key>>(
          [&](auto enumerator) { properties[enumerator.name] = values; });
    }
    return schema;
  }

  template <class T>
  [[nodiscard]] static boost::json::object whole_number() {
    auto schema = of_type("integer");
    // The ends of 64 bits are left out: no JSON integer the host accepts is beyond them.
    if constexpr (sizeof(T) < sizeof(std::int64_t) || std::is_unsigned_v<T>) {
      schema["minimum"] = std::numeric_limits<T>::min();
    }
    if constexpr (sizeof(T) < sizeof(std::int64_t)) {
      schema["maximum"] = std::numeric_limits<T>::max();
    }
    return schema;
  }

  template <class T>
  [[nodiscard]] static boost::json::object enumeration() {
    boost::json::array names;
    boost::mp11::mp_for_each<boost::describe::describe_enumerators<T>>(
        [&](auto enumerator) { names.emplace_back(enumerator.name); });
    return of_type("string", "enum", std::move(names));
  }

  [[nodiscard]] static boost::json::object of_type(const char* type);
  [[nodiscard]] static boost::json::object of_type(const char* type, const char* keyword,
                                                   boost::json::value value);
  [[nodiscard]] static boost::json::object any_of(boost::json::array schemas);
  [[nodiscard]] static boost::json::object or_null(boost::json::object schema);
  [[nodiscard]] static boost::json::object duration(const char* format);

  struct Fields {
    boost::json::object properties;
    boost::json::array required;
  };

  template <class T, class... Member>
  [[nodiscard]] boost::json::object structure(boost::mp11::mp_list<Member...>) {
    if (!enter(&type_key<T>)) return {};
    Fields fields;
    (add_field(fields, &type_key<OwnerOf<Member>>, Member::name, is_optional<ValueOf<Member>>,
               of<ValueOf<Member>>()),
     ...);
    if constexpr (std::is_default_constructible_v<T>) {
      if (what_ != SchemaOf::output) {
        [[maybe_unused]] const T initial{};
        (note_initial_value(fields, Member::name, initial.*Member::pointer), ...);
      }
    }
    return leave_structure(fields);
  }

  void add_field(Fields& fields, const char* owner, const char* name, bool is_optional,
                 boost::json::object schema) const;

  /// Returns false if the schema of this type is already being written.
  [[nodiscard]] bool enter(const char* type);
  [[nodiscard]] boost::json::object leave_structure(Fields& fields);
  [[nodiscard]] boost::json::object leave_converted(boost::json::object schema,
                                                    std::string_view keywords);

  /// What the struct begins with is no default: `stepctl plugin validate` says so to whoever took
  /// it for one.
  template <class T>
  static void note_initial_value([[maybe_unused]] Fields& fields, [[maybe_unused]] const char* name,
                                 [[maybe_unused]] const T& value) {
    if constexpr (std::is_arithmetic_v<T> || std::is_same_v<T, std::string>) {
      using Written = std::conditional_t<std::is_floating_point_v<T>, double, const T&>;
      auto& schema = fields.properties[name].get_object();
      if (value == T{} || schema.contains("default")) return;
      schema["x-initial-value"] = static_cast<Written>(value);
    }
  }

  const Defaults* defaults_;
  const Formats* formats_;
  const SchemaOf what_;
  std::vector<const char*> inside_;
};

template <class T>
[[nodiscard]] std::string schema_text(const Defaults& defaults, const Formats& formats = {},
                                      SchemaOf what = SchemaOf::output) {
  return text_of_value(JsonSchema(defaults, formats, what).of<T>());
}

#if STEPD_DEFINITIONS

STEPD_INLINE JsonSchema::~JsonSchema() = default;

STEPD_INLINE JsonSchema::JsonSchema(const Defaults& defaults, const Formats& formats, SchemaOf what)
    : defaults_(&defaults), formats_(&formats), what_(what) {}

STEPD_INLINE bool JsonSchema::enter(const char* type) {
  if (std::find(inside_.begin(), inside_.end(), type) != inside_.end()) return false;
  inside_.push_back(type);
  return true;
}

STEPD_INLINE boost::json::object JsonSchema::of_type(const char* type) { return {{"type", type}}; }

STEPD_INLINE boost::json::object JsonSchema::of_type(const char* type, const char* keyword,
                                                     boost::json::value value) {
  auto schema = of_type(type);
  schema[keyword] = std::move(value);
  return schema;
}

STEPD_INLINE boost::json::object JsonSchema::any_of(boost::json::array schemas) {
  return {{"anyOf", std::move(schemas)}};
}

STEPD_INLINE boost::json::object JsonSchema::duration(const char* format) {
  return {{"type", "string"},
          {"format", format},
          {"description", "a duration such as 200ms, 30s, 5m or 2h, of at most 36525 days"}};
}

STEPD_INLINE void JsonSchema::add_field(Fields& fields, const char* owner, const char* name,
                                        bool is_optional, boost::json::object schema) const {
  if (const auto* declared = defaults_->find(owner, name)) {
    schema["default"] = value_of(JsonView(*declared), {});
  } else if (!is_optional) {
    fields.required.emplace_back(name);
  }
  const auto* format = formats_->find(owner, name);
  if (format && !format->empty()) schema["format"] = *format;
  fields.properties.emplace(name, std::move(schema));
}

STEPD_INLINE boost::json::object JsonSchema::leave_converted(boost::json::object schema,
                                                             std::string_view keywords) try {
  inside_.pop_back();
  const auto added = JsonReader(ReadRules{}).from_text<boost::json::object>(keywords);
  for (const auto& keyword : added) schema[keyword.key()] = keyword.value();
  return schema;
} catch (const BadValue& error) {
  throw std::invalid_argument("stepd::json_schema " + std::string(keywords) + " " +
                              error.problem());
}

STEPD_INLINE boost::json::object JsonSchema::leave_structure(Fields& fields) {
  inside_.pop_back();
  auto schema = of_type("object", "properties", std::move(fields.properties));
  schema["required"] = std::move(fields.required);
  if (what_ != SchemaOf::message) schema["additionalProperties"] = false;
  return schema;
}

STEPD_INLINE boost::json::object JsonSchema::or_null(boost::json::object schema) {
  if (auto* type = schema.if_contains("type"); type && type->is_string()) {
    *type = boost::json::array{*type, "null"};
  }
  if (auto* names = schema.if_contains("enum")) names->as_array().emplace_back(nullptr);
  return schema;
}

#endif

}  // namespace stepd::detail
