#include "host/features/hosts/store_config.hpp"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <ranges>
#include <utility>

#include "base/http/text.hpp"
#include "host/config/toml_reader.hpp"
#include "host/features/access/secret_text.hpp"
#include "storage/postgres/connection.hpp"

namespace stepd::daemon {
namespace {

constexpr std::chrono::seconds lease_min{6};  // calls are stopped 5 s before it ends (N4)
constexpr std::chrono::hours lease_max{1};
constexpr std::size_t host_name_bytes_max = 100;

/// A URL as libpq splits it.
struct UrlParts {
  std::string_view scheme;  // with "://"
  std::string_view login;   // USER:PASSWORD@
  std::string_view server;  // HOST:PORT,.../DATABASE
  std::string_view query;   // after the "?"
};

UrlParts parts_of_url(std::string_view url) {
  const auto take = [&url](std::size_t count) {
    const std::string_view taken = url.substr(0, count);
    url.remove_prefix(taken.size());
    return taken;
  };
  UrlParts parts;
  parts.scheme = take(url.find("://") + 3);
  if (const auto end = url.find_first_of("@/"); end != url.npos && url[end] == '@') {
    parts.login = take(end + 1);
  }
  parts.server = take(url.find('?'));
  take(1);
  parts.query = url;
  return parts;
}

bool is_digits(std::string_view text) { return text.find_first_not_of("0123456789") == text.npos; }

/// libpq would take a part of a password with an unencoded `@` or `/` for the server, and its
/// messages would quote that.
bool is_plain_server(std::string_view server) {
  if (server.find('@') != server.npos) return false;
  for (const auto each : std::views::split(server.substr(0, server.find('/')), ',')) {
    std::string_view host(each.begin(), each.end());
    if (host.starts_with('[')) host.remove_prefix(std::min(host.find(']'), host.size()));
    const auto colon = host.find(':');
    if (colon != host.npos && !is_digits(host.substr(colon + 1))) return false;
  }
  return true;
}

/// Routes take an epoch in place of a name, so a name is no number.
bool is_host_name(std::string_view name) {
  constexpr std::string_view letters =
      "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_";
  return !is_digits(name) && name.size() <= host_name_bytes_max &&
         name.find_first_not_of(letters) == name.npos && !name.starts_with('-') &&
         !name.starts_with('.');
}

constexpr const char* host_name_rule =
    "must have 1 to 100 letters, digits, dots, hyphens and underscores, not begin with a dot or "
    "hyphen, and not be a number";

std::string name_of_machine() {
  std::array<char, 256> buffer{};
  ::gethostname(buffer.data(), buffer.size() - 1);
  std::string name = buffer.data();
  if (is_host_name(name)) return name;
  return is_host_name("host-" + name) ? "host-" + name : "host";
}

/// All connections of a host must reach the same database, so the first URL fixes that.
CredentialFile::Parse url_parser() {
  return [database = std::string()](const std::string& content) mutable {
    std::string url = content.substr(0, content.find_last_not_of(" \t\r\n") + 1);
    const std::string fault = fault_of_store_url(url);
    if (!fault.empty()) throw std::runtime_error("has a content that " + fault);
    const std::string named = storage::postgres::describe(url);
    if (database.empty()) database = named;
    if (named == database) return url;
    throw std::runtime_error("names another database than " + database + ", which needs a restart");
  };
}

/// The fault of the file; empty: `store.url` is its content.
std::string read_url_file(StoreConfig& store) {
  store.url_source = std::make_shared<CredentialFile>(store.url_file, url_parser());
  const auto [url, fault] = store.url_source->read();
  store.url = url;
  if (fault.empty()) return {};
  return store.url_file.string() + " " + fault +
         "; write the URL into it, readable for the user that stepd runs as";
}

}  // namespace

void read_store(TomlReader& at, StoreConfig& store, const std::filesystem::path& base) {
  if (const auto url = at.text("url")) {
    store.url = *url;
    if (auto fault = fault_of_store_url(*url); !fault.empty()) at.note("url", std::move(fault));
  }
  if (const auto file = at.text("url_file")) {
    store.url_file = (base / *file).lexically_normal();
    if (!store.url.empty()) at.note("url_file", "cannot be set together with url; remove one");
  }
  if (const auto name = at.text("host_name")) {
    store.host_name = *name;
    if (!is_host_name(*name)) at.note("host_name", host_name_rule);
  }
  store.lease = at.span("lease").value_or(store.lease);
  if (store.lease < lease_min || store.lease > lease_max) at.note("lease", "must be from 6s to 1h");
}

void complete_store(LoadedConfig& loaded, const Overrides& overrides) {
  StoreConfig& store = loaded.config.store;
  const auto note = [&loaded](const char* place, const char* key, std::string fault) {
    if (!fault.empty()) loaded.problems.push_back({place, key, std::move(fault)});
  };
  const bool is_shared = overrides.store || !store.url.empty() || !store.url_file.empty();
  if (overrides.store) {
    store.url = *overrides.store;
    store.url_file.clear();
    note("--store", "", fault_of_store_url(store.url));
  } else if (store.url.empty() && is_shared) {
    note("store", "url_file", read_url_file(store));
  }
  if (overrides.host_name) {
    store.host_name = *overrides.host_name;
    if (!is_host_name(store.host_name)) note("--host-name", "", host_name_rule);
  }
  if (!is_shared && !store.host_name.empty()) {
    note("store", "host_name", "needs a PostgreSQL store; add --store, or url in [store]");
  }
  if (store.host_name.empty()) store.host_name = name_of_machine();
}

Config with_current_login(Config config) {
  if (config.store.url_source) config.store.url = config.store.url_source->read().value;
  return config;
}

std::string fault_of_store_url(const std::string& url) {
  const std::string form = "must be postgresql://USER@HOST:PORT/DATABASE";
  if (!url.starts_with("postgresql://") && !url.starts_with("postgres://")) {
    return form + (url.empty() ? ", but is empty" : "; without a store's URL, stepd uses SQLite");
  }
  const bool has_blanks = std::ranges::any_of(
      url, [](char letter) { return static_cast<unsigned char>(letter) <= ' '; });
  bool is_readable = !has_blanks && is_plain_server(parts_of_url(url).server);
  try {
    static_cast<void>(storage::postgres::describe(url));
  } catch (const storage::StoreError&) {
    is_readable = false;
  }
  if (is_readable) return {};
  return form +
         ", with only libpq's parameters, and with special characters percent-encoded "
         "(@ as %40, / as %2F, % as %25)";
}

std::string without_password(std::string_view url) {
  const auto [scheme, login, server, query] = parts_of_url(url);
  std::string shown(scheme);
  if (!login.empty()) shown.append(login.substr(0, login.find_first_of(":@"))).append("@");
  shown.append(server);
  char separator = '?';
  for (const auto each : std::views::split(query, '&')) {
    const std::string_view parameter(each.begin(), each.end());
    const std::string_view key = parameter.substr(0, parameter.find('='));
    if (key.ends_with("password") || key.ends_with("Password") || key.find('%') != key.npos)
      continue;
    shown.append(1, std::exchange(separator, '&')).append(parameter);
  }
  return shown;
}

std::string store_table(const StoreConfig& store) {
  if (store.url.empty()) return {};
  std::string text = "\n[store]\n";
  if (store.url_file.empty()) {
    const std::string shown = without_password(store.url);
    text += "url = " + in_quotes(shown) + (shown == store.url ? "\n" : "  # password left out\n");
  } else {
    text += "url_file = " + in_quotes(store.url_file.string()) + "\n";
  }
  return text + "host_name = " + in_quotes(store.host_name) +
         "\nlease = " + in_quotes(http::to_text(store.lease)) + "\n";
}

std::string shared_settings_hash(const Config& config) {
  Config shared;
  shared.limits = config.limits;
  shared.retry = config.retry;
  shared.worker_lease = config.worker_lease;
  shared.audit = config.audit;
  for (const DatabaseConfig& each : config.databases) {
    shared.databases.push_back({.name = each.name,
                                .driver = each.driver,
                                .tenants = each.tenants,
                                .sql_steps = each.sql_steps,
                                .outbox = each.outbox,
                                .read_only = each.read_only});
  }
  for (const BrokerConfig& each : config.brokers) {
    shared.brokers.push_back({.name = each.name,
                              .driver = each.driver,
                              .client = each.client,
                              .tenants = each.tenants,
                              .receive = each.receive,
                              .routes = each.routes,
                              .options = each.options});
  }
  shared.sso = {.groups = config.sso.groups, .users = config.sso.users};
  for (const auto& [name, place] : config.secrets) shared.secrets[name].grant = place.grant;
  for (const auto& [name, table] : config.connections) {
    shared.connections[name]["tenants"] = table.at("tenants");
  }
  return access::hash_of(to_toml(shared));
}

}  // namespace stepd::daemon
