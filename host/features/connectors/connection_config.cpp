#include "host/features/connectors/connection_config.hpp"

#include <Poco/Exception.h>
#include <Poco/URI.h>

#include <algorithm>
#include <boost/json.hpp>
#include <memory>
#include <stdexcept>

#include "host/features/config_keys.hpp"

namespace stepd::daemon {
namespace {

namespace json = boost::json;

/// A table is kept as the JSON that the http plugin reads.
using ConnectionKey = Key<json::object>;

bool is_plain_name(std::string_view name) {
  constexpr std::string_view allowed =
      "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-.";
  return !name.empty() && name.find_first_not_of(allowed) == name.npos;
}

bool is_service_url(const std::string& text) try {
  const Poco::URI url(text);
  return (url.getScheme() == "http" || url.getScheme() == "https") && !url.getHost().empty() &&
         url.getUserInfo().empty() && text.find_first_of(" #") == text.npos;
} catch (const Poco::Exception&) {
  return false;
}

bool is_secret(const json::value& value) { return plugin::named_secret(value).has_value(); }

bool is_text_or_secret(const json::value& value) { return value.is_string() || is_secret(value); }

/// An empty table or list would match every response, or none.
bool is_whole_pattern(const json::value& value) {
  if (const auto* list = value.if_array()) {
    return !list->empty() && std::ranges::all_of(*list, is_whole_pattern);
  }
  const auto is_whole = [](const auto& field) { return is_whole_pattern(field.value()); };
  const auto* table = value.if_object();
  return table == nullptr || (!table->empty() && std::ranges::all_of(*table, is_whole));
}

bool is_response_pattern(const json::value& value) {
  const auto is_part = [](const auto& field) {
    if (field.key() == "headers") return field.value().is_object();
    return field.key() == "status" || field.key() == "json" || field.key() == "body";
  };
  return value.is_object() && is_whole_pattern(value) &&
         std::ranges::all_of(value.get_object(), is_part);
}

std::string connection_field(const json::object& table, std::string_view key) {
  if (!table.contains(key)) return {};
  return is_secret(table.at(key)) ? "[secret]" : std::string(table.at(key).as_string());
}

/// The key sets the table's field of the same name.
template <typename Value>
ConnectionKey field(const std::string& name, const Form<Value>& form) {
  ConnectionKey field(
      name,
      [form](TomlReader& at, std::string_view key, json::object& table) {
        if (const auto value = form.read(at, key)) table[key] = form.show(*value);
      },
      [name](const json::object& table, Setting& key) {
        if (table.contains(name)) key.value = table.at(name);
        key.is_quoted = true;
      });
  field.copy = [name](json::object& to, const json::object& from) {
    if (from.contains(name)) to[name] = from.at(name);
  };
  return field;
}

/// Only a text is checked here. The plugin checks the value of a secret.
Form<json::value> text_or_secret(const TextFault& fault = {}) {
  return {[fault](TomlReader& at, std::string_view key) {
    if (auto value = at.any(key); value && is_secret(*value)) return value;
    return a_text(fault).read(at, key).transform(as_stated<std::string>);
  }};
}

Form<json::value> required_text(const TextFault& fault = {}) {
  return {[fault](TomlReader& at, std::string_view key) {
    if (!at.source().contains(key)) at.note(key, "is missing; add it to this connection");
    return text_or_secret(fault).read(at, key);
  }};
}

Form<json::object> table_of_texts() {
  return {[](TomlReader& at, std::string_view key) {
    std::optional<json::object> texts;
    at.table(key, [&texts](TomlReader& within) {
      json::object& values = texts.emplace();
      for (const auto& [name, node] : within.source()) {
        values[name.str()] = text_or_secret().read(within, name.str()).value_or(nullptr);
      }
    });
    return texts;
  }};
}

std::string fault_of_service_url(const std::string& url) {
  if (is_service_url(url)) return {};
  return "must be an address such as \"https://api.example/v1\", without a password";
}

std::string fault_of_header_name(const std::string& name) {
  return is_plain_name(name) ? "" : "must be the name of a header";
}

std::string fault_of_user(const std::string& user) {
  return user.contains(':') ? "must not have a colon, which separates it from the password" : "";
}

std::optional<json::value> read_tenants(TomlReader& at, std::string_view key) {
  return json::value_from(at.texts(key).value_or(std::vector<std::string>{"default"}));
}

std::optional<json::value> read_retry_statuses(TomlReader& at, std::string_view key) {
  return at.numbers(key, {400, 599}).transform(as_stated<std::vector<std::int64_t>>);
}

std::optional<json::value> read_retry_patterns(TomlReader& at, std::string_view key) {
  auto patterns = at.any(key);
  if (!patterns) return patterns;
  if (!patterns->is_array()) *patterns = json::array(1, *patterns);
  if (!std::ranges::all_of(patterns->get_array(), is_response_pattern)) {
    at.note(key,
            "must be a table, or a list of tables, with values for status, headers, json or "
            R"(body, as in {json.error = "ratelimited"})");
  }
  return patterns;
}

/// Google's key file for the login `jwt` has the address in it.
std::optional<json::value> read_token_url(TomlReader& at, std::string_view key) {
  const auto form = at.source()["login"] == "jwt" ? text_or_secret : required_text;
  return form(fault_of_service_url).read(at, key);
}

std::optional<json::value> read_command(TomlReader& at, std::string_view key) {
  auto words = at.any(key);
  auto* list = words ? words->if_array() : nullptr;
  if (list == nullptr || list->empty() || !list->front().is_string() ||
      !std::ranges::all_of(*list, is_text_or_secret)) {
    at.note(key, R"(must list a program and its arguments, as in ["az", "x"])");
    return std::nullopt;
  }
  const std::string program(list->front().get_string());
  if (program.contains('/')) list->front() = (at.base() / program).lexically_normal().string();
  return words;
}

ConnectionKey::Applies login_is(const std::vector<std::string>& logins) {
  return [logins](const TomlReader&, const json::object& table) {
    return std::ranges::contains(logins, connection_field(table, "login"));
  };
}

bool has_aws_command(const TomlReader& at, const json::object& /*table*/) {
  return at.source()["login"] == "aws" && at.source().contains("command");
}

bool has_aws_secret(const TomlReader& at, const json::object& table) {
  return at.source()["login"] == "aws" && !has_aws_command(at, table);
}

bool needs_command(const TomlReader& at, const json::object& table) {
  return at.source()["login"] == "command" || has_aws_command(at, table);
}

bool needs_secret(const TomlReader& at, const json::object& table) {
  return table.contains("login") && !needs_command(at, table);
}

void check_query(TomlReader& at, const json::object& table) {
  if (!connection_field(table, "url").contains('?')) return;
  at.note("url", "must not have a query; give it in the step's query");
}

void check_key_pair(TomlReader& at, const json::object& table) {
  if (table.contains("key_file") == table.contains("certificate_file")) return;
  at.note("key_file", "give both certificate_file and key_file");
}

void check_aws_command(TomlReader& at, const json::object& /*table*/) {
  for (const char* key : {"access_key_id", "secret", "secret_env", "secret_file"}) {
    if (at.any(key)) at.note(key, "is not used, because command prints the keys: remove one");
  }
}

void check_secret_place(TomlReader& at, const json::object& table) {
  const auto places =
      table.count("secret_file") + table.count("secret_env") + table.count("secret");
  const std::string variable = connection_field(table, "secret_env");
  // Some services take an API key as the user, with an empty password.
  const bool is_key_user = table.contains("user") && is_secret(table.at("user"));
  if (table.contains("secret") && !is_secret(table.at("secret"))) {
    at.note("secret", R"(must name a secret, as in {"$secret" = "crm"})");
  } else if (places > 1 || (places == 0 && !is_key_user)) {
    at.note("secret_file",
            "say where the secret is, with one of secret_file, secret_env and secret");
  } else if (!variable.empty() && !std::ranges::contains(at.config().environment, variable)) {
    at.note("secret_env", "no plugin sees the variable " + variable +
                              ": add it to environment, or use secret_file");
  }
}

/// The key's text often is a further credential, so it is compared but not printed.
void leave_out_text(const json::object& /*table*/, Setting& key) {
  if (key.value.is_string()) key.lines = in_quotes(key.name) + " = \"[left out]\"\n";
}

/// Like `leave_out_text`, for the texts in a table.
void leave_out_texts(const json::object& /*table*/, Setting& key) {
  if (!key.value.is_object()) return;
  Settings printed{key};
  for (auto& each : printed.front().value.get_object()) {
    if (each.value().is_string()) each.value() = "[left out]";
  }
  key.lines = to_toml(printed);
}

Keys<json::object> keys_of_connection() {
  using AnyForm = Form<json::value>;
  const auto requests_token = login_is({"oauth2", "jwt"});
  const auto sends_token = login_is({"bearer", "oauth2", "jwt", "command"});
  return {
      field("url", required_text(fault_of_service_url)),
      table_check(check_query),
      field("tenants", AnyForm{read_tenants}).shared(),
      field("headers", table_of_texts()).shown(leave_out_texts),
      field("retry_statuses", AnyForm{read_retry_statuses}),
      field("retry_if", AnyForm{read_retry_patterns}),
      field("idempotency_header", text_or_secret(fault_of_header_name)),
      field("idempotency_length_max", between(16, 1000)),
      field("ca_file", file_path()),
      field("certificate_file", file_path()),
      field("key_file", file_path()),
      table_check(check_key_pair),
      field("login", one_of({"bearer", "basic", "oauth2", "jwt", "command", "aws"})),
      field("user", required_text(fault_of_user))
          .read_if(login_is({"basic"}))
          .shown(leave_out_text),
      field("token_url", AnyForm{read_token_url}).read_if(requests_token),
      field("client_id", required_text()).read_if(login_is({"oauth2"})),
      field("token_parameters", table_of_texts()).read_if(requests_token).shown(leave_out_texts),
      field("jwt_claims", table_of_texts()).read_if(requests_token),
      field("jwt_header", table_of_texts()).read_if(requests_token),
      field("region", required_text()).read_if(login_is({"aws"})),
      field("service", required_text()).read_if(login_is({"aws"})),
      field("command", AnyForm{read_command}).read_if(needs_command),
      table_check(check_aws_command).read_if(has_aws_command),
      field("token_header", text_or_secret(fault_of_header_name)).read_if(sends_token),
      field("access_key_id", text_or_secret()).read_if(has_aws_secret),
      field("secret_env", a_text()).read_if(needs_secret),
      field("secret", AnyForm{&TomlReader::any}).read_if(needs_secret),
      field("secret_file", file_path()).read_if(needs_secret),
      table_check(check_secret_place).read_if(needs_secret)};
}

void collect_secrets(const json::value& value, json::array& found) {
  if (is_secret(value)) {
    found.push_back(value);
  } else if (const auto* table = value.if_object()) {
    for (const auto& field : *table) collect_secrets(field.value(), found);
  } else if (const auto* list = value.if_array()) {
    for (const auto& element : *list) collect_secrets(element, found);
  }
}

json::object empty_connection(TomlReader& at, const std::string& name) {
  if (!is_plain_name(name)) at.note(name, "must be named with letters, digits, _, - and .");
  return {};
}

}  // namespace

Keys<Config> connection_keys() {
  const auto connections =
      named_tables(&Config::connections, keys_of_connection(), empty_connection);
  return {key_table<Config>("connection", {connections}).reloadable()};
}

json::object connections_for_plugin(const Config& config) {
  json::object tables;
  for (auto [name, table] : config.connections) {
    json::array hidden;
    collect_secrets(table, hidden);
    // An earlier build of the plugin, which a job may be pinned to, does not know these keys.
    if (!hidden.empty()) {
      json::object fallback{{"tenants", table.at("tenants")}};
      table["hidden"] = std::move(hidden);
      table["$fallback"] = std::move(fallback);  // A missing secret stops only this connection.
    }
    tables[name] = std::move(table);
  }
  return tables;
}

json::object without_credentials(json::object table) {
  for (auto& member : table) {
    json::value& value = member.value();
    if (value.is_object()) value = without_credentials(value.get_object());
    if (value.is_string() && (member.key() == "token" || member.key() == "password"))
      value = "[left out]";
  }
  return table;
}

std::vector<http::ConnectionUsage> connection_usage(const Config& config,
                                                    runtime::StepCounters& counters) {
  std::vector<http::ConnectionUsage> all;
  all.reserve(config.connections.size());
  for (const auto& [name, table] : config.connections) {
    all.push_back({.name = name,
                   .url = connection_field(table, "url"),
                   .login = connection_field(table, "login"),
                   .tenants = json::value_to<std::vector<std::string>>(table.at("tenants")),
                   .count = counters.of(name).count()});
  }
  return all;
}

plugin::SecretPlaces connection_secrets(const Config& config) {
  plugin::SecretPlaces places;
  for (const auto& [name, table] : config.connections) {
    for (const char* key : {"secret_file", "key_file"}) {
      if (!table.contains(key)) continue;
      plugin::SecretPlace& place = places["connection." + name + "." + key];
      place.file = connection_field(table, key);
      if (std::string_view(key) != "secret_file" || table.at("login") != "basic") continue;
      // A password may be an empty line.
      place.source = std::make_shared<CredentialFile>(place.file, [](const std::string& content) {
        if (content.empty()) throw std::runtime_error("is empty");
        return content;
      });
    }
  }
  return places;
}

}  // namespace stepd::daemon
