#pragma once

#include <boost/json/object.hpp>
#include <map>
#include <string>
#include <vector>

#include "host/config/config.hpp"
#include "model/database.hpp"

/// The tables [database.NAME]: where the databases of applications are, and who may name them.
namespace stepd::daemon {

/// Whether the database has no address, so that a worker answers its check-backs (P18).
[[nodiscard]] bool is_left_to_workers(const DatabaseConfig& database);

[[nodiscard]] bool may_have_outbox(const DatabaseConfig& database);

/// What jobs may name.
[[nodiscard]] std::vector<engine::Database> known_databases(const Config& config);

/// What plugins are configured with, by their ids: their own tables, and the databases,
/// brokers and connections they drive. A broker that states no `client` gets this one.
[[nodiscard]] std::map<std::string, boost::json::object, std::less<>> plugin_tables(
    const Config& config, const std::string& client = "stepd");

}  // namespace stepd::daemon
