#include "host/testing/plugin_checker/tried_message.hpp"

#include <algorithm>

namespace stepd::workshop {

std::optional<engine::StepType> tried_with(engine::StepType type, std::string_view message) {
  const auto is_meant = [&](const engine::Hears& hears) {
    if (!message.empty()) return hears.type == message;
    return hears.starts || !type.message_saga;
  };
  const auto found = std::ranges::find_if(type.hears, is_meant);
  if (found != type.hears.end()) {
    std::rotate(type.hears.begin(), found, std::next(found));
  } else if (type.message_saga && engine::is_timeout(message)) {
    type.hears.insert(type.hears.begin(), {.type = std::string(message), .joins = true});
  } else if (!message.empty()) {
    return std::nullopt;
  }
  if (type.message_saga) type.args_schema = type.hears.front().body;
  return type;
}

std::string heard_by(const engine::StepType& type) {
  std::string list;
  for (const engine::Hears& hears : type.hears) list += (list.empty() ? "" : ", ") + hears.type;
  return type.name + " hears " + (list.empty() ? "no messages" : list);
}

}  // namespace stepd::workshop
