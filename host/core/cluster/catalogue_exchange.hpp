#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <span>

#include "host/core/cluster/log_line.hpp"
#include "host/core/runtime/live_host.hpp"
#include "storage/hosts.hpp"

namespace stepd::cluster {

/// Announces this host's step types, and gives the host its own merged with those of the others
/// (N8). `announce` and `follow` are for one thread at a time, the rest for any.
class CatalogueExchange {
 public:
  /// Both are borrowed. The host has only its own plugins so far.
  /// Of each of `single_host_types`, only the oldest host that has it counts.
  CatalogueExchange(runtime::LiveHost& host, storage::Hosts& hosts,
                    std::vector<std::string> single_host_types, Log log);

  /// This host's plugins have changed.
  void offer(runtime::LiveHost::Plugins own);
  /// Sets the encoded list of this host's workers, which is announced behind the step types.
  void offer_workers(std::string workers);
  /// Returns what each other host has offered in that way.
  [[nodiscard]] std::vector<std::string> workers_elsewhere();
  /// Does nothing unless the offers have changed since the last success. Throws StoreError.
  void announce(engine::Epoch epoch);
  /// Fetches what has changed. `others` are the hosts that take work. Throws StoreError.
  void follow(engine::Epoch own, std::span<const storage::HostLine> others);

 private:
  using Revisions = std::map<engine::Epoch, std::uint64_t>;
  struct Announcement {
    engine::Catalogue catalogue{};
    std::string workers{};
  };
  [[nodiscard]] Announcement fetch(const storage::HostLine& host);
  void merge();  // needs `mutex_`

  runtime::LiveHost& host_;
  storage::Hosts& hosts_;
  const std::vector<std::string> single_host_types_;
  const Log log_;
  std::shared_ptr<const engine::Catalogue> announced_;  // an earlier or the current `own_`
  std::string announced_workers_;
  Revisions revisions_;  // of `others_`

  std::mutex mutex_;  // guards what follows; `follow` reads `others_` without it
  engine::Epoch epoch_{};
  runtime::LiveHost::Plugins own_;
  std::string own_workers_;
  std::map<engine::Epoch, Announcement> others_;
};

}  // namespace stepd::cluster
