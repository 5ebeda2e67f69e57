#pragma once

#include <algorithm>
#include <boost/mp11/algorithm.hpp>
#include <cstddef>
#include <map>
#include <memory>
#include <set>
#include <stepd/json_writer.hpp>
#include <stepd/separate_compilation.hpp>
#include <stepd/step_definition.hpp>
#include <stepd/workflow/turn.hpp>
#include <string>
#include <tuple>
#include <variant>
#include <vector>

namespace stepd::detail {

/// Finds where an operation's arguments may differ from the recorded ones and still fit (H3): in
/// the order of a set, and in new fields at their defaults. It is used only if the digests differ.
class ArgumentFit final {
 public:
  explicit ArgumentFit(const PluginSteps& steps);
  ~ArgumentFit();

  /// Notes the sets and the defaults of a value.
  template <class T>
  void inspect([[maybe_unused]] const T& value, [[maybe_unused]] const ValuePath& path) {
    [[maybe_unused]] std::size_t index = 0;
    if constexpr (Converted<T>) {
      inspect(ConversionOf<T>::to_json(value), path);
    } else if constexpr (is_optional<T>) {
      if (value) inspect(*value, path);
    } else if constexpr (is_variant<T>) {
      std::visit([&](const auto& held) { this->inspect(held, path); }, value);
    } else if constexpr (is_tuple<T>) {
      std::apply([&](const auto&... one) { (this->inspect(one, ValuePath(path, index++)), ...); },
                 value);
    } else if constexpr (is_list<T> || is_set<T> || is_array<T>) {
      if constexpr (is_set<T>) note(sets_, path);
      for (const typename T::value_type& one : value) inspect(one, ValuePath(path, index++));
    } else if constexpr (is_map<T>) {
      for (const auto& [key, one] : value) inspect(one, ValuePath(path, key_text(key, path)));
    } else if constexpr (DescribedStruct<T>) {
      boost::mp11::mp_for_each<Members<T>>([&](auto member) {
        const ValuePath here(path, member.name);
        if (this->is_default(value, member)) note(defaults_, here);
        this->inspect(value.*member.pointer, here);
      });
    }
  }

  /// Returns `present` with its sets in the recorded order, and without the defaults that the
  /// record lacks.
  [[nodiscard]] std::string reshaped(const JsonView& present, const JsonView& recorded,
                                     const ValuePath& path) const;

 private:
  static void note(std::set<std::string>& pointers, const ValuePath& path);
  [[nodiscard]] bool is_declared(const char* owner, const char* member,
                                 const std::string& json) const;

  /// A default is a `default_value` of one of the plugin's step types, or the member's initialiser.
  template <class T, class Descriptor>
  [[nodiscard]] bool is_default(const T& value, Descriptor member) const {
    const std::string json = json_text_of(value.*member.pointer);
    if (is_declared(&type_key<OwnerOf<Descriptor>>, member.name, json)) return true;
    if constexpr (std::is_default_constructible_v<T>) {
      try {
        return json_text_of(T().*member.pointer) == json;
      } catch (const BadValue&) {
        return false;
      }
    } else {
      return false;
    }
  }

  [[nodiscard]] std::string reshaped_list(const JsonView& present, const JsonView& recorded,
                                          const ValuePath& path) const;

  const PluginSteps* steps_;
  std::set<std::string> sets_;  // Both have JSON pointers into the present arguments.
  std::set<std::string> defaults_;
};

#if STEPD_DEFINITIONS

STEPD_INLINE ArgumentFit::ArgumentFit(const PluginSteps& steps) : steps_(&steps) {}
STEPD_INLINE ArgumentFit::~ArgumentFit() = default;

STEPD_INLINE void ArgumentFit::note(std::set<std::string>& pointers, const ValuePath& path) {
  pointers.insert(path.pointer());
}

STEPD_INLINE bool ArgumentFit::is_declared(const char* owner, const char* member,
                                           const std::string& json) const {
  return std::ranges::any_of(*steps_, [&](const auto& step) {
    const std::string* declared = step->defaults ? step->defaults->find(owner, member) : nullptr;
    return declared != nullptr && *declared == json;
  });
}

STEPD_INLINE std::string ArgumentFit::reshaped(const JsonView& present, const JsonView& recorded,
                                               const ValuePath& path) const {
  if (present.is_array() && recorded.is_array()) return reshaped_list(present, recorded, path);
  if (!present.is_object() || !recorded.is_object()) return std::string(present.text());
  const auto known = fields_in(recorded);
  std::string json = "{";
  present.each_member([&](const std::string& name, const JsonView& value) {
    const ValuePath here(path, name);
    const auto found = known.find(name);
    if (found == known.end() && defaults_.contains(here.pointer())) return;
    append_field(
        json, name,
        found == known.end() ? std::string(value.text()) : reshaped(value, found->second, here));
  });
  return json + '}';
}

STEPD_INLINE std::string ArgumentFit::reshaped_list(const JsonView& present,
                                                    const JsonView& recorded,
                                                    const ValuePath& path) const {
  std::vector<JsonView> elements;
  std::vector<JsonView> known;
  present.each_element([&](const JsonView& one) { elements.push_back(one); });
  recorded.each_element([&](const JsonView& one) { known.push_back(one); });
  if (elements.size() != known.size()) return std::string(present.text());
  const auto like = [&](std::size_t index, const JsonView& model) {
    return reshaped(elements[index], model, ValuePath(path, index));
  };
  std::multimap<std::string_view, std::size_t> unused;  // It is empty unless the list is a set.
  if (sets_.contains(path.pointer())) {
    for (const JsonView& one : elements) unused.emplace(one.text(), unused.size());
  }
  std::string json = "[";
  for (std::size_t place = 0; place < known.size(); ++place) {
    const JsonView& model = known[place];
    auto match = unused.find(model.text());
    if (match == unused.end()) {
      match = std::find_if(unused.begin(), unused.end(), [&](const auto& one) {
        return JsonText(like(one.second, model)).value() == value_of(model, path);
      });
    }
    if (match == unused.end() && !unused.empty()) return std::string(present.text());
    if (place != 0) json += ',';
    json += like(unused.empty() ? place : unused.extract(match).mapped(), model);
  }
  return json + ']';
}

#endif

}  // namespace stepd::detail
