#include "host/features/connectors/client_certificates.hpp"

#include "base/encoding/url.hpp"
#include "host/features/connectors/database_config.hpp"

namespace stepd::daemon {
namespace {

std::set<std::string> certificates_in_table(const boost::json::object& table) {
  std::set<std::string> files;
  for (const auto& field : table) {
    if (const auto* inner = field.value().if_object()) files.merge(certificates_in_table(*inner));
    const auto* file = field.value().if_string();
    if (file != nullptr && field.key().starts_with("certificate")) files.emplace(*file);
  }
  return files;
}

std::string certificate_in_url(const std::string& url) {
  const text::UrlParts parts = text::split_url(url);
  for (const auto& [name, value] : parts.options) {
    // libpq accepts a question mark in a password, whose rest then precedes the first name.
    if (name.ends_with("sslcert")) return text::percent_decoded(value).value_or("");
  }
  return {};
}

}  // namespace

std::map<std::string, engine::TimePoint> client_certificate_ends(const Config& config) {
  std::set<std::string> files{certificate_in_url(config.store.url)};
  for (const DatabaseConfig& each : config.databases) files.insert(certificate_in_url(each.url));
  for (const auto& [id, table] : plugin_tables(config)) files.merge(certificates_in_table(table));
  std::map<std::string, engine::TimePoint> ends;
  for (const std::string& file : files) {
    if (const auto end = http::certificate_end(file)) ends.emplace(file, *end);
  }
  return ends;
}

}  // namespace stepd::daemon
