#include "host/cluster/catalogue_exchange.hpp"

#include <utility>
#include <vector>

#include "host/model/codec.hpp"
#include "host/model/shared_catalogue.hpp"

namespace stepd::cluster {
namespace {

/// Empty if the host has announced none, or one that this stepd cannot read.
engine::Catalogue fetch_catalogue(storage::Hosts& hosts, const storage::HostLine& host,
                                  const Log& log) {
  const auto bytes = hosts.catalogue(host.epoch);
  try {
    return bytes ? engine::decode_catalogue(*bytes) : engine::Catalogue{};
  } catch (const engine::UnreadableRecord& error) {
    log({LogLine::Level::warning,
         "step types of another host ignored",
         {{"host", host.identity.name}, {"reason", error.what()}}});
    return {};
  }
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

void CatalogueExchange::announce(engine::Epoch epoch) {
  std::unique_lock lock(mutex_);
  auto own = own_.catalogue;
  lock.unlock();
  if (own == announced_) return;
  hosts_.announce(epoch, engine::encode_catalogue(*own));
  announced_ = std::move(own);
}

void CatalogueExchange::follow(engine::Epoch own, std::span<const storage::HostLine> others) {
  Revisions revisions;
  for (const storage::HostLine& host : others) revisions[host.epoch] = host.catalogue_revision;
  if (revisions == revisions_) return;
  std::map<engine::Epoch, engine::Catalogue> catalogues;
  for (const storage::HostLine& host : others) {
    const auto known = revisions_.find(host.epoch);
    const bool is_known = known != revisions_.end() && known->second == host.catalogue_revision;
    catalogues[host.epoch] =
        is_known ? others_.at(host.epoch) : fetch_catalogue(hosts_, host, log_);
  }
  revisions_ = std::move(revisions);
  const std::scoped_lock lock(mutex_);
  epoch_ = own;
  others_ = std::move(catalogues);
  merge();
}

void CatalogueExchange::merge() {
  std::map<engine::Epoch, engine::Catalogue> all = others_;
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
