#include "plugins/files/storable_json.hpp"

#include <cstddef>
#include <map>
#include <string>
#include <utility>
#include <vector>

namespace files {
namespace {

using stepd::detail::JsonView;

void append_storable(std::string& to, const JsonView& value);

void append_storable_object(std::string& to, const JsonView& object) {
  std::vector<std::pair<std::string, JsonView>> fields;
  std::map<std::string, std::size_t> positions;
  object.each_member([&](const std::string& name, const JsonView& value) {
    const auto [position, is_new] = positions.try_emplace(name, fields.size());
    if (is_new) fields.emplace_back(name, value);
    fields[position->second].second = value;
  });
  to += '{';
  for (const auto& [name, value] : fields) {
    if (to.back() != '{') to += ',';
    stepd::detail::append_string(to, name);
    to += ':';
    append_storable(to, value);
  }
  to += '}';
}

[[nodiscard]] bool is_storable_number(std::string_view number) {
  try {
    static_cast<void>(stepd::detail::number_of(number, {}));
    return true;
  } catch (const stepd::BadValue&) {
    return false;
  }
}

void append_storable(std::string& to, const JsonView& value) {
  if (value.is_object()) return append_storable_object(to, value);
  if (value.is_array()) {
    to += '[';
    value.each_element([&to](const JsonView& element) {
      if (to.back() != '[') to += ',';
      append_storable(to, element);
    });
    to += ']';
  } else if (value.is_number() && !is_storable_number(value.text())) {
    stepd::detail::append_string(to, value.text());
  } else {
    to += value.text();
  }
}

}  // namespace

std::optional<stepd::JsonText> storable_json(std::string_view text) {
  try {
    std::string json;
    append_storable(json, JsonView{text});
    return stepd::JsonText{json};
  } catch (const stepd::BadValue&) {
    return std::nullopt;
  }
}

}  // namespace files
