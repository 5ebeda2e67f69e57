#pragma once

#include <algorithm>
#include <array>
#include <boost/json/object.hpp>
#include <boost/json/value.hpp>
#include <boost/mp11/algorithm.hpp>
#include <charconv>
#include <chrono>
#include <cmath>
#include <limits>
#include <optional>
#include <stepd/bad_value.hpp>
#include <stepd/defaults.hpp>
#include <stepd/described.hpp>
#include <stepd/exact_duration.hpp>
#include <stepd/json_number.hpp>
#include <stepd/json_text.hpp>
#include <stepd/json_view.hpp>
#include <stepd/nothing.hpp>
#include <stepd/separate_compilation.hpp>
#include <string>
#include <string_view>
#include <system_error>
#include <tuple>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

namespace stepd::detail {

/// How strictly a document is read.
struct ReadRules {
  const Defaults* defaults = nullptr;
  bool unknown_members_fit = false;
  bool absent_members_keep = false;  // the value the struct gives them
  bool negative_durations_fit = true;
};

/// Arguments come from a stranger, and a misspelt member must not be dropped silently.
[[nodiscard]] inline ReadRules rules_of_arguments(const Defaults& defaults) {
  return {&defaults, false, false};
}
/// A later build of another step may say more than is asked for.
inline constexpr ReadRules rules_of_earlier_output{nullptr, true, false};
/// An earlier or later build of this very step may have said less or more.
inline constexpr ReadRules rules_of_own_record{nullptr, true, true};
/// What is not configured stays as the struct says; what is misspelt is told.
inline constexpr ReadRules rules_of_configuration{nullptr, false, true, false};

class JsonReader {
 public:
  explicit JsonReader(const ReadRules& rules) : rules_(rules) {}

  /// Throws BadValue when the text is no JSON or does not fit.
  template <class T>
  [[nodiscard]] T from_text(std::string_view text) const {
    if constexpr (std::is_same_v<T, Nothing>) {
      if (text == "{}") return {};
    }
    if constexpr (has_json_form<T>()) {
      return make<T>(JsonView(text), ValuePath());
    }
    __builtin_unreachable();
  }

  template <class T>
  void read(const JsonView& from, T& to, const ValuePath& path) const {
    if constexpr (Converted<T> || is_variant<T> || is_tuple<T>) {
      to = make<T>(from, path);
    } else if constexpr (std::is_same_v<T, std::monostate>) {
      if (!from.is_null()) throw BadValue(path.pointer(), "must be null");
    } else if constexpr (std::is_same_v<T, JsonText>) {
      to = JsonText(from);
    } else if constexpr (std::is_same_v<T, boost::json::value>) {
      to = value_of(from, path);
    } else if constexpr (std::is_same_v<T, boost::json::object>) {
      require_object(from, path);
      to = value_of(from, path).get_object();
    } else if constexpr (is_optional<T>) {
      read_optional(from, to, path);
    } else if constexpr (std::is_same_v<T, bool>) {
      if (!from.is_bool()) throw BadValue(path.pointer(), "must be true or false");
      to = from.text() == "true";
    } else if constexpr (WholeNumber<T>) {
      to = whole_number<T>(from, path);
    } else if constexpr (std::is_floating_point_v<T>) {
      to = number<T>(from, path);
    } else if constexpr (std::is_same_v<T, std::string>) {
      to = text_in(from, path, "must be a string");
    } else if constexpr (is_duration<T>) {
      to = exact_duration_from<T>(text_in(from, path, no_duration), path);
      if (to < T{} && !rules_.negative_durations_fit) throw BadValue(path.pointer(), no_duration);
    } else if constexpr (is_list<T> || is_set<T>) {
      read_list(from, to, path);
    } else if constexpr (is_array<T>) {
      const auto given = elements(from, to.size(), path);
      for (std::size_t at = 0; at < given.size(); ++at)
        read(given[at], to[at], ValuePath(path, at));
    } else if constexpr (is_map<T>) {
      read_map(from, to, path);
    } else if constexpr (DescribedEnum<T>) {
      read_enum(from, to, path);
    } else {
      read_struct(from, to, path, Members<T>());
    }
  }

 private:
  using Given = std::optional<JsonView>;

  /// Reads a new value. A converted type needs no default constructor for this.
  template <class T>
  [[nodiscard]] T make(const JsonView& from, const ValuePath& path) const {
    if constexpr (Converted<T>) {
      return convert<T>(make<ConvertedTo<T>>(from, path), path);
    } else if constexpr (is_variant<T>) {
      return variant<T>(from, path);
    } else if constexpr (is_tuple<T>) {
      return tuple<T>(from, path, std::make_index_sequence<std::tuple_size_v<T>>());
    } else {
      constexpr bool can_be_empty = requires { T{}; };
      static_assert(can_be_empty,
                    "stepd: a struct is constructed before it is read; give an initialiser to "
                    "each member that has no default constructor");
      if constexpr (can_be_empty) {
        T value{};
        read(from, value, path);
        return value;
      }
      __builtin_unreachable();
    }
  }

  template <class T>
  [[nodiscard]] static T convert(ConvertedTo<T> json, const ValuePath& path) {
    return converted_at(path, [&]() -> T { return ConversionOf<T>::from_json(std::move(json)); });
  }

  [[nodiscard]] static std::vector<JsonView> elements(const JsonView& from, std::size_t size,
                                                      const ValuePath& path);

  template <class T, std::size_t... at>
  [[nodiscard]] T tuple(const JsonView& from, const ValuePath& path,
                        std::index_sequence<at...>) const {
    const auto given = elements(from, sizeof...(at), path);
    return T{make<std::tuple_element_t<at, T>>(given[at], ValuePath(path, at))...};
  }

  /// Takes the first alternative that fits exactly. Under lenient rules every struct fits every
  /// object, so the rules are relaxed in stages, and then only one alternative may fit.
  template <class T>
  [[nodiscard]] T variant(const JsonView& from, const ValuePath& path) const {
    auto exact = JsonReader({rules_.defaults}).alternatives<T>(from, path);
    if (!exact.fitting.empty()) return std::move(exact.fitting.front());
    const bool more = rules_.unknown_members_fit;
    const bool fewer = rules_.absent_members_keep;
    std::list<T> near;
    const auto relax = [&](const ReadRules& rules) {
      near.splice(near.end(), JsonReader(rules).alternatives<T>(from, path).fitting);
    };
    if (more) relax({rules_.defaults, true, false});
    if (fewer) relax({rules_.defaults, false, true});
    if (more && fewer && near.empty()) relax(rules_);
    if (near.size() == 1) return std::move(near.front());
    throw BadValue(path.pointer(), "fits no alternative of its variant (" + exact.problems + ")");
  }

  template <class T>
  [[nodiscard]] static bool has_member([[maybe_unused]] std::string_view name) {
    bool found = false;
    if constexpr (Converted<T>) {
      found = has_member<ConvertedTo<T>>(name);
    } else if constexpr (is_variant<T>) {
      boost::mp11::mp_for_each<boost::mp11::mp_iota_c<std::variant_size_v<T>>>([&](auto at) {
        found = found || has_member<std::variant_alternative_t<decltype(at)::value, T>>(name);
      });
    } else if constexpr (DescribedStruct<T>) {
      boost::mp11::mp_for_each<Members<T>>(
          [&](auto member) { found = found || name == member.name; });
    }
    return found;
  }

  /// A struct may ignore extra fields, but not all fields, nor one of another alternative.
  /// Otherwise a malformed `Card{number}` would be read as `Cash{}`.
  template <class T, class Variant>
  [[nodiscard]] static bool is_another_alternative([[maybe_unused]] const JsonView& from) {
    if constexpr (Converted<T>) {
      return is_another_alternative<ConvertedTo<T>, Variant>(from);
    } else if constexpr (DescribedStruct<T>) {
      if (!from.is_object()) return false;
      bool has_own = false;
      bool has_foreign = false;
      from.each_member([&](const std::string& name, const JsonView&) {
        const bool is_own = has_member<T>(name);
        has_own = has_own || is_own;
        has_foreign = has_foreign || (!is_own && has_member<Variant>(name));
      });
      return has_foreign || !has_own;
    } else {
      return false;
    }
  }

  template <class T>
  using IsWholeNumber = std::bool_constant<WholeNumber<T>>;

  template <class T>
  struct Alternatives {
    std::list<T> fitting;
    std::string problems;
  };

  /// The alternatives keep their order, except that 5 prefers an integer and 5.0 a double.
  template <class T>
  [[nodiscard]] Alternatives<T> alternatives(const JsonView& from, const ValuePath& path) const {
    const bool is_whole = from.is_number() && from.text().find_first_of(".eE") == std::string::npos;
    constexpr bool has_integer = boost::mp11::mp_any_of<T, IsWholeNumber>::value;
    constexpr bool has_double = boost::mp11::mp_any_of<T, std::is_floating_point>::value;
    Alternatives<T> found;
    std::list<T> last;
    boost::mp11::mp_for_each<boost::mp11::mp_iota_c<std::variant_size_v<T>>>([&](auto position) {
      constexpr std::size_t index = decltype(position)::value;
      using Alternative = std::variant_alternative_t<index, T>;
      if (rules_.unknown_members_fit && is_another_alternative<Alternative, T>(from)) return;
      const bool yields = is_whole ? std::is_floating_point_v<Alternative> && has_integer
                                   : WholeNumber<Alternative> && has_double;
      try {
        (yields ? last : found.fitting)
            .emplace_back(std::in_place_index<index>, make<Alternative>(from, path));
      } catch (const BadValue& error) {
        found.problems += found.problems.empty() ? "" : "; or ";
        found.problems += error.pointer() == path.pointer() ? error.problem() : error.what();
      }
    });
    found.fitting.splice(found.fitting.end(), last);
    return found;
  }

  static void require_object(const JsonView& from, const ValuePath& path);

  [[nodiscard]] static std::string text_in(const JsonView& from, const ValuePath& path,
                                           const char* otherwise);

  /// JSON does not tell 5.0 and 5e0 from 5, and neither does JSON Schema.
  template <class T>
  [[nodiscard]] static T whole_number(const JsonView& from, const ValuePath& path) {
    const std::string digits = from.is_number() ? whole_digits(from.text()) : std::string();
    if (digits.empty()) throw BadValue(path.pointer(), "must be a whole number");
    T value{};
    const auto read = std::from_chars(digits.data(), digits.data() + digits.size(), value);
    if (read.ec == std::errc{}) return value;
    throw BadValue(path.pointer(), "must be between " +
                                       std::to_string(std::numeric_limits<T>::min()) + " and " +
                                       std::to_string(std::numeric_limits<T>::max()));
  }

  template <class T>
  [[nodiscard]] static T number(const JsonView& from, const ValuePath& path) {
    if (!from.is_number()) throw BadValue(path.pointer(), "must be a number");
    const auto value = double_in(from.text());
    if (!value || std::abs(*value) > std::numeric_limits<T>::max()) {
      throw BadValue(path.pointer(), "is too large a number");
    }
    return static_cast<T>(*value);
  }

  template <class T>
  void read_optional(const JsonView& from, T& to, const ValuePath& path) const {
    if (from.is_null()) {
      to.reset();
    } else if constexpr (std::is_default_constructible_v<typename T::value_type>) {
      read(from, to.emplace(), path);
    } else {
      to.emplace(make<typename T::value_type>(from, path));
    }
  }

  template <class List>
  void read_list(const JsonView& from, List& to, const ValuePath& path) const {
    if (!from.is_array()) throw BadValue(path.pointer(), "must be an array");
    to.clear();
    from.each_element([&](const JsonView& element) {
      const ValuePath here(path, to.size());
      auto value = make<typename List::value_type>(element, here);
      if constexpr (is_set<List>) {
        if (!to.insert(std::move(value)).second) {
          throw BadValue(here.pointer(), "stands there twice");
        }
      } else {
        to.push_back(std::move(value));
      }
    });
  }

  template <class Map>
  void read_map(const JsonView& from, Map& to, const ValuePath& path) const {
    require_object(from, path);
    to.clear();
    from.each_member([&](const std::string& key, const JsonView& value) {
      const ValuePath here(path, key);
      using Key = typename Map::key_type;
      using Value = typename Map::mapped_type;
      if constexpr (std::is_same_v<Key, std::string> && std::is_default_constructible_v<Value>) {
        read(value, to[key], here);
      } else if (!to.emplace(map_key<Key>(key, here), make<Value>(value, here)).second) {
        throw BadValue(here.pointer(), "is the same key as an earlier one");
      }
    });
  }

  template <class Key>
  [[nodiscard]] Key map_key(const std::string& text, const ValuePath& path) const {
    if constexpr (Converted<Key>) {
      return convert<Key>(map_key<ConvertedTo<Key>>(text, path), path);
    } else if constexpr (WholeNumber<Key>) {
      Key key{};
      std::from_chars(text.data(), text.data() + text.size(), key);
      if (std::to_string(key) == text) return key;
      throw BadValue(path.pointer(), "must have a key that is a whole number between " +
                                         std::to_string(std::numeric_limits<Key>::min()) + " and " +
                                         std::to_string(std::numeric_limits<Key>::max()));
    } else {
      std::string quoted;
      append_string(quoted, text);
      return make<Key>(JsonView(quoted), path);
    }
  }

  template <DescribedEnum T>
  static void read_enum(const JsonView& from, T& to, const ValuePath& path) {
    std::string names;
    bool found = false;
    const std::string text = from.is_string() ? from.string() : std::string();
    boost::mp11::mp_for_each<boost::describe::describe_enumerators<T>>([&](auto enumerator) {
      if (!found && from.is_string() && text == enumerator.name) {
        to = enumerator.value;
        found = true;
      }
    });
    if (found) return;
    boost::mp11::mp_for_each<boost::describe::describe_enumerators<T>>([&](auto enumerator) {
      names += (names.empty() ? "" : ", ") + std::string(enumerator.name);
    });
    throw BadValue(path.pointer(), "must be one of " + names);
  }

  template <class T, class... Member>
  void read_struct(const JsonView& from, T& to, const ValuePath& path,
                   boost::mp11::mp_list<Member...> members) const {
    require_whole_description(to);
    const char* const* const names = member_names<decltype(members)>;
    Given given[sizeof...(Member) + 1];
    const auto unknown = find_fields(from, names, given, path);
    [[maybe_unused]] Given* next = given;
    (read_member(*next++, to.*Member::pointer, &type_key<OwnerOf<Member>>, Member::name, path),
     ...);
    if (unknown && !rules_.unknown_members_fit) refuse_unknown(*unknown, names, path);
  }

  template <class T>
  void read_member(Given& given, T& to, const char* owner, const char* name,
                   const ValuePath& path) const {
    static_assert(!std::is_const_v<T>, "stepd: a member that is read from JSON cannot be const");
    if (!given) given = default_of(owner, name, is_optional<T>, path);
    if constexpr (!std::is_const_v<T>) {
      if (given) read(*given, to, ValuePath(path, name));
    }
  }

  /// Throws BadValue for an absent member that is required.
  [[nodiscard]] Given default_of(const char* owner, const char* name, bool is_optional,
                                 const ValuePath& path) const;

  /// Gives each name its first value in the object, and returns the first field of another name.
  [[nodiscard]] static std::optional<std::string> find_fields(const JsonView& from,
                                                              const char* const* names,
                                                              Given* given, const ValuePath& path);

  [[noreturn]] static void refuse_unknown(std::string_view name, const char* const* known,
                                          const ValuePath& path);

  ReadRules rules_;
};

/// Whether the text of a configuration value is a string, which the host passes without quotes.
template <class T>
[[nodiscard]] bool is_bare_string([[maybe_unused]] std::string_view text) {
  if constexpr (Converted<T>) {
    return is_bare_string<ConvertedTo<T>>(text);
  } else if constexpr (is_optional<T>) {
    return is_bare_string<typename T::value_type>(text);
  } else if constexpr (is_variant<T> || AnyJson<T>) {
    try {
      static_cast<void>(JsonView(text));
      return false;
    } catch (const BadValue&) {
      return true;
    }
  } else {
    return std::is_same_v<T, std::string> || DescribedEnum<T> || is_duration<T>;
  }
}

template <class T>
[[nodiscard]] T configured_value(std::string_view text) {
  std::string quoted;
  if (!AnyJson<T> && is_bare_string<T>(text)) {
    append_string(quoted, text);
    text = quoted;
  }
  return JsonReader(rules_of_configuration).from_text<T>(text);
}

#if STEPD_DEFINITIONS

STEPD_INLINE std::vector<JsonView> JsonReader::elements(const JsonView& from, std::size_t size,
                                                        const ValuePath& path) {
  std::vector<JsonView> given;
  if (from.is_array()) from.each_element([&](const JsonView& one) { given.push_back(one); });
  if (from.is_array() && given.size() == size) return given;
  throw BadValue(path.pointer(), "must be an array of length " + std::to_string(size));
}

STEPD_INLINE void JsonReader::require_object(const JsonView& from, const ValuePath& path) {
  if (!from.is_object()) throw BadValue(path.pointer(), "must be an object");
}

STEPD_INLINE std::string JsonReader::text_in(const JsonView& from, const ValuePath& path,
                                             const char* otherwise) {
  if (!from.is_string()) throw BadValue(path.pointer(), otherwise);
  return from.string();
}

STEPD_INLINE JsonReader::Given JsonReader::default_of(const char* owner, const char* name,
                                                      bool is_optional,
                                                      const ValuePath& path) const {
  const auto* declared = rules_.defaults ? rules_.defaults->find(owner, name) : nullptr;
  if (declared != nullptr) return JsonView(*declared);
  if (is_optional || rules_.absent_members_keep) return std::nullopt;
  throw BadValue(ValuePath(path, name).pointer(), "is required");
}

STEPD_INLINE std::optional<std::string> JsonReader::find_fields(const JsonView& from,
                                                                const char* const* names,
                                                                Given* given,
                                                                const ValuePath& path) {
  require_object(from, path);
  std::optional<std::string> unknown;
  from.each_member([&](const std::string& name, const JsonView& value) {
    std::size_t at = 0;
    while (names[at] != nullptr && std::string_view(names[at]) != name) ++at;
    if (names[at] == nullptr && !unknown) unknown = name;
    if (!given[at]) given[at] = value;
  });
  return unknown;
}

STEPD_INLINE void JsonReader::refuse_unknown(std::string_view name, const char* const* known,
                                             const ValuePath& path) {
  std::string names;
  for (; *known != nullptr; ++known) names += (names.empty() ? "" : ", ") + std::string(*known);
  throw BadValue(ValuePath(path, name).pointer(), names.empty()
                                                      ? "is unknown; no member is expected here"
                                                      : "is unknown; expected are " + names);
}

#endif

}  // namespace stepd::detail

// Plugins may rely on this header for stepd::json_text.
#include <stepd/json_writer.hpp>
