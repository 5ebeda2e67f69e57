#pragma once

#include <algorithm>
#include <boost/mp11/algorithm.hpp>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <stepd/json_writer.hpp>
#include <stepd/separate_compilation.hpp>
#include <stepd/workflow/digest.hpp>
#include <stepd/workflow/turn.hpp>
#include <string>
#include <tuple>
#include <type_traits>
#include <typeindex>
#include <typeinfo>
#include <utility>
#include <variant>
#include <vector>

/// Records what the SDK itself hands to a function, so that a deploy cannot change it unnoticed.
namespace stepd::detail {

/// The protocol's `memo`: the defaults that were filled in, the fields of the structs that have
/// read other steps' results and events, and the count of random draws.
class Memo final {
 public:
  explicit Memo(const JsonFields& recorded);

  [[nodiscard]] const Draws& draws() const { return draws_; }

  /// The function has had so many results. `is_long` says that it is beyond a long history.
  [[nodiscard]] bool should_continue(std::size_t results, bool is_long);

  /// `field` is "defaults" for the function's arguments, and "defaults/NUMBER" for a result.
  [[nodiscard]] const JsonText* find(const std::string& field, const std::string& pointer);

  /// Every checkpoint contains the memo, so it is bounded. Nulls are common and get less space.
  void keep(const std::string& field, const std::string& pointer, const std::string& json);

  [[nodiscard]] bool is_first_read(std::type_index type);

  /// Records a struct's fields, and returns those that it had in the last recorded turn.
  [[nodiscard]] const std::set<std::string>& former_fields(const std::type_info& type,
                                                           const char* const* members);

  /// Returns the fields that the host has to merge into its record.
  [[nodiscard]] JsonFields changes(const Draws& drawn) const;
  /// Call it when the host has merged these changes, and the constructor's record has them.
  void advance(const Draws& drawn);

 private:
  const JsonFields* recorded_;
  std::map<std::string, JsonFields> defaults_;
  std::set<std::string> changed_;
  std::set<std::type_index> read_;
  std::map<std::type_index, std::set<std::string>> former_fields_;
  JsonFields new_fields_;
  std::size_t bytes_ = 0;
  Draws draws_;
  std::optional<std::size_t> long_from_;  // Flow::should_continue is true from this result on.
  bool has_new_long_from_ = false;
};

/// Returns whether `Test` holds for the type or for one inside it. `Outer` ends a recursive type.
template <template <class> class Test, class T, class... Outer>
consteval bool has_part() {
  using boost::mp11::mp_list;
  if constexpr (Test<T>::value || (std::is_same_v<T, Outer> || ...)) {
    return Test<T>::value;
  } else if constexpr (Converted<T>) {
    return has_part<Test, ConvertedTo<T>, T, Outer...>();
  } else if constexpr (is_optional<T> || is_list<T> || is_set<T> || is_array<T>) {
    return has_part<Test, typename T::value_type, Outer...>();
  } else if constexpr (is_map<T>) {
    return has_part<Test, typename T::mapped_type, Outer...>();
  } else if constexpr (is_tuple<T> || is_variant<T>) {
    return []<class... Part>(mp_list<Part...>) {
      return (has_part<Test, Part, Outer...>() || ...);
    }(boost::mp11::mp_rename<T, mp_list>());
  } else if constexpr (DescribedStruct<T>) {
    return []<class... Descriptor>(mp_list<Descriptor...>) {
      return (has_part<Test, ValueOf<Descriptor>, T, Outer...>() || ...);
    }(boost::mp11::mp_rename<Members<T>, mp_list>());
  } else {
    return false;
  }
}

template <class T>
struct IsOptional : std::bool_constant<is_optional<T>> {};
template <class T>
struct IsStruct : std::bool_constant<DescribedStruct<T>> {};
template <class T>
struct IsOnlyRead : std::bool_constant<Converted<T> && !HasConversion<T> && !HasValueFrom<T>> {};

/// Gives the fields that a JSON document lacks the values that they had when it was first read.
class AbsentFields final {
 public:
  /// What a field of the document is that its struct does not know. A struct that reads an event,
  /// or the result of a step by name, may select among the fields.
  enum class Unknown : std::uint8_t { is_former, may_be_foreign };

  AbsentFields(Memo& memo, std::string field, Unknown unknown = Unknown::is_former)
      : memo_(&memo), field_(std::move(field)), unknown_(unknown) {}

  /// `value` has been read from `json`. Throws BadValue if a recorded value does not fit.
  template <class T>
  void restore([[maybe_unused]] T& value, [[maybe_unused]] const JsonView& json,
               [[maybe_unused]] const ValuePath& path) {
    if constexpr (!has_part<IsStruct, T>()) {
      return;
    } else if constexpr (Converted<T>) {
      inspect<ConvertedTo<T>>(json, path);
    } else if constexpr (is_set<T>) {
      inspect<std::vector<typename T::value_type>>(json, path);
    } else if constexpr (is_tuple<T>) {
      std::vector<JsonView> given;
      json.each_element([&](const JsonView& one) { given.push_back(one); });
      boost::mp11::mp_for_each<boost::mp11::mp_iota_c<std::tuple_size_v<T>>>(
          [&](auto at) { this->restore(std::get<at>(value), given[at], ValuePath(path, at())); });
    } else if constexpr (is_optional<T>) {
      if (value) restore(*value, json, path);
    } else if constexpr (is_variant<T>) {
      std::visit([&](auto& held) { this->restore(held, json, path); }, value);
    } else if constexpr (is_list<T> || is_array<T>) {
      auto next = value.begin();
      std::size_t index = 0;
      json.each_element(
          [&](const JsonView& one) { restore(*next++, one, ValuePath(path, index++)); });
    } else if constexpr (is_map<T>) {
      const auto given = fields_in(json);
      for (auto& entry : value) {
        const auto found = given.find(key_text(entry.first, path));
        if (found != given.end())
          restore(entry.second, found->second, ValuePath(path, found->first));
      }
    } else if constexpr (DescribedStruct<T>) {
      restore_struct(value, json, path);
    }
  }

  /// Describes a struct that both lacked a new field and had a former one. Is empty if none did.
  [[nodiscard]] const std::string& renaming() const { return renaming_; }

 private:
  /// Looks for a renaming in a value that cannot be changed in place.
  template <class T>
  void inspect(const JsonView& json, const ValuePath& path) {
    auto copy = read_leniently<T>(json.text());
    restore(copy, json, path);
  }

  template <class T>
  void restore_struct(T& value, const JsonView& json, const ValuePath& path) {
    const auto given = members_in(json, path, typeid(T), member_names<Members<T>>);
    auto next = given.begin();
    boost::mp11::mp_for_each<Members<T>>([&](auto member) {
      const ValuePath here(path, member.name);
      if (const std::optional<JsonView>& found = *next++) {
        this->restore(value.*member.pointer, *found, here);
      } else if (const JsonText* recorded = memo_->find(field_, here.pointer())) {
        JsonReader(rules_of_own_record)
            .read(JsonView(recorded->text()), value.*member.pointer, here);
      } else if constexpr (!has_part<IsOnlyRead, ValueOf<decltype(member)>>()) {
        this->keep(here.pointer(), value.*member.pointer);
      }
    });
  }

  /// Returns the JSON of each member, unless it is absent, and notes a renaming.
  [[nodiscard]] std::vector<std::optional<JsonView>> members_in(const JsonView& json,
                                                                const ValuePath& path,
                                                                const std::type_info& type,
                                                                const char* const* members);

  template <class T>
  void keep(const std::string& pointer, const T& value) {
    try {
      memo_->keep(field_, pointer, json_text_of(value));
    } catch (const BadValue&) {
      return;  // A default such as infinity is valid, although JSON cannot record it.
    }
  }

  Memo* memo_;
  std::string field_;
  Unknown unknown_;
  std::string renaming_;
};

#if STEPD_DEFINITIONS

STEPD_INLINE Memo::Memo(const JsonFields& recorded) : recorded_(&recorded) {
  for (const auto& [field, json] : recorded) {
    bytes_ += field.size() + json.text().size();
    if (field == "draws") draws_ = read_leniently<Draws>(json.text());
    if (field == "should_continue") long_from_ = read_leniently<std::size_t>(json.text());
  }
}

STEPD_INLINE bool Memo::should_continue(std::size_t results, bool is_long) {
  if (long_from_ && *long_from_ <= results) return true;
  if (!is_long) return false;
  long_from_ = results;
  has_new_long_from_ = true;
  return true;
}

STEPD_INLINE const JsonText* Memo::find(const std::string& field, const std::string& pointer) {
  const auto [defaults, is_first] = defaults_.try_emplace(field);
  if (const auto known = recorded_->find(field); is_first && known != recorded_->end()) {
    defaults->second = read_leniently<JsonFields>(known->second.text());
  }
  const auto found = defaults->second.find(pointer);
  return found == defaults->second.end() ? nullptr : &found->second;
}

STEPD_INLINE void Memo::keep(const std::string& field, const std::string& pointer,
                             const std::string& json) {
  constexpr std::size_t punctuation_bytes = 24;
  const std::size_t bytes = bytes_ + pointer.size() + json.size() + punctuation_bytes;
  if (bytes > (json == "null" ? 4096U : 512U << 10U)) return;
  bytes_ = bytes;
  defaults_[field].emplace(pointer, JsonText(json));
  changed_.insert(field);
}

STEPD_INLINE bool Memo::is_first_read(std::type_index type) { return read_.insert(type).second; }

STEPD_INLINE JsonFields Memo::changes(const Draws& drawn) const {
  JsonFields fields = new_fields_;
  for (const std::string& field : changed_) {
    fields.emplace(field, JsonText(json_text_of(defaults_.at(field))));
  }
  if (has_new_long_from_) fields.emplace("should_continue", JsonText(json_text_of(long_from_)));
  if (drawn == draws_) return fields;
  fields.emplace("draws", drawn.count == 0 ? JsonText() : JsonText(json_text_of(drawn)));
  return fields;
}

STEPD_INLINE void Memo::advance(const Draws& drawn) {
  changed_.clear();
  former_fields_.clear();
  new_fields_.clear();
  has_new_long_from_ = false;
  draws_ = drawn;
}

STEPD_INLINE const std::set<std::string>& Memo::former_fields(const std::type_info& type,
                                                              const char* const* members) {
  const auto [former, is_first] = former_fields_.try_emplace(type);
  if (!is_first) return former->second;
  const std::string field = "fields/" + hex_of(hash_of(type.name()));
  if (const auto known = recorded_->find(field); known != recorded_->end()) {
    former->second = read_leniently<std::set<std::string>>(known->second.text());
  }
  std::set<std::string> names;
  while (*members != nullptr) names.insert(*members++);
  if (names != former->second) new_fields_.emplace(field, JsonText(json_text_of(names)));
  return former->second;
}

STEPD_INLINE std::vector<std::optional<JsonView>> AbsentFields::members_in(
    const JsonView& json, const ValuePath& path, const std::type_info& type,
    const char* const* members) {
  const auto* former =
      unknown_ == Unknown::is_former ? nullptr : &memo_->former_fields(type, members);
  auto given = fields_in(json);
  std::vector<std::optional<JsonView>> values;
  const char* absent = nullptr;
  for (; *members != nullptr; ++members) {
    const auto found = given.extract(*members);
    values.push_back(found ? std::optional(found.mapped()) : std::nullopt);
    if (!found && (former == nullptr || !former->contains(*members))) absent = *members;
  }
  if (former != nullptr) {
    std::erase_if(given, [&](const auto& field) { return !former->contains(field.first); });
  }
  if (absent != nullptr && !given.empty()) {
    renaming_ = "has " + ValuePath(path, given.begin()->first).pointer() + " and lacks " +
                ValuePath(path, absent).pointer();
  }
  return values;
}

#endif

}  // namespace stepd::detail
