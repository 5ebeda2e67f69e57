#pragma once

#include <boost/json/object.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "host/config/config.hpp"

/// The tables [broker.NAME]: where messages go to and come from outside.
namespace stepd::daemon {

/// A plugin publishes the messages of a source with a route as this type, which the host replaces.
inline constexpr std::string_view unrouted_type = "stepd.unrouted";

[[nodiscard]] inline bool has_placeholder(std::string_view pattern) {
  return pattern.find("${") != std::string_view::npos;
}

/// Returns what stands in the table.
[[nodiscard]] boost::json::object broker_table(const BrokerConfig& broker);

/// Returns the type without whose subscription the source is not read, or an empty text (M30).
[[nodiscard]] std::string awaited_type(const BrokerConfig& broker, const std::string& source);

struct TenantSource {
  std::string tenant;
  std::string configured;  // This is the key in `receive`.
  std::string name;        // The tenant stands here in the place of `{tenant}`.
};
[[nodiscard]] std::vector<TenantSource> sources_of(const BrokerConfig& broker);

/// Returns `format` and `start` of the sources that state them, as the broker's plugin reads them.
[[nodiscard]] boost::json::object options_for_plugin(const BrokerConfig& broker);

}  // namespace stepd::daemon
