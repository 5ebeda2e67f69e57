#include "host/features/doctor/store_doctor.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "base/http/text.hpp"
#include "base/version/version.hpp"
#include "host/core/runtime/clock.hpp"
#include "host/features/backup/remembered_store.hpp"
#include "host/features/doctor/finding_texts.hpp"
#include "model/codec.hpp"
#include "model/shared_catalogue.hpp"
#include "storage/postgres/opening.hpp"
#include "storage/postgres/postgres_hosts.hpp"
#include "storage/postgres/schema.hpp"
#include "storage/postgres/server_condition.hpp"

namespace stepd::daemon {
namespace {

namespace postgres = storage::postgres;

class SharedStoreDoctor {
 public:
  SharedStoreDoctor(const Config& config, const std::string& settings_hash)
      : config_(config), settings_hash_(settings_hash) {}

  SharedStoreReport report() && {
    try {
      server();
      if (report_.is_readable) hosts();
    } catch (const storage::StoreError& error) {
      const bool is_away = error.kind == storage::StoreError::Kind::away;
      note(report_.is_readable ? "hosts" : "postgresql",
           is_away ? found::postgresql_unreachable : found::check_failed,
           {{"error", error.what()}});
    }
    return std::move(report_);
  }

 private:
  void note(const char* check, const FindingText& text, FindingValues values = {}) {
    report_.findings.push_back(finding_of(check, text, std::move(values)));
  }
  void note_if_well(const char* check, const FindingText& text, FindingValues values) {
    const auto& all = report_.findings;
    if (std::ranges::find(all, check, &http::Finding::check) != all.end()) return;
    note(check, text, std::move(values));
  }
  static std::string in_seconds(engine::Duration span) {
    return http::to_text(std::chrono::round<std::chrono::seconds>(span));
  }

  void server() {
    postgres::require_usable(config_.store.url);
    require_store_present(config_);
    postgres::Connection connection({config_.store.url, std::chrono::seconds(10)});
    const postgres::ServerCondition facts = postgres::server_condition(connection);
    const engine::Duration ahead = runtime::SystemClock().now().wall - facts.now;
    const std::string name =
        "PostgreSQL " + facts.version + " at " + postgres::describe(config_.store.url);
    const auto store = postgres::find_store(connection);
    report_.is_readable = store && store->version == postgres::schema_version();
    if (store && !report_.is_readable) {
      note("postgresql", found::postgresql_older,
           {{"server", name}, {"version", std::to_string(store->version)}});
    }
    if (!facts.has_store) note("postgresql", found::postgresql_empty, {{"server", name}});
    snapshot(facts.oldest_snapshot.value_or(postgres::OldestSnapshot{}));
    note_if_well(
        "postgresql", found::postgresql_ready,
        {{"server", name}, {"round_trip", std::to_string(facts.round_trip.count()) + " us"}});
    clock(ahead, facts.round_trip);
  }

  void snapshot(const postgres::OldestSnapshot& oldest) {
    constexpr std::int64_t transactions_max = 10'000;
    if (oldest.transactions < transactions_max) return;
    using enum postgres::OldestSnapshot::Holder;
    const std::string age = std::to_string(oldest.transactions);
    if (oldest.holder == session) {
      return note("postgresql", found::snapshot_old,
                  {{"process", std::to_string(oldest.process)},
                   {"application", oldest.name},
                   {"transactions", age}});
    }
    note("postgresql",
         oldest.holder == replica ? found::replica_snapshot_old : found::prepared_transaction_old,
         {{"name", oldest.name}, {"transactions", age}});
  }

  void clock(engine::Duration ahead, engine::Duration round_trip) {
    constexpr std::chrono::seconds tolerance{5};
    if (std::chrono::abs(ahead) <= tolerance + round_trip)
      return note("clock", found::clocks_agree);
    note("clock", ahead > engine::Duration::zero() ? found::clock_ahead : found::clock_behind,
         {{"span", in_seconds(std::chrono::abs(ahead))}});
  }

  void hosts() {
    constexpr std::chrono::seconds silent_after{2};
    storage::PostgresHosts on_record(config_.store.url);
    const storage::HostList list = on_record.list();
    std::size_t working = 0;
    for (const storage::HostLine& host : list.hosts) {
      const std::string& name = host.identity.name;
      if (!host.write_trouble.empty()) {
        note("hosts", found::host_cannot_write, {{"host", name}, {"error", host.write_trouble}});
        continue;
      }
      if (list.now - host.beat_at > silent_after) {
        note("hosts", found::host_silent,
             {{"host", name}, {"span", in_seconds(list.now - host.beat_at)}});
        continue;
      }
      settings(host, settings_hash_);
      if (host.draining) continue;
      ++working;
      if (const auto announced = on_record.catalogue(host.epoch)) step_types(name, *announced);
    }
    if (working == 0 && !list.hosts.empty()) note("hosts", found::hosts_idle);
    note_if_well("hosts", list.hosts.empty() ? found::hosts_absent : found::hosts_agree,
                 {{"count", std::to_string(list.hosts.size())}});
  }

  void settings(const storage::HostLine& host, const std::string& own_settings) {
    const storage::HostIdentity& identity = host.identity;
    if (identity.version != program_version()) {
      note("hosts", found::host_version_differs,
           {{"host", identity.name}, {"version", identity.version}, {"own", program_version()}});
    } else if (identity.configuration != own_settings) {
      note("hosts", found::host_settings_differ, {{"host", identity.name}});
    }
  }

  /// Hosts that load such plugins at the same moment do not see each other's.
  void step_types(const std::string& host, const std::string& announced) {
    try {
      const engine::Catalogue catalogue = engine::decode_catalogue(announced);
      for (const auto& [name, type] : catalogue.types) {
        if (type.is_of_workers()) continue;  // Pools share types, and yield to plugins (U1, U2).
        offered(name, {std::string(engine::plugin_id_of(type)), host});
      }
    } catch (const engine::UnreadableRecord& error) {
      note("hosts", found::host_types_unreadable, {{"host", host}, {"error", error.what()}});
    }
  }

  struct Owner {
    std::string plugin;
    std::string host;
  };
  void offered(const std::string& type, const Owner& owner) {
    const Owner& first = owners_.try_emplace(type, owner).first->second;
    if (first.plugin == owner.plugin || !clashes_.emplace(first.plugin, owner.plugin).second)
      return;
    note("hosts", found::step_type_clash,
         {{"type", type},
          {"plugin", first.plugin},
          {"host", first.host},
          {"other_plugin", owner.plugin},
          {"other_host", owner.host}});
  }

  const Config& config_;
  const std::string& settings_hash_;
  SharedStoreReport report_;
  std::map<std::string, Owner> owners_;                    // by step type
  std::set<std::pair<std::string, std::string>> clashes_;  // plugins that were reported
};

}  // namespace

SharedStoreReport examine_shared_store(const Config& config, const std::string& settings_hash) {
  return SharedStoreDoctor(config, settings_hash).report();
}

}  // namespace stepd::daemon
