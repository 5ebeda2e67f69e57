#pragma once

#include "host/executors/plugin_loader/registry_settings.hpp"
#include "model/catalogue.hpp"
#include "model/plugin_grants.hpp"

namespace stepd::plugin {

/// Lists in the catalogue those of its step types whose requests outlive a call, with the timeouts
/// that their plugins are configured with (C8), and the grants of the named connections (X90).
void add_connectors(engine::Catalogue& catalogue, const RegistrySettings& settings);

using PluginTables = decltype(RegistrySettings::configuration);

/// Reads the `tenants` in the bundled plugins' tables (X36). Throws if one is no list of strings.
[[nodiscard]] engine::Grants grants_of(const PluginTables& tables, const SecretPlaces& secrets);
/// The plugin's own reader does not know that key.
[[nodiscard]] boost::json::object without_grants(std::string_view plugin,
                                                 boost::json::object configuration);

}  // namespace stepd::plugin
