#pragma once

#include <algorithm>
#include <boost/core/typeinfo.hpp>
#include <boost/describe.hpp>
#include <boost/mp11/algorithm.hpp>
#include <cstddef>
#include <cstring>
#include <stdexcept>
#include <stepd/separate_compilation.hpp>
#include <stepd/thrown.hpp>
#include <string_view>
#include <tuple>
#include <type_traits>
#include <utility>

/// The members of a described struct, and the check that its description names all of them.
namespace stepd::detail {

template <class T>
concept DescribedStruct = std::is_class_v<T> && boost::describe::has_describe_members<T>::value;

template <class T, unsigned flags>
using DescribedMembers = boost::mp11::mp_rename<
    boost::describe::describe_members<T, boost::describe::mod_any_access | flags>,
    boost::mp11::mp_list>;

/// Members of a described struct and of its described bases, whatever their access.
template <DescribedStruct T>
using Members = DescribedMembers<T, boost::describe::mod_inherited | boost::describe::mod_hidden>;

template <class Pointer>
struct MemberPointer;
template <class Struct, class Member>
struct MemberPointer<Member Struct::*> {
  using Owner = Struct;
  using Value = Member;
};
template <class Descriptor>
using OwnerOf = typename MemberPointer<std::remove_cv_t<decltype(Descriptor::pointer)>>::Owner;
template <class Descriptor>
using ValueOf = typename MemberPointer<std::remove_cv_t<decltype(Descriptor::pointer)>>::Value;

/// The names of a struct's members. A null pointer ends the list.
template <class List>
inline constexpr std::nullptr_t member_names = nullptr;
template <class... Member>
inline constexpr const char* member_names<boost::mp11::mp_list<Member...>>[] = {Member::name...,
                                                                                nullptr};

[[nodiscard]] constexpr bool has_name(const char* const* names, const char* name) {
  while (*names != nullptr && __builtin_strcmp(*names, name) != 0) ++names;
  return *names != nullptr;
}

[[nodiscard]] constexpr bool has_duplicate(const char* const* names) {
  while (*names != nullptr && !has_name(names + 1, *names)) ++names;
  return *names != nullptr;
}

/// Storage with the layout of a T, in which none is constructed.
template <class T>
union Unconstructed {
  constexpr Unconstructed() {}   // NOLINT(modernize-use-equals-default): that would be deleted.
  constexpr ~Unconstructed() {}  // NOLINT(modernize-use-equals-default)
  struct {
  } nothing;  // This member makes the union a literal type.
  T value;
};

enum class Coverage : unsigned char { whole, unknown, partial };

#if __has_builtin(__builtin_dump_struct)

/// Reads Clang's dump of an object, which also unfolds the members that are aggregates.
struct MemberDump {
  const char* const* described;
  std::size_t count = 0;
  bool has_undescribed = false;
  std::size_t depth = 0;

  template <class... Part>
  constexpr void operator()(std::string_view format, const Part&... parts) {
    if constexpr (sizeof...(parts) >= 3) {  // They are a member's indent, type and name.
      if (depth == 0) {
        ++count;
        has_undescribed |= !has_name(described, std::get<2>(std::tie(parts...)));
      }
    }
    if (format.ends_with('=') || (depth > 0 && format == "%s%s")) ++depth;
    if (depth > 0 && format.ends_with("}\n")) --depth;
  }
};

template <class T>
[[nodiscard]] constexpr MemberDump dump_of(const T& value) {
  MemberDump dump{member_names<Members<T>>};
  __builtin_dump_struct(&value, dump);
  return dump;
}

/// This is no constant for a class with a bit-field, a reference or a virtual base.
template <class T>
[[nodiscard]] constexpr std::size_t member_count() {
  const Unconstructed<T> storage;
  return dump_of(storage.value).count;
}

#endif

/// Converts to any element of an aggregate, or with `Derived` only to an empty base of that.
template <std::size_t, class Derived = void>
struct AnyElement {
  template <class T>
  requires(std::is_void_v<Derived> || (std::is_empty_v<T> && std::is_base_of_v<T, Derived>))
  operator T() const;  // NOLINT(google-explicit-constructor)
};

template <class T, class... Element>
concept Aggregates = requires {
  T{Element()...};
};

template <class T, std::size_t base, std::size_t... at>
concept HasEmptyBaseAt = Aggregates<T, AnyElement<at, std::conditional_t<at == base, T, void>>...>;

/// Compares the elements of an aggregate with its described bases and members, which `at` counts.
/// A further element may be an empty base, which needs no description.
template <class T, std::size_t... at>
consteval Coverage coverage_of_aggregate(std::index_sequence<at...>) {
  constexpr std::size_t next = sizeof...(at);
  if constexpr (Aggregates<T, AnyElement<at>..., AnyElement<next>>) {
    constexpr bool has_empty_base =
        (HasEmptyBaseAt<T, at, at..., next> || ... || HasEmptyBaseAt<T, next, at..., next>);
    return has_empty_base ? Coverage::unknown : Coverage::partial;
  } else {
    constexpr bool takes_more = requires { T{AnyElement<at>()..., {}}; };
    return Aggregates<T, AnyElement<at>...> && !takes_more ? Coverage::whole : Coverage::unknown;
  }
}

template <class T>
consteval Coverage coverage_of();

template <class T, class... Base, class... Own>
consteval Coverage coverage_of_parts(boost::mp11::mp_list<Base...>, boost::mp11::mp_list<Own...>) {
  Coverage own = Coverage::unknown;
  if constexpr (std::is_aggregate_v<T> && (std::is_same_v<OwnerOf<Own>, T> && ...)) {
    own = coverage_of_aggregate<T>(std::index_sequence_for<Base..., Own...>());
  }
  return std::max({own, coverage_of<typename Base::type>()...});
}

/// Returns what the compiler can tell of a description, by the cheapest means that applies.
template <class T>
consteval Coverage coverage_of() {
  [[maybe_unused]] constexpr std::size_t described = boost::mp11::mp_size<Members<T>>::value;
  if constexpr (has_duplicate(member_names<Members<T>>)) return Coverage::partial;
#if __has_builtin(__builtin_structured_binding_size)
  else if constexpr (
      requires { __builtin_structured_binding_size(T); } &&
      !requires { std::tuple_size<T>::value; }) {
    return __builtin_structured_binding_size(T) > described ? Coverage::partial : Coverage::whole;
  }
#endif
#if __has_builtin(__builtin_dump_struct)
  else if constexpr (requires {
                       requires !std::is_abstract_v<T>;
                       typename std::index_sequence<member_count<T>()>;
                     }) {
    return member_count<T>() > described ? Coverage::partial : Coverage::whole;
  }
#endif
  else {
    using Bases = boost::describe::describe_bases<T, boost::describe::mod_any_access>;
    return coverage_of_parts<T>(boost::mp11::mp_rename<Bases, boost::mp11::mp_list>(),
                                DescribedMembers<T, 0>());
  }
}

/// This is a class of the program that has failed `has_undescribed_bytes`. It is set before main,
/// or while the plugin is loaded.
inline const char* partly_described_class = nullptr;

/// Throws std::logic_error, which names the class.
[[noreturn]] void refuse_description(const char* type);

#if __has_builtin(__builtin_clear_padding) && !defined(__clang__)

template <class T>
struct BasesOf {
  using Direct = boost::mp11::mp_list<__direct_bases(T)...>;
  using All = boost::mp11::mp_list<__bases(T)...>;
};

/// Counts the pointers to virtual tables in a class without virtual bases.
template <class T, class Bases = typename BasesOf<T>::Direct>
inline constexpr std::size_t table_pointers = 0;
template <class T, class... Base>
inline constexpr std::size_t table_pointers<T, boost::mp11::mp_list<Base...>> =
    std::max<std::size_t>(std::is_polymorphic_v<T>, (table_pointers<Base> + ... + 0));

/// Counts the bytes of a T that are no padding.
template <class T>
[[nodiscard]] std::size_t data_bytes() {
  static Unconstructed<T> storage;
  std::memset(static_cast<void*>(&storage), 0xff, sizeof storage);
  __builtin_clear_padding(&storage);
  const auto* const bytes = reinterpret_cast<const unsigned char*>(&storage);
  return sizeof storage - static_cast<std::size_t>(std::count(bytes, bytes + sizeof storage, 0));
}

/// The cast fails for a virtual base, and ignores whether the base is private.
template <class Base, class T>
concept NonVirtualBase = requires(Base* base) {
  (T*)base;
};

/// GCC cannot count private members, but it tells data from padding at run time.
template <class T, class... Base, class... Member>
[[nodiscard]] bool has_undescribed_bytes(boost::mp11::mp_list<Base...>,
                                         boost::mp11::mp_list<Member...>) {
  if constexpr (!std::is_abstract_v<T> && (NonVirtualBase<Base, T> && ...)) {
    if (data_bytes<T>() >
        (data_bytes<ValueOf<Member>>() + ... + 0) + table_pointers<T> * sizeof(void*)) {
      partly_described_class = BOOST_CORE_TYPEID(T).name();
      return true;
    }
  }
  return false;
}

template <class T>
inline const bool is_partly_described = has_undescribed_bytes<T>(typename BasesOf<T>::All(),
                                                                 Members<T>());

#endif

/// Whatever reads or writes a struct calls this, which checks what the compiler could not.
template <class T>
void require_whole_description([[maybe_unused]] const T& value) {
  if constexpr (coverage_of<T>() == Coverage::unknown) {
#if __has_builtin(__builtin_dump_struct)
    static const bool is_partial = dump_of(value).has_undescribed;
    if (is_partial) refuse_description(BOOST_CORE_TYPEID(T).name());
#elif __has_builtin(__builtin_clear_padding)
    if (is_partly_described<T>) refuse_description(BOOST_CORE_TYPEID(T).name());
#endif
  }
}

#if STEPD_DEFINITIONS

STEPD_INLINE void refuse_description(const char* type) {
  throw std::logic_error("the description of " + type_name(type) +
                         " does not name all its bases and members; add them, or leave them out "
                         "on purpose with a stepd::Conversion");
}

#endif

}  // namespace stepd::detail
