#include "host/core/cluster/catalogue_exchange.hpp"

#include <utility>
#include <vector>

#include "model/codec_bytes.hpp"
#include "model/shared_catalogue.hpp"

namespace stepd::cluster {
namespace {

/// Skips the catalogue's format and builds.
std::string workers_behind_catalogue(std::string_view bytes) try {
  std::uint64_t format = 0;
  std::vector<std::string> builds;
  std::string workers;
  engine::codec::Reader reader("catalogue", bytes);
  reader(format, builds, workers);
  return workers;
} catch (const engine::UnreadableRecord&) {
  return {};
}

void keep_on_oldest_host(const std::string& type, std::map<engine::Epoch, engine::Catalogue>& all) {
  bool is_taken = false;
  for (auto& [epoch, catalogue] : all) {
    if (is_taken) {
      catalogue.types.erase(type);
      catalogue.earlier.erase(type);
    }
    is_taken = is_taken || catalogue.find(type) != nullptr;
  }
}

}  // namespace

CatalogueExchange::CatalogueExchange(runtime::LiveHost& host, storage::Hosts& hosts,
                                     std::vector<std::string> single_host_types, Log log)
    : host_(host),
      hosts_(hosts),
      single_host_types_(std::move(single_host_types)),
      log_(std::move(log)),
      own_{host.catalogue(), host.plugins()} {}

void CatalogueExchange::offer(runtime::LiveHost::Plugins own) {
  const std::scoped_lock lock(mutex_);
  const bool is_same = own.catalogue == own_.catalogue;
  own_ = std::move(own);
  if (is_same) return host_.offer({host_.catalogue(), own_.lines});
  merge();
}

void CatalogueExchange::offer_workers(std::string workers) {
  const std::scoped_lock lock(mutex_);
  own_workers_ = std::move(workers);
}

std::vector<std::string> CatalogueExchange::workers_elsewhere() {
  const std::scoped_lock lock(mutex_);
  std::vector<std::string> lists;
  for (const auto& [epoch, other] : others_) {
    if (!other.workers.empty()) lists.push_back(other.workers);
  }
  return lists;
}

void CatalogueExchange::announce(engine::Epoch epoch) {
  std::unique_lock lock(mutex_);
  if (own_.catalogue == announced_ && own_workers_ == announced_workers_) return;
  auto own = own_.catalogue;
  std::string workers = own_workers_;
  lock.unlock();
  engine::codec::Writer appendix;
  appendix(workers);
  hosts_.announce(epoch, engine::encode_catalogue(*own) + appendix.take());
  announced_ = std::move(own);
  announced_workers_ = std::move(workers);
}

/// The result is empty if the host has announced nothing, or what this stepd cannot read.
CatalogueExchange::Announcement CatalogueExchange::fetch(const storage::HostLine& host) {
  const auto bytes = hosts_.catalogue(host.epoch);
  if (!bytes) return {};
  try {
    return {engine::decode_catalogue(*bytes), workers_behind_catalogue(*bytes)};
  } catch (const engine::UnreadableRecord& error) {
    log_({LogLine::Level::warning,
          "step types of another host ignored",
          {{"host", host.identity.name}, {"reason", error.what()}}});
    return {};
  }
}

void CatalogueExchange::follow(engine::Epoch own, std::span<const storage::HostLine> others) {
  Revisions revisions;
  for (const storage::HostLine& host : others) revisions[host.epoch] = host.catalogue_revision;
  if (revisions == revisions_) return;
  std::map<engine::Epoch, Announcement> catalogues;
  for (const storage::HostLine& host : others) {
    const auto known = revisions_.find(host.epoch);
    const bool is_known = known != revisions_.end() && known->second == host.catalogue_revision;
    catalogues[host.epoch] = is_known ? others_.at(host.epoch) : fetch(host);
  }
  revisions_ = std::move(revisions);
  const std::scoped_lock lock(mutex_);
  epoch_ = own;
  others_ = std::move(catalogues);
  merge();
}

void CatalogueExchange::merge() {
  std::map<engine::Epoch, engine::Catalogue> all;
  for (const auto& [epoch, other] : others_) all[epoch] = other.catalogue;
  all[epoch_] = *own_.catalogue;
  for (const std::string& type : single_host_types_) keep_on_oldest_host(type, all);
  const auto own = all.extract(epoch_);
  std::vector<engine::Catalogue> others;
  others.reserve(all.size());
  for (auto& [epoch, catalogue] : all) others.push_back(std::move(catalogue));
  engine::Catalogue merged = engine::with_other_hosts(own.mapped(), others);
  auto catalogue = host_.catalogue();
  if (merged != *catalogue)
    catalogue = std::make_shared<const engine::Catalogue>(std::move(merged));
  host_.offer({std::move(catalogue), own_.lines});
}

}  // namespace stepd::cluster
