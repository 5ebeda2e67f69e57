#include "host/features/files/file_plugins.hpp"

#include <string>

#include "host/features/connectors/database_config.hpp"

namespace stepd::daemon {

std::filesystem::path files_root(const Config& config) {
  return config.files.empty() && config.store.url.empty() ? config.state_dir / "files"
                                                          : config.files;
}

std::map<std::filesystem::path, std::vector<std::string_view>> files_folders(const Config& config) {
  std::map<std::filesystem::path, std::vector<std::string_view>> folders;
  if (const auto root = files_root(config); !root.empty()) folders[root.lexically_normal()];
  auto tables = plugin_tables(config);
  for (const FilePlugin& each : file_plugins) {
    const auto* name = tables[std::string(each.id)]["files"].if_string();
    if (name == nullptr || name->empty() || each.writer.empty()) continue;
    folders[std::filesystem::absolute(name->c_str()).lexically_normal()].push_back(each.writer);
  }
  return folders;
}

}  // namespace stepd::daemon
