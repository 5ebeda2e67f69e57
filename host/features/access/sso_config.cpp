#include "host/features/access/sso_config.hpp"

#include <algorithm>
#include <string_view>

#include "host/features/access/token_file.hpp"
#include "host/features/config_keys.hpp"
#include "model/name_check.hpp"

namespace stepd::daemon {
namespace {

using access::RoleMapping;
using access::SignOnSettings;
using operations::Role;

std::optional<Role> read_role(TomlReader& at, std::string_view key) {
  const Role role = operations::parse_role(at.text(key).value_or("")).value_or(Role::none);
  if (role < Role::read) at.note(key, R"(must be "read", "submit", "operate" or "administer")");
  return role;
}

void read_mapped_tenants(TomlReader& at, std::string_view key, RoleMapping& mapping) {
  const auto tenants = at.texts(key);
  if (!tenants) return;
  if (mapping.role == Role::administer) {
    at.note(key, "must be left out: the role administer covers the whole daemon");
  } else if (tenants->empty() || !std::ranges::all_of(*tenants, engine::is_word)) {
    at.note(key,
            "must list names of letters, digits, dots, dashes and underscores; leave it out to "
            "cover all tenants");
  }
  mapping.tenants = *tenants;
}

void show_mapped_tenants(const RoleMapping& mapping, Setting& key) {
  if (!mapping.tenants.empty()) key.value = as_stated(mapping.tenants);
}

RoleMapping empty_mapping(TomlReader& at, const std::string& name) {
  if (name.empty() || name.contains(',')) {
    at.note(name, "must be a name without commas, because commas separate a header's names");
  }
  return {};
}

Key<SignOnSettings> mapping_tables(const std::string& name,
                                   access::RoleMappings SignOnSettings::*mappings) {
  const Form<Role> role{read_role, [](Role each) { return boost::json::value(name_of(each)); }};
  const Keys<RoleMapping> mapping{{"role", &RoleMapping::role, role},
                                  {"tenants", read_mapped_tenants, show_mapped_tenants}};
  return key_table<SignOnSettings>(name, {named_tables(mappings, mapping, empty_mapping)});
}

Key<SignOnSettings> header_key(const std::string& name, std::string SignOnSettings::*header) {
  const auto fault = [usual = SignOnSettings{}.*header](const std::string& given) {
    return engine::is_word(given) ? "" : "must name a header, such as " + in_quotes(usual);
  };
  return Key{name, header, a_text(fault)}.shown_if(
      [](const SignOnSettings& sso) { return !sso.secret_file.empty(); });
}

std::string fault_of_sign_out_url(const std::string& url) {
  if (url.starts_with('/') || url.starts_with("https://") || url.starts_with("http://")) return {};
  return R"(must be a URL or a path, such as "/oauth2/sign_out")";
}

void require_secret_and_proxy(TomlReader& at, const SignOnSettings& sso) {
  if (sso.secret_file.empty()) {
    at.note("secret_file", "is required: name the file with the secret that the proxy sends");
  }
  if (at.config().proxy.public_url.empty() || at.config().proxy.trusted.empty()) {
    at.note("secret_file", "needs a proxy: set proxy.public_url and proxy.trusted");
  }
}

}  // namespace

Keys<Config> sso_keys() {
  const Keys<SignOnSettings> sso{
      {"secret_file", &SignOnSettings::secret_file, literal_path()},
      table_check(require_secret_and_proxy),
      header_key("user_header", &SignOnSettings::user_header),
      header_key("groups_header", &SignOnSettings::groups_header),
      {"sign_out_url", &SignOnSettings::sign_out_url, a_text(fault_of_sign_out_url)},
      mapping_tables("groups", &SignOnSettings::groups).shared(),
      mapping_tables("users", &SignOnSettings::users).shared()};
  return {key_table("sso", &Config::sso, sso).reloadable()};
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

}  // namespace stepd::daemon
