#pragma once

#include <array>
#include <boost/describe.hpp>
#include <boost/json/conversion.hpp>
#include <boost/json/value.hpp>
#include <boost/mp11/algorithm.hpp>
#include <chrono>
#include <concepts>
#include <deque>
#include <list>
#include <map>
#include <optional>
#include <set>
#include <stepd/conversion.hpp>
#include <stepd/json_text.hpp>
#include <stepd/members.hpp>
#include <string>
#include <tuple>
#include <type_traits>
#include <unordered_map>
#include <unordered_set>
#include <utility>
#include <variant>
#include <vector>

/// Which C++ types have a place in JSON here.
namespace stepd::detail {

template <class T>
concept AnyJson = std::same_as<T, JsonText> || std::same_as<T, boost::json::value> ||
    std::same_as<T, boost::json::object>;

template <class T>
concept WholeNumber = std::integral<T> && !std::same_as<T, bool> && !std::same_as<T, char> &&
                      !std::same_as<T, wchar_t> && !std::same_as<T, char8_t> &&
                      !std::same_as<T, char16_t> && !std::same_as<T, char32_t>;

template <class T>
concept DescribedEnum = std::is_enum_v<T> && boost::describe::has_describe_enumerators<T>::value;

template <class T>
inline constexpr bool is_optional = false;
template <class T>
inline constexpr bool is_optional<std::optional<T>> = true;

/// An array in JSON.
template <class T>
inline constexpr bool is_list = false;
template <class T, class Allocator>
inline constexpr bool is_list<std::vector<T, Allocator>> = true;
template <class T, class Allocator>
inline constexpr bool is_list<std::deque<T, Allocator>> = true;
template <class T, class Allocator>
inline constexpr bool is_list<std::list<T, Allocator>> = true;

/// An array in JSON that has no element twice.
template <class T>
inline constexpr bool is_set = false;
template <class T, class Order, class Allocator>
inline constexpr bool is_set<std::set<T, Order, Allocator>> = true;
template <class T, class Hash, class Equal, class Allocator>
inline constexpr bool is_set<std::unordered_set<T, Hash, Equal, Allocator>> = true;

/// A map is an object in JSON.
template <class T>
inline constexpr bool is_map = false;
template <class Key, class T, class Order, class Allocator>
inline constexpr bool is_map<std::map<Key, T, Order, Allocator>> = true;
template <class Key, class T, class Hash, class Equal, class Allocator>
inline constexpr bool is_map<std::unordered_map<Key, T, Hash, Equal, Allocator>> = true;

template <class T>
inline constexpr bool is_array = false;
template <class T, std::size_t size>
inline constexpr bool is_array<std::array<T, size>> = true;

template <class T>
inline constexpr bool is_tuple = false;
template <class First, class Second>
inline constexpr bool is_tuple<std::pair<First, Second>> =
    !DescribedStruct<std::pair<First, Second>>;
template <class... Element>
inline constexpr bool is_tuple<std::tuple<Element...>> = true;

template <class T>
inline constexpr bool is_variant = false;
template <class... Alternative>
inline constexpr bool is_variant<std::variant<Alternative...>> = true;

template <class T>
inline constexpr bool is_duration = false;
template <class Number, class Period>
inline constexpr bool is_duration<std::chrono::duration<Number, Period>> = true;

/// Always false, but only once T is known: for what no instance may reach.
template <class T>
inline constexpr bool has_no_json_form = false;

/// A described type's identity inside one plugin.
template <class T>
inline constexpr char type_key = 0;

/// Where a described member stands in its struct's JSON, as a JSON pointer.
template <DescribedStruct Owner, class Member>
[[nodiscard]] std::string pointer_to(Member Owner::*member) {
  std::string pointer;
  boost::mp11::mp_for_each<Members<Owner>>([&](auto described) {
    using Pointer = std::remove_cv_t<decltype(described.pointer)>;
    if constexpr (std::is_same_v<Pointer, Member Owner::*>) {
      if (described.pointer == member) pointer = std::string("/") + described.name;
    }
  });
  return pointer;
}

template <class T>
concept BuiltInForm = AnyJson<T> || WholeNumber<T> || DescribedEnum<T> || DescribedStruct<T> ||
    std::same_as<T, bool> || std::same_as<T, std::string> || std::same_as<T, std::monostate> ||
    std::is_floating_point_v<T> || is_duration<T> || is_optional<T> || is_list<T> || is_set<T> ||
    is_map<T> || is_array<T> || is_tuple<T> || is_variant<T>;

template <class T>
concept HasValueFrom = requires(boost::json::value& json, const T& value) {
  tag_invoke(boost::json::value_from_tag{}, json, value);
};
template <class T>
concept HasValueTo = requires(const boost::json::value& json) {
  tag_invoke(boost::json::value_to_tag<T>{}, json);
};
template <class T>
concept HasTryValueTo = requires(const boost::json::value& json) {
  tag_invoke(boost::json::try_value_to_tag<T>{}, json);
};

/// Converts a class by its overloads for Boost.JSON. It needs only the direction that is used.
template <class T>
struct TagInvokeConversion {
  static boost::json::value to_json(const T& value) {
    static_assert(HasValueFrom<T>,
                  "stepd: this class is written as JSON, so it needs "
                  "tag_invoke(boost::json::value_from_tag, boost::json::value&, const T&)");
    boost::json::value json;
    if constexpr (HasValueFrom<T>) tag_invoke(boost::json::value_from_tag{}, json, value);
    return json;
  }
  static T from_json(const boost::json::value& json) {
    static_assert(HasValueTo<T> || HasTryValueTo<T>,
                  "stepd: this class is read from JSON, so it needs "
                  "tag_invoke(boost::json::value_to_tag<T>, const boost::json::value&)");
    if constexpr (HasValueTo<T>) {
      return tag_invoke(boost::json::value_to_tag<T>{}, json);
    } else {
      return tag_invoke(boost::json::try_value_to_tag<T>{}, json).value();
    }
  }
};

/// A description goes before `tag_invoke`, because stored jobs have the described form.
template <class T>
concept Converted = HasConversion<T> ||
    (!BuiltInForm<T> && (HasValueFrom<T> || HasValueTo<T> || HasTryValueTo<T>));
template <class T>
using ConversionOf = std::conditional_t<HasConversion<T>, Conversion<T>, TagInvokeConversion<T>>;
/// The type that stands for a converted type in JSON.
template <class T>
using ConvertedTo =
    std::remove_cvref_t<decltype(ConversionOf<T>::to_json(std::declval<const T&>()))>;

template <class Key>
consteval bool is_map_key() {
  if constexpr (Converted<Key>) {
    return is_map_key<ConvertedTo<Key>>();
  } else {
    return std::same_as<Key, std::string> || WholeNumber<Key> || DescribedEnum<Key>;
  }
}

/// Whether two structs have members of the same names and types.
template <class One, class Other>
consteval bool have_same_members() {
  if constexpr (DescribedStruct<One> && DescribedStruct<Other> && !Converted<One> &&
                !Converted<Other>) {
    std::size_t shared = 0;
    boost::mp11::mp_for_each<Members<One>>([&](auto one) {
      boost::mp11::mp_for_each<Members<Other>>([&](auto other) {
        if (std::same_as<ValueOf<decltype(one)>, ValueOf<decltype(other)>> &&
            std::string_view(one.name) == other.name) {
          ++shared;
        }
      });
    });
    return shared == boost::mp11::mp_size<Members<One>>::value &&
           shared == boost::mp11::mp_size<Members<Other>>::value;
  }
  return false;
}

template <class T>
inline constexpr bool has_equal_alternatives = false;
template <class First, class... Rest>
inline constexpr bool has_equal_alternatives<std::variant<First, Rest...>> =
    (have_same_members<First, Rest>() || ...) || has_equal_alternatives<std::variant<Rest...>>;

/// Says in a sentence, and once, that JSON has no place for a type; the compiler's next line names
/// the member. `Around` are the types it stands in.
template <auto member, class Type, class... Around>
consteval bool has_json_form() {
  using boost::mp11::mp_list;
  static_assert(BuiltInForm<Type> || Converted<Type>,
                "stepd: this type has no JSON form; describe a struct with "
                "BOOST_DESCRIBE_STRUCT, an enum with BOOST_DESCRIBE_ENUM, in its namespace. For "
                "any other type, specialise stepd::Conversion (see <stepd/conversion.hpp>)");
  if constexpr ((std::same_as<Type, Around> || ...)) {
    return true;
  } else if constexpr (Converted<Type>) {
    return has_json_form<member, ConvertedTo<Type>, Type, Around...>();
  } else if constexpr (is_optional<Type> || is_list<Type> || is_set<Type> || is_array<Type>) {
    return has_json_form<member, typename Type::value_type, Around...>();
  } else if constexpr (is_map<Type>) {
    static_assert(is_map_key<typename Type::key_type>(),
                  "stepd: the key of a map is a string, an integer or a described enum, or has a "
                  "stepd::Conversion to one; for other keys, use a std::vector of std::pair");
    return is_map_key<typename Type::key_type>() &&
           has_json_form<member, typename Type::mapped_type, Around...>();
  } else if constexpr (is_tuple<Type> || is_variant<Type>) {
    static_assert(!has_equal_alternatives<Type>,
                  "stepd: two structs of this std::variant have the same members, so JSON cannot "
                  "tell them apart; give one of them a member that the other lacks");
    return []<class... Part>(mp_list<Part...>) {
      return (has_json_form<member, Part, Around...>() && ...);
    }(boost::mp11::mp_rename<Type, mp_list>());
  } else if constexpr (DescribedStruct<Type>) {
    static_assert(coverage_of<Type>() != Coverage::partial,
                  "stepd: the description of this struct does not name each of its bases and "
                  "members once; correct it, or leave some out on purpose with stepd::Conversion");
    return []<class... Descriptor>(mp_list<Descriptor...>) {
      return (has_json_form<Descriptor::pointer, ValueOf<Descriptor>, Type, Around...>() && ...);
    }(Members<Type>());
  } else {
    return BuiltInForm<Type>;
  }
}
template <class T>
consteval bool has_json_form() {
  return has_json_form<nullptr, T>();
}

}  // namespace stepd::detail
