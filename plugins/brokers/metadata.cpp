#include "plugins/brokers/metadata.hpp"

#include <algorithm>
#include <functional>
#include <map>
#include <stepd/json_text.hpp>

#include "base/encoding/base64.hpp"
#include "base/encoding/unicode.hpp"

namespace brokers {
namespace {

/// A host's limit, less the space for "omitted".
constexpr std::size_t headers_bytes_max = 65'536 - 32;

using stepd::text::is_utf8;

template <class Json>
[[nodiscard]] std::size_t json_bytes(const Json& json) {
  return stepd::detail::text_of_value(json).size();
}

/// Removes the largest members until `excess` bytes are saved or none is left; returns how many.
[[nodiscard]] std::size_t shrink(boost::json::object& members, std::size_t excess) {
  std::multimap<std::size_t, std::string, std::greater<>> by_size;
  for (const auto& member : members) {
    by_size.emplace(member.key().size() + json_bytes(member.value()) + 3, member.key());
  }
  std::size_t saved = 0;
  for (const auto& [bytes, name] : by_size) {
    if (saved >= excess) break;
    members.erase(name);
    saved += bytes;
  }
  return by_size.size() - members.size();
}

}  // namespace

boost::json::value base64_value(std::string_view bytes) {
  return boost::json::object{{"base64", stepd::text::base64(bytes)}};
}

boost::json::value text_or_base64(std::string_view bytes) {
  return is_utf8(bytes) ? boost::json::value(bytes) : base64_value(bytes);
}

boost::json::object object_of(const Fields& fields) {
  boost::json::object members;
  for (const auto& [name, value] : fields) {
    auto& values = members[is_utf8(name) ? name : "base64:" + stepd::text::base64(name)];
    if (values.is_null()) values.emplace_array();
    values.get_array().push_back(value);
  }
  for (auto& member : members) {
    if (member.value().get_array().size() != 1) continue;
    boost::json::value only = std::move(member.value().get_array().front());
    member.value() = std::move(only);
  }
  return members;
}

boost::json::object headers_of(const Metadata& metadata) {
  boost::json::object headers = metadata.facts;
  headers["fields"] = object_of(metadata.fields);
  std::size_t omitted = metadata.omitted;
  std::size_t bytes = json_bytes(headers);
  if (bytes > headers_bytes_max) {
    omitted += shrink(headers["fields"].get_object(), bytes - headers_bytes_max);
    bytes = json_bytes(headers);
  }
  // An MQTT topic alone can exceed the limit.
  if (bytes > headers_bytes_max) omitted += shrink(headers, bytes - headers_bytes_max);
  if (omitted != 0) headers["omitted"] = omitted;
  return headers;
}

}  // namespace brokers
