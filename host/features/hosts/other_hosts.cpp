#include "host/features/hosts/other_hosts.hpp"

#include "host/config/log.hpp"
#include "model/shared_catalogue.hpp"
#include "model/worker_pool.hpp"

namespace stepd::daemon {

std::vector<plugin::OtherHost> other_hosts(storage::Hosts& hosts, const std::string& own_place) {
  std::vector<plugin::OtherHost> others;
  try {
    const storage::HostList list = hosts.list();
    for (const storage::HostLine& host : list.hosts) {
      const bool has_lease = list.now - host.beat_at < host.identity.lease;
      if (!has_lease || host.draining || host.identity.place == own_place) continue;
      const auto announced = hosts.catalogue(host.epoch);
      if (!announced) continue;
      others.push_back({host.identity.name, engine::decode_catalogue(*announced)});
      engine::extract_pools(others.back().catalogue);  // Workers own no step type (U1).
    }
  } catch (const std::runtime_error& error) {
    log::warn("plugins not compared with other hosts" + log::field("reason", error.what()));
  }
  return others;
}

}  // namespace stepd::daemon
