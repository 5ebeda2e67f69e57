#include "host/features/hosts/store_config.hpp"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <ranges>
#include <utility>

#include "host/features/config_keys.hpp"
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

std::string fault_of_host_name(const std::string& name) {
  if (is_host_name(name)) return {};
  return "must have 1 to 100 letters, digits, dots, hyphens and underscores, not begin with a dot "
         "or hyphen, and not be a number";
}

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

void check_store(TomlReader& at, const StoreConfig& store) {
  if (!store.url.empty() && !store.url_file.empty()) {
    at.note("url_file", "cannot be set together with url; remove one");
  }
  if (store.lease < lease_min || store.lease > lease_max) at.note("lease", "must be from 6s to 1h");
}

/// A URL from `url_file` is compared on a reload, but not printed.
void hide_store_url(const StoreConfig& store, Setting& url) {
  leave_out_password(url);
  if (!store.url_file.empty()) url.lines = "";
}

void read_call_slots(TomlReader& at, std::string_view key, Config& config) {
  const auto slots = at.number(key, {1, workers_max});
  if (!slots) return;
  if (config.spare_slots == 0)
    at.note(key, "is another name for call_slots: keep only one of them");
  config.workers = static_cast<std::size_t>(*slots);
  config.spare_slots = 0;
}

/// The default is printed as a comment, because stating it would remove the spare slots (Q8).
void show_call_slots(const Config& config, Setting& key) {
  if (config.spare_slots == 0) {
    key.value = config.workers;
  } else {
    key.lines = "# workers = " + std::to_string(config.workers) + ", and spare slots\n";
  }
}

}  // namespace

Keys<Config> host_keys() {
  const Keys<StoreConfig> store{
      Key{"url", &StoreConfig::url, a_text(fault_of_store_url)}.shown(hide_store_url),
      {"url_file", &StoreConfig::url_file, file_path()},
      {"host_name", &StoreConfig::host_name, a_text(fault_of_host_name)},
      {"lease", &StoreConfig::lease, at_least(0s)},
      table_check(check_store)};
  const auto even_if_empty = [](const Config& config, Setting& key) {
    key.value = config.state_dir.string();
  };
  return {Key{"state_dir", &Config::state_dir, file_path()}.shown(even_if_empty),
          {"call_slots", read_call_slots},
          {"workers", read_call_slots, show_call_slots},
          {"stop_grace", &Config::stop_grace, at_least(0s)},
          key_table("store", &Config::store, store).shown_if([](const Config& config) {
            return !config.store.url.empty();
          })};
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
    note("--host-name", "", fault_of_host_name(store.host_name));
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

void leave_out_password(Setting& url) {
  if (url.value.is_null()) return;
  const std::string shown = without_password(url.value.get_string());
  if (shown == url.value.get_string()) return;
  url.lines = url.name + " = " + in_quotes(shown) + "  # password left out\n";
}

}  // namespace stepd::daemon
