#include "host/daemon/store_doctor.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "host/daemon/store_config.hpp"
#include "host/http/text.hpp"
#include "host/model/codec.hpp"
#include "host/model/shared_catalogue.hpp"
#include "host/runtime/clock.hpp"
#include "storage/postgres/postgres_hosts.hpp"
#include "storage/postgres/schema.hpp"
#include "storage/postgres/server_facts.hpp"

namespace stepd::daemon {
namespace {

namespace postgres = storage::postgres;

class SharedStoreDoctor {
 public:
  explicit SharedStoreDoctor(const Config& config) : config_(config) {}

  SharedStoreReport report() && {
    try {
      server();
      if (report_.is_readable) hosts();
    } catch (const storage::StoreError& error) {
      const bool is_away = error.kind == storage::StoreError::Kind::away;
      note(report_.is_readable ? "hosts" : "postgresql", Level::fault, error.what(),
           is_away ? "check the server, and the URL in [store] or --store" : "");
    }
    return std::move(report_);
  }

 private:
  using Level = http::Finding::State;

  void note(const char* check, Level level, std::string fact, std::string remedy = {}) {
    report_.findings.push_back({check, level, std::move(fact), std::move(remedy)});
  }
  void note_if_well(const char* check, std::string fact) {
    const auto& all = report_.findings;
    if (std::ranges::find(all, check, &http::Finding::check) != all.end()) return;
    note(check, Level::ok, std::move(fact));
  }
  static std::string in_seconds(engine::Duration span) {
    return http::to_text(std::chrono::round<std::chrono::seconds>(span));
  }

  void server() {
    postgres::Connection connection({config_.store.url, std::chrono::seconds(10)});
    const postgres::ServerFacts facts = postgres::server_facts(connection);
    const engine::Duration ahead = runtime::SystemClock().now().wall - facts.now;
    const std::string name =
        "PostgreSQL " + facts.version + " at " + postgres::describe(config_.store.url);
    report_.is_readable = facts.has_store;
    try {
      postgres::require_usable(connection, false);
    } catch (const storage::StoreError& error) {
      note("postgresql", Level::fault, error.what());
      report_.is_readable = false;
    }
    if (!facts.has_store) {
      note("postgresql", Level::warning, name + " holds no store yet", "start a host on it");
    }
    snapshot(facts.oldest_snapshot.value_or(postgres::OldestSnapshot{}));
    note_if_well("postgresql", name + " syncs its commits; a round trip takes " +
                                   std::to_string(facts.round_trip.count()) +
                                   " us; no old snapshot holds back vacuum");
    clock(ahead, facts.round_trip);
  }

  void snapshot(const postgres::OldestSnapshot& oldest) {
    constexpr std::int64_t transactions_max = 10'000;
    if (oldest.transactions < transactions_max) return;
    const std::string process = std::to_string(oldest.process);
    note("postgresql", Level::warning,
         "the snapshot of process " + process + " (" + oldest.application + ") is " +
             std::to_string(oldest.transactions) + " transactions old and holds back vacuum",
         "let its transaction end, or end it: SELECT pg_terminate_backend(" + process + ")");
  }

  void clock(engine::Duration ahead, engine::Duration round_trip) {
    constexpr std::chrono::seconds tolerance{5};
    if (std::chrono::abs(ahead) <= tolerance + round_trip) {
      return note("clock", Level::ok, "this machine's clock agrees with the database's");
    }
    note("clock", Level::warning,
         "this machine's clock is " + in_seconds(std::chrono::abs(ahead)) +
             (ahead > engine::Duration::zero() ? " ahead of" : " behind") +
             " the database's, by which jobs are timed",
         "have both set by NTP (timedatectl)");
  }

  void hosts() {
    constexpr std::chrono::seconds silent_after{2};
    storage::PostgresHosts on_record(config_.store.url);
    const storage::HostList list = on_record.list();
    const std::string own_settings = shared_settings_hash(config_);
    std::size_t working = 0;
    for (const storage::HostLine& host : list.hosts) {
      const std::string& name = host.identity.name;
      if (list.now - host.beat_at > silent_after) {
        note("hosts", Level::warning,
             "host " + name + " has been silent for " + in_seconds(list.now - host.beat_at),
             "its jobs continue when a running host has buried it; see: stepctl host list");
        continue;
      }
      settings(host, own_settings);
      if (host.draining) continue;
      ++working;
      if (const auto announced = on_record.catalogue(host.epoch)) step_types(name, *announced);
    }
    if (working == 0 && !list.hosts.empty()) {
      note("hosts", Level::warning, "no host takes jobs: all are draining or silent",
           "start one, or: stepctl host resume NAME");
    }
    note_if_well("hosts", list.hosts.empty() ? "none is running"
                                             : std::to_string(list.hosts.size()) +
                                                   " running; their shared settings agree");
  }

  void settings(const storage::HostLine& host, const std::string& own_settings) {
    const storage::HostIdentity& identity = host.identity;
    if (identity.version != STEPD_VERSION) {
      note("hosts", Level::warning,
           "host " + identity.name + " runs stepd " + identity.version +
               ", and this is " STEPD_VERSION "; their settings are not compared",
           "finish the upgrade");
    } else if (identity.configuration != own_settings) {
      note("hosts", Level::warning,
           "host " + identity.name +
               " differs from this configuration in [retention], [limits], [retry], [audit], "
               "[database], [broker] or [secret]",
           "compare the output of `stepd --check-config`, and restart the host that is wrong");
    }
  }

  /// Hosts that load such plugins at the same moment do not see each other's.
  void step_types(const std::string& host, const std::string& announced) {
    try {
      const engine::Catalogue catalogue = engine::decode_catalogue(announced);
      for (const auto& [name, type] : catalogue.types) {
        offered(name, {std::string(engine::plugin_id_of(type)), host});
      }
    } catch (const engine::UnreadableRecord& error) {
      note("hosts", Level::warning, "the step types of host " + host + ": " + error.what());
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
    note("hosts", Level::fault,
         "the step type " + type + " comes from plugin " + first.plugin + " on host " + first.host +
             " and from plugin " + owner.plugin + " on host " + owner.host,
         "remove one of the two");
  }

  const Config& config_;
  SharedStoreReport report_;
  std::map<std::string, Owner> owners_;                    // by step type
  std::set<std::pair<std::string, std::string>> clashes_;  // plugins that were reported
};

}  // namespace

SharedStoreReport examine_shared_store(const Config& config) {
  return SharedStoreDoctor(config).report();
}

}  // namespace stepd::daemon
