#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <span>

#include "host/cluster/log_line.hpp"
#include "host/runtime/live_host.hpp"
#include "storage/hosts.hpp"

namespace stepd::cluster {

/// Announces this host's step types, and gives the host its own merged with those of the others
/// (N8). `offer` is for any thread, the rest for one at a time.
class CatalogueExchange {
 public:
  /// Both are borrowed. The host has only its own plugins so far.
  /// Of each of `single_host_types`, only the oldest host that has it counts.
  CatalogueExchange(runtime::LiveHost& host, storage::Hosts& hosts,
                    std::vector<std::string> single_host_types, Log log);

  /// This host's plugins have changed.
  void offer(runtime::LiveHost::Plugins own);
  /// Does nothing unless they have changed since the last success. Throws StoreError.
  void announce(engine::Epoch epoch);
  /// Fetches what has changed. `others` are the hosts that take work. Throws StoreError.
  void follow(engine::Epoch own, std::span<const storage::HostLine> others);

 private:
  using Revisions = std::map<engine::Epoch, std::uint64_t>;
  void merge();  // needs `mutex_`

  runtime::LiveHost& host_;
  storage::Hosts& hosts_;
  const std::vector<std::string> single_host_types_;
  const Log log_;
  std::shared_ptr<const engine::Catalogue> announced_;  // an earlier or the current `own_`
  Revisions revisions_;                                 // of `others_`

  std::mutex mutex_;  // guards what follows; `follow` reads `others_` without it
  engine::Epoch epoch_{};
  runtime::LiveHost::Plugins own_;
  std::map<engine::Epoch, engine::Catalogue> others_;
};

}  // namespace stepd::cluster
