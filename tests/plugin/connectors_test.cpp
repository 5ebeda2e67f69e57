#include "host/executors/plugin_loader/connectors.hpp"

#include <catch2/catch.hpp>
#include <chrono>
#include <optional>
#include <string>

using namespace std::chrono_literals;
using stepd::engine::Connector;

namespace {

/// Returns the connector of a type that declares none, if its plugin's `timeout` is one hour.
std::optional<Connector> inferred(const std::string& plugin, const std::string& name,
                                  const std::string& title) {
  stepd::engine::Catalogue catalogue;
  stepd::engine::StepType& type = catalogue.types[name];
  type.name = name;
  type.plugin = plugin + " 0.1.0";
  type.title = title;
  stepd::plugin::RegistrySettings settings;
  settings.configuration[plugin]["timeout"] = "1h";

  stepd::plugin::add_connectors(catalogue, settings);

  const auto found = catalogue.connectors.find(name);
  if (found == catalogue.connectors.end()) return std::nullopt;
  return found->second;
}

}  // namespace

TEST_CASE("C8: the bundled connectors of releases up to 1.1 are known by their titles") {
  CHECK(inferred("http", "http.request", "Send an HTTP request") ==
        Connector{.timeout = 1h, .is_configurable = true});
  CHECK(inferred("program", "program.run", "Run a program") == Connector{.timeout = 30s});
  CHECK(inferred("postgres", "postgres.sql", "Run SQL statements once, in one transaction") ==
        Connector{.timeout = 1h, .is_configurable = true, .has_barrier = true});
}

TEST_CASE("C8: a user's step type with a bundled name is no connector") {
  CHECK_FALSE(inferred("http", "http.request", "Our own HTTP request").has_value());
  CHECK_FALSE(inferred("shop", "http.request", "Send an HTTP request").has_value());
}
