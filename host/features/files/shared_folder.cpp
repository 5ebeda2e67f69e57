#include "host/features/files/shared_folder.hpp"

#include <algorithm>
#include <cstdint>
#include <fstream>
#include <span>
#include <string>

#include "base/version/version.hpp"
#include "host/features/doctor/finding_texts.hpp"
#include "host/features/files/file_plugins.hpp"
#include "model/shared_catalogue.hpp"
#include "model/worker_pool.hpp"

namespace stepd::daemon {
namespace {

/// Host numbers are reused, so markers do not pile up. The file holds the host's epoch.
std::filesystem::path marker_in(const std::filesystem::path& folder, engine::StoreName lineage,
                                std::uint32_t host_number) {
  return folder /
         (".stepd-host-" + std::to_string(lineage.value) + "-" + std::to_string(host_number));
}

bool is_marker_of(const std::filesystem::path& marker, engine::Epoch epoch) {
  std::int64_t written = 0;
  return std::ifstream(marker) >> written && written == epoch.value;
}

/// A host of another version may write no marker, and one without these step types needs none.
bool needs_marker(storage::Hosts& hosts, const storage::HostLine& host,
                  std::span<const std::string_view> writers) {
  if (host.identity.version != program_version()) return false;
  const auto announced = hosts.catalogue(host.epoch);
  if (!announced) return false;
  engine::Catalogue catalogue = engine::decode_catalogue(*announced);
  engine::extract_pools(catalogue);
  return std::ranges::any_of(writers, [&](auto type) { return catalogue.find(type) != nullptr; });
}

}  // namespace

void write_host_markers(const Config& config, engine::StoreName lineage,
                        const storage::Membership& own) {
  for (const auto& [folder, writers] : files_folders(config)) {
    const auto marker = marker_in(folder, lineage, own.number);
    if (!is_marker_of(marker, own.epoch)) std::ofstream(marker) << own.epoch.value << '\n';
  }
}

std::vector<http::Finding> check_host_markers(const Config& config, engine::StoreName lineage,
                                              const storage::Membership& own,
                                              storage::Hosts& hosts) {
  std::vector<http::Finding> findings;
  for (const auto& [folder, writers] : files_folders(config)) {
    // A folder that is only used for uploads may be read-only.
    if (!is_marker_of(marker_in(folder, lineage, own.number), own.epoch)) continue;
    const storage::HostList list = hosts.list();
    std::string sharing;
    std::string apart;
    for (const storage::HostLine& host : list.hosts) {
      const bool has_lease = list.now - host.beat_at < host.identity.lease;
      if (host.epoch == own.epoch || !has_lease || !needs_marker(hosts, host, writers)) continue;
      std::string& names =
          is_marker_of(marker_in(folder, lineage, host.number), host.epoch) ? sharing : apart;
      names.append(names.empty() ? "" : ", ").append(host.identity.name);
    }
    if (sharing.empty() && apart.empty()) continue;
    findings.push_back(
        finding_of("files", apart.empty() ? found::files_shared : found::files_not_shared,
                   {{"folder", folder.string()}, {"hosts", apart.empty() ? sharing : apart}}));
  }
  return findings;
}

}  // namespace stepd::daemon
