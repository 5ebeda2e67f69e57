#include "host/daemon/worker/refused_files.hpp"

#include "base/encoding/hexadecimal.hpp"
#include "base/encoding/utf8.hpp"
#include "base/json/json_value.hpp"
#include "base/system/sha256.hpp"
#include "host/executors/plugin_loader/plugin_file.hpp"

namespace stepd::daemon {
namespace {

constexpr std::size_t refused_files_max = 20;
constexpr std::size_t refusal_bytes_max = 497;  // A shortened text gets three more bytes.

}  // namespace

void RefusedFiles::hash(const std::vector<std::filesystem::path>& files) {
  for (const std::filesystem::path& file : files) {
    hashes_.erase(file.string());
    const auto read = plugin::read_judged(file, plugin::Writers::anybody, plugin::plugin_bytes_max);
    if (const auto* bytes = std::get_if<std::string>(&read))
      hashes_.emplace(file.string(), text::hexadecimal(plugin::sha256(*bytes)));
  }
}

std::string RefusedFiles::list(const std::vector<plugin::PluginLine>& lines,
                               runtime::CallSecrets& secrets) const {
  boost::json::array files;
  for (const plugin::PluginLine& line : lines) {
    if (line.standing != plugin::Standing::refused || files.size() == refused_files_max) continue;
    const std::string name = std::filesystem::path(line.file).filename().string();
    const auto hashed = line.sha256.empty() ? hashes_.find(line.file) : hashes_.end();
    files.push_back({{"file", text::readable(name, refusal_bytes_max)},
                     {"sha256", hashed == hashes_.end() ? line.sha256 : hashed->second},
                     {"reason", text::readable(secrets.blotted(line.refused), refusal_bytes_max)}});
  }
  return text::text_of(files);
}

}  // namespace stepd::daemon
