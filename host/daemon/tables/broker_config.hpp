#pragma once

#include <boost/json/object.hpp>
#include <filesystem>

#include "host/daemon/config.hpp"

/// The tables [broker.NAME]: where messages go to and come from outside.
namespace stepd::daemon {

class TomlReader;

/// Paths are relative to `base`.
void read_brokers(TomlReader& at, Config& config, const std::filesystem::path& base);

/// What stands in the table, as its plugin is told of it.
[[nodiscard]] boost::json::object broker_table(const BrokerConfig& broker);

}  // namespace stepd::daemon
