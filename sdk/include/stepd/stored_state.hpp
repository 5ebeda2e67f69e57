#pragma once

#include <algorithm>
#include <boost/describe.hpp>
#include <boost/json/object.hpp>
#include <boost/mp11/algorithm.hpp>
#include <concepts>
#include <cstddef>
#include <exception>
#include <stdexcept>
#include <stepd/described.hpp>
#include <stepd/json_text.hpp>
#include <string>
#include <type_traits>
#include <utility>

/// What a plugin and a client both know of the class whose members are an instance's state.
namespace stepd::detail {

template <std::size_t>
struct AnyInitialiser {
  template <class T>
  operator T() const;  // NOLINT(google-explicit-constructor): it stands for any member.
};

template <class T, std::size_t... at>
consteval bool takes_further_initialiser(std::index_sequence<at...>) {
  return requires { T{AnyInitialiser<at>{}..., {}}; };
}

/// Returns a size that the described bases and members cannot exceed in any order.
template <class T, class... Base, class... Member>
consteval std::size_t described_size_max(boost::mp11::mp_list<Base...>,
                                         boost::mp11::mp_list<Member...>) {
  const auto padded = [](std::size_t size) {
    return (size + alignof(T) - 1) / alignof(T) * alignof(T);
  };
  return std::max(padded(1), (padded(sizeof(typename Base::type)) + ... + 0) +
                                 (padded(sizeof(ValueOf<Member>)) + ... + 0) +
                                 (std::is_polymorphic_v<T> ? padded(sizeof(void*)) : 0));
}

/// Returns whether the compiler can tell that a member is missing from the description. It can
/// count the members of an aggregate and public ones. Of private members it knows only the size.
template <DescribedStruct T>
consteval bool has_undescribed_member() {
  using namespace boost::mp11;
  using boost::describe::mod_any_access;
  using Bases = mp_rename<boost::describe::describe_bases<T, mod_any_access>, mp_list>;
  using Own = mp_rename<boost::describe::describe_members<T, mod_any_access>, mp_list>;
  bool found = []<class... Base>(mp_list<Base...>) {
    return (has_undescribed_member<typename Base::type>() || ...);
  }(Bases());
#if __has_builtin(__builtin_structured_binding_size)
  if constexpr (
      requires { __builtin_structured_binding_size(T); } &&
      !requires { std::tuple_size<T>::value; }) {
    return found || __builtin_structured_binding_size(T) > mp_size<Members<T>>::value;
  }
#endif
  if constexpr (std::is_aggregate_v<T>) {
    constexpr std::size_t described = mp_size<Bases>::value + mp_size<Own>::value;
    return found || takes_further_initialiser<T>(std::make_index_sequence<described>());
  } else {
    return found || sizeof(T) > described_size_max<T>(Bases(), Own());
  }
}

template <class T>
struct IsDescribedInPart : std::false_type {};
template <DescribedStruct T>
requires(!Converted<T>) struct IsDescribedInPart<T>
    : std::bool_constant<has_undescribed_member<T>()> {
  static_assert(!has_undescribed_member<T>(),
                "stepd: the description of this struct does not name all its bases and members, "
                "so an instance would lose a part of its state");
};

/// Returns the JSON from which a stored state is read: what the class's `migrate` makes of it.
template <class State>
[[nodiscard]] std::string migrated_state(std::string stored) {
  constexpr bool migrates = requires(boost::json::object json) {
    { State::migrate(std::move(json)) } -> std::convertible_to<boost::json::object>;
  };
  static_assert(
      migrates || !requires { &State::migrate; },
      "stepd: migrate is static boost::json::object migrate(boost::json::object stored)");
  if constexpr (migrates) {
    boost::json::value json = JsonText(stored).value();
    try {
      return text_of_value(boost::json::object(State::migrate(std::move(json.as_object()))));
    } catch (const std::exception& error) {
      throw std::runtime_error(std::string("migrate has failed: ") + error.what());
    }
  } else {
    return stored;
  }
}

}  // namespace stepd::detail
