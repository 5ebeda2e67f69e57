#include "host/core/cluster/host_watch.hpp"

#include <utility>

namespace stepd::cluster {

void HostWatch::observe(std::span<const storage::HostLine> others, engine::SteadyPoint now) {
  const bool starts_over = !read_at_ || now - *read_at_ > gap_max;
  read_at_ = now;
  has_seen_a_beat_ = false;
  const auto before = std::exchange(hosts_, {});
  for (const storage::HostLine& host : others) {
    const auto known = before.find(host.epoch);
    const bool is_silent = known != before.end() && known->second.beat == host.beat;
    if (known != before.end() && !is_silent) has_seen_a_beat_ = true;
    hosts_[host.epoch] =
        is_silent && !starts_over ? known->second : Watched{host.beat, now + host.identity.lease};
  }
}

std::vector<HostWatch::Silent> HostWatch::overdue(engine::SteadyPoint now) const {
  std::vector<Silent> silent;
  if (!read_at_ || now - *read_at_ > gap_max) return silent;
  for (const auto& [epoch, host] : hosts_) {
    if (now >= host.overdue_at) silent.push_back({epoch, host.beat});
  }
  return silent;
}

}  // namespace stepd::cluster
