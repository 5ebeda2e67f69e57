#include <system_error>

#include "host/features/config_keys.hpp"
#include "host/features/files/files_groups.hpp"
#include "model/name_check.hpp"

namespace stepd::daemon {
namespace {

namespace fs = std::filesystem;
using TenantGroups = decltype(Config::files_groups);

std::optional<fs::path> read_files_folder(TomlReader& at, std::string_view key) {
  const auto given = at.path(key);
  if (!given) return std::nullopt;
  fs::path folder = fs::absolute(*given);
  if (std::error_code error; !fs::is_directory(folder, error)) {
    at.note(key, "names " + folder.string() + ", which is not a folder: create it");
  }
  return folder;
}

std::optional<TenantGroups> read_files_groups(TomlReader& at, std::string_view key) {
  const auto table = at.any(key);
  if (!table) return std::nullopt;
  if (!table->is_object() || at.config().files.empty()) {
    at.note(key, R"(needs the key files, and the form {default = "GROUP"})");
    return std::nullopt;
  }
  TenantGroups groups;
  for (const auto& each : table->get_object()) {
    const std::string tenant(each.key());
    const boost::json::value& given = each.value();
    const std::string group = given.is_string()  ? std::string(given.get_string())
                              : given.is_int64() ? std::to_string(given.get_int64())
                                                 : "";
    if (!engine::is_word(tenant) || tenant == "." || tenant == "..") {
      at.note(key, "has " + in_quotes(tenant) + ", which is not a tenant's name");
    } else if (!group_number(group)) {
      at.note(key, "names the group " + in_quotes(group) +
                       ", which this machine lacks: create it, or give its number");
    }
    groups[tenant] = group;
  }
  return groups;
}

}  // namespace

Keys<Config> file_keys() {
  return {{"files", &Config::files, Form<fs::path>{read_files_folder}},
          {"files_groups", &Config::files_groups, if_set(Form<TenantGroups>{read_files_groups})}};
}

}  // namespace stepd::daemon
