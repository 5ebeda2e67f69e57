#include "host/features/access/sso_config.hpp"

#include <algorithm>
#include <string_view>

#include "host/config/toml_reader.hpp"
#include "host/features/access/token_file.hpp"
#include "model/name_check.hpp"

namespace stepd::daemon {
namespace {

using operations::Role;

access::RoleMapping read_mapping(TomlReader& table) {
  const Role role = operations::parse_role(table.text("role").value_or("")).value_or(Role::none);
  if (role < Role::read) {
    table.note("role", R"(must be "read", "submit", "operate" or "administer")");
  }
  const auto tenants = table.texts("tenants");
  if (!tenants) return {.role = role};
  if (role == Role::administer) {
    table.note("tenants", "must be left out: the role administer covers the whole daemon");
  } else if (tenants->empty() || !std::ranges::all_of(*tenants, engine::is_word)) {
    table.note("tenants",
               "must list names of letters, digits, dots, dashes and underscores; leave it out to "
               "cover all tenants");
  }
  return {.role = role, .tenants = *tenants};
}

access::RoleMappings read_mappings(TomlReader& at) {
  access::RoleMappings mappings;
  at.each_table([&](const std::string& name, const toml::table&) {
    if (name.empty() || name.find(',') != std::string::npos) {
      at.note(name, "must be a name without commas, because commas separate a header's names");
    }
    at.table(name, [&](TomlReader& table) { mappings[name] = read_mapping(table); });
  });
  return mappings;
}

std::string read_header_name(TomlReader& table, std::string_view key, const std::string& usual) {
  std::string name = table.text(key).value_or(usual);
  if (!engine::is_word(name)) table.note(key, "must name a header, such as " + in_quotes(usual));
  return name;
}

std::string mapping_tables(std::string_view kind, const access::RoleMappings& mappings) {
  std::string text;
  for (const auto& [name, mapping] : mappings) {
    text.append("\n[sso.").append(kind).append(".").append(in_quotes(name));
    text.append("]\nrole = ").append(in_quotes(name_of(mapping.role))).append("\n");
    if (mapping.tenants.empty()) continue;
    text.append("tenants = ").append(text_list(mapping.tenants)).append("\n");
  }
  return text;
}

}  // namespace

void read_sso(TomlReader& table, Config& config, const std::filesystem::path& base) {
  access::SignOnSettings& sso = config.sso;
  if (const auto file = table.text("secret_file")) {
    sso.secret_file = base / *file;
  } else {
    table.note("secret_file", "is required: name the file with the secret that the proxy sends");
  }
  if (config.proxy.public_url.empty() || config.proxy.trusted.empty()) {
    table.note("secret_file", "needs a proxy: set proxy.public_url and proxy.trusted");
  }
  sso.user_header = read_header_name(table, "user_header", sso.user_header);
  sso.groups_header = read_header_name(table, "groups_header", sso.groups_header);
  if (const auto url = table.text("sign_out_url")) {
    sso.sign_out_url = *url;
    if (!url->starts_with('/') && !url->starts_with("https://") && !url->starts_with("http://")) {
      table.note("sign_out_url", R"(must be a URL or a path, such as "/oauth2/sign_out")");
    }
  }
  table.table("groups", [&](TomlReader& groups) { sso.groups = read_mappings(groups); });
  table.table("users", [&](TomlReader& users) { sso.users = read_mappings(users); });
}

void check_sso(LoadedConfig& loaded) try {
  const std::filesystem::path& file = loaded.config.sso.secret_file;
  if (!file.empty()) loaded.config.sso_source = open_token_file(file);
} catch (const std::runtime_error& error) {
  loaded.problems.push_back({.place = "sso", .key = "secret_file", .message = error.what()});
}

std::shared_ptr<const access::SignOn> sign_on_of(const Config& config) {
  if (!config.sso_source) return nullptr;
  return std::make_shared<const access::SignOn>(config.sso, logged_source(config.sso_source));
}

std::string sso_tables(const access::SignOnSettings& sso) {
  std::string keys;
  if (!sso.secret_file.empty()) {
    keys = "\n[sso]\nsecret_file = " + in_quotes(sso.secret_file.string()) +
           "\nuser_header = " + in_quotes(sso.user_header) +
           "\ngroups_header = " + in_quotes(sso.groups_header) + "\n";
  }
  if (!sso.sign_out_url.empty()) keys += "sign_out_url = " + in_quotes(sso.sign_out_url) + "\n";
  return keys + mapping_tables("groups", sso.groups) + mapping_tables("users", sso.users);
}

}  // namespace stepd::daemon
