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

/// Checks one table, and copies it into the form that the http plugin reads. The keys that it may
/// have depend on its `login`.
class ConnectionReader {
 public:
  explicit ConnectionReader(TomlReader& at) : at_(at) {}

  json::object read() {
    if (url("url").find('?') != std::string::npos) {
      at_.note("url", "must not have a query; give it in the step's query");
    }
    table_["tenants"] =
        json::value_from(at_.texts("tenants").value_or(std::vector<std::string>{"default"}));
    strings("headers");
    if (const auto statuses = at_.numbers("retry_statuses", {400, 599})) {
      table_["retry_statuses"] = json::value_from(*statuses);
    }
    retry_patterns();
    header_name("idempotency_header");
    if (const auto length = at_.number("idempotency_length_max", {16, 1000})) {
      table_["idempotency_length_max"] = *length;
    }
    path("ca_file");
    const bool has_certificate = path("certificate_file");
    if (path("key_file") != has_certificate)
      at_.note("key_file", "give both certificate_file and key_file");
    if (const auto kind = at_.text("login")) {
      table_["login"] = *kind;
      login(*kind);
      if (kind != "command" && !has_aws_command()) secret();
    }
    return table_;
  }

 private:
  void login(const std::string& kind) {
    if (kind == "bearer") {
      header_name("token_header");
    } else if (kind == "basic") {
      if (required("user").find(':') != std::string::npos) {
        at_.note("user", "must not have a colon, which separates it from the password");
      }
    } else if (kind == "oauth2") {
      url("token_url");
      required("client_id");
      token_request();
    } else if (kind == "jwt") {
      if (at_.source().contains("token_url")) url("token_url");
      token_request();
    } else if (kind == "command") {
      command();
      header_name("token_header");
    } else if (kind == "aws") {
      required("region");
      required("service");
      if (has_aws_command()) return aws_command();
      copy("access_key_id");
    } else {
      at_.note("login", "must be bearer, basic, oauth2, jwt, command or aws");
    }
  }

  [[nodiscard]] bool has_aws_command() const {
    return at_.source()["login"] == "aws" && at_.source().contains("command");
  }

  void aws_command() {
    command();
    for (const char* key : {"access_key_id", "secret", "secret_env", "secret_file"}) {
      if (at_.any(key)) at_.note(key, "is not used, because command prints the keys: remove one");
    }
  }

  void token_request() {
    for (const char* key : {"token_parameters", "jwt_claims", "jwt_header"}) strings(key);
    header_name("token_header");
  }

  void command() {
    auto words = at_.any("command").value_or(nullptr);
    auto* list = words.if_array();
    if (list == nullptr || list->empty() || !list->front().is_string() ||
        !std::ranges::all_of(*list, is_text_or_secret)) {
      return at_.note("command", R"(must list a program and its arguments, as in ["az", "x"])");
    }
    const std::string program(list->front().get_string());
    if (program.find('/') != std::string::npos) {
      list->front() = (at_.base() / program).lexically_normal().string();
    }
    table_["command"] = std::move(words);
  }

  void retry_patterns() {
    const auto given = at_.any("retry_if");
    if (!given) return;
    const json::array patterns = given->is_array() ? given->get_array() : json::array(1, *given);
    table_["retry_if"] = patterns;
    if (std::ranges::all_of(patterns, is_response_pattern)) return;
    at_.note("retry_if",
             "must be a table, or a list of tables, with values for status, headers, json or "
             R"(body, as in {json.error = "ratelimited"})");
  }

  void secret() {
    const std::string variable = at_.text("secret_env").value_or("");
    if (!variable.empty()) table_["secret_env"] = variable;
    const auto named = at_.any("secret");
    if (named) table_["secret"] = *named;
    const int places = int{path("secret_file")} + int{!variable.empty()} + int{named.has_value()};
    // Some services take an API key as the user, with an empty password.
    const bool is_key_user = table_.contains("user") && is_secret(table_.at("user"));
    if (named && !is_secret(*named)) {
      at_.note("secret", R"(must name a secret, as in {"$secret" = "crm"})");
    } else if (places > 1 || (places == 0 && !is_key_user)) {
      at_.note("secret_file",
               "say where the secret is, with one of secret_file, secret_env and secret");
    } else if (!variable.empty() && std::ranges::count(at_.config().environment, variable) == 0) {
      at_.note("secret_env", "no plugin sees the variable " + variable +
                                 ": add it to environment, or use secret_file");
    }
  }

  /// Returns a string or a reference to a secret, or null.
  static json::value text_or_secret(TomlReader& at, std::string_view key) {
    if (auto value = at.any(key); value && is_secret(*value)) return *std::move(value);
    const auto text = at.text(key);
    return text ? json::value(*text) : json::value();
  }

  /// Returns the text for further checks. The plugin checks the value of a secret.
  std::string copy(std::string_view key) {
    const json::value value = text_or_secret(at_, key);
    if (!value.is_null()) table_[key] = value;
    return value.is_string() ? std::string(value.get_string()) : std::string{};
  }

  std::string required(std::string_view key) {
    if (!at_.source().contains(key)) at_.note(key, "is missing; add it to this connection");
    return copy(key);
  }

  std::string url(std::string_view key) {
    std::string value = required(key);
    if (!value.empty() && !is_service_url(value)) {
      at_.note(key, "must be an address such as \"https://api.example/v1\", without a password");
    }
    return value;
  }

  bool path(std::string_view key) {
    const auto file = at_.path(key);
    if (file) table_[key] = file->string();
    return file.has_value();
  }

  void header_name(std::string_view key) {
    const std::string name = copy(key);
    if (!name.empty() && !is_plain_name(name)) at_.note(key, "must be the name of a header");
  }

  void strings(std::string_view key) {
    at_.table(key, [&](TomlReader& within) {
      json::object& values = table_[key].emplace_object();
      for (const auto& entry : within.source()) {
        values[entry.first.str()] = text_or_secret(within, entry.first.str());
      }
    });
  }

  TomlReader& at_;
  json::object table_;
};

std::string connection_field(const json::object& table, std::string_view key) {
  if (!table.contains(key)) return {};
  return is_secret(table.at(key)) ? "[secret]" : std::string(table.at(key).as_string());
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

/// These values often are further credentials.
void hide_connection_key(const json::object& /*table*/, Setting& key) {
  const auto leave_out = [](json::value& value) {
    if (value.is_string()) value = "[left out]";
  };
  Settings printed{key};
  json::value& value = printed.front().value;
  if (key.name == "user") leave_out(value);
  if (key.name == "headers" || key.name == "token_parameters") {
    for (auto& field : value.as_object()) leave_out(field.value());
  }
  key.lines = to_toml(printed);
}

json::object empty_connection(TomlReader& at, const std::string& name) {
  if (!is_plain_name(name)) at.note(name, "must be named with letters, digits, _, - and .");
  return {};
}

}  // namespace

Keys<Config> connection_keys() {
  const auto read = [](TomlReader& at) { return ConnectionReader(at).read(); };
  const Keys<json::object> keys{keys_as_json(read).shown(hide_connection_key)};
  const auto connections = named_tables(&Config::connections, keys, empty_connection);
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
