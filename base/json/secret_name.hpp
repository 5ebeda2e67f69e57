#pragma once

#include <boost/json/object.hpp>
#include <optional>
#include <string_view>

namespace stepd::text {

/// The name in {"$secret": NAME}, which stands for the secret; nothing: the object is none such.
[[nodiscard]] inline std::optional<std::string_view> named_secret(
    const boost::json::object& object) {
  if (object.size() != 1 || object.begin()->key() != "$secret") return std::nullopt;
  const auto* name = object.begin()->value().if_string();
  return name == nullptr ? std::nullopt : std::optional<std::string_view>(*name);
}

}  // namespace stepd::text
