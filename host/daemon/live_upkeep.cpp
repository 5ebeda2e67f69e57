#include "host/daemon/live_upkeep.hpp"

#include <poll.h>
#include <sys/resource.h>
#include <unistd.h>

#include <future>

#include "base/http/problem.hpp"
#include "base/system/thread_clock.hpp"
#include "host/config/log.hpp"
#include "host/daemon/config.hpp"
#include "host/daemon/reload/config_reloader.hpp"
#include "host/features/backup/modest_pace.hpp"
#include "host/features/backup/work_folder.hpp"
#include "host/features/connectors/client_certificates.hpp"
#include "host/features/connectors/sources/source_router.hpp"
#include "host/features/doctor/doctor.hpp"
#include "host/features/doctor/integrity/damaged_records.hpp"
#include "host/features/doctor/problems.hpp"
#include "host/features/files/job_folders.hpp"
#include "host/features/hosts/store_config.hpp"
#include "host/features/retention/store_retention.hpp"
#include "storage/sqlite/disk/reserve.hpp"
#include "storage/sqlite/sqlite_reader.hpp"

namespace stepd::daemon {
namespace {

/// It reads the backup itself, so it also finds what was damaged on the way there (X37).
std::size_t count_damage_in_backup(const std::filesystem::path& place,
                                   const storage::GoesOn& goes_on) {
  constexpr std::size_t logged_max = 10;
  std::size_t count = 0;
  const OnDamage found = [&count](const engine::DamagedRecord& damage) {
    if (++count > logged_max) return;
    log::error("backup has a damaged record" + log::field("reason", damage.fact));
  };
  storage::SqliteReader reader(place, 1, storage::SqliteReader::Source::backup);
  find_damaged_definitions(reader, found);
  find_damaged_records(reader, found, [&goes_on] {
    if (!goes_on()) throw storage::StoreError(storage::StoreError::Kind::broken, "stepd is ending");
  });
  return count;
}

}  // namespace

LiveUpkeep::LiveUpkeep(Parts parts) : at_(parts) {
  WorkFolder::clear(at_.config.snapshot()->state_dir);
}

LiveUpkeep::Backup LiveUpkeep::back_up() {
  const auto config = at_.config.snapshot();
  if (!config->store.url.empty()) {
    http::refuse(409, "backup_unsupported",
                 "the jobs are in PostgreSQL, which stepd does not back up: use pg_dump, or the "
                 "server's continuous archiving");
  }
  const std::unique_lock alone(backing_up_, std::try_to_lock);
  if (!alone)
    http::refuse(409, "backup_under_way", "another backup is being made: ask again once it is");
  const std::filesystem::path& folder = config->state_dir;
  // Once for the copy, and once for the backup that is made of it.
  const std::uint64_t wanted = 2 * at_.host.reader().facts().bytes;
  if (const std::uint64_t room = std::filesystem::space(folder).available; room < wanted) {
    http::refuse(507, "no_room_for_backup",
                 "a backup is put together in " + folder.string() + " and needs " +
                     std::to_string(wanted) + " bytes there; " + std::to_string(room) +
                     " are free: make room");
  }
  const WorkFolder place(folder);
  auto builds = storage::copy_jobs(folder, place.path(), [this] { return !ending_; });
  const std::uint64_t for_jobs = std::min<std::uint64_t>(wanted / 8, 64U << 20U);
  bool has_room = true;
  const auto goes_on = [&, rested = modestly()] {
    std::error_code unknown;
    has_room = has_room && std::filesystem::space(folder, unknown).available >= for_jobs;
    return has_room && rested(plugin::cpu_of_this_thread());
  };
  // Jobs go first. A thread cannot raise its priority again, so this runs on one of its own.
  const auto pack = [&] {
    constexpr int niceness = 19;
    ::setpriority(PRIO_PROCESS, static_cast<id_t>(::gettid()), niceness);
    const auto packed =
        storage::pack_backup(folder, place.path(), std::move(builds), std::ref(goes_on));
    return std::pair(packed, count_damage_in_backup(place.path(), std::ref(goes_on)));
  };
  try {
    const auto [file, damaged] = std::async(std::launch::async, pack).get();
    return {.file = std::ifstream(file, std::ios::binary),
            .bytes = std::filesystem::file_size(file),
            .goes_on = modestly(),
            .damaged_records = damaged};
  } catch (const storage::StoreError&) {
    if (has_room) throw;
  }
  http::refuse(
      507, "no_room_for_backup",
      "the backup is given up, for jobs need the last room in " + folder.string() + ": make room");
}

std::function<bool(engine::Duration)> LiveUpkeep::modestly() {
  const auto clocks = [this](engine::Duration worked) {
    return ModestPace::Clocks{
        .steady = at_.host.now().steady.time_since_epoch(),
        .own_cpu = worked,
        .daemon_cpu = plugin::cpu_of(CLOCK_PROCESS_CPUTIME_ID).value_or(engine::Duration{})};
  };
  return [this, clocks, pace = ModestPace(clocks({}))](engine::Duration worked) mutable {
    const auto rest = std::chrono::floor<std::chrono::milliseconds>(pace.rest(clocks(worked)));
    ::poll(nullptr, 0, static_cast<int>(rest.count()));
    return !ending_;
  };
}

std::vector<http::Finding> LiveUpkeep::examine(bool is_deep) {
  const auto config = at_.config.snapshot();
  auto connections = at_.connections.findings(*config);
  const auto catalogue = at_.host.catalogue();
  const Config current = with_current_login(*config);
  Patient patient{.config = current,
                  .settings_hash = shared_settings_hash(current),
                  .now = at_.host.now().wall,
                  .goes_on = [this] { return !ending_; },
                  .plugins = at_.host.plugins(),
                  .catalogue = catalogue.get(),
                  .storage_trouble = at_.host.health().storage_trouble,
                  .traces_trouble = at_.spans.trouble(),
                  .connections = std::move(connections),
                  .is_deep = is_deep,
                  .restored_at = at_.host.restored_at()};
  if (at_.certificate != nullptr) patient.certificate = at_.certificate->in_force();
  try {
    if (!at_.host.health().store_away) patient.problems = at_.problems.list(Report::at_once);
  } catch (const storage::StoreError&) {
    patient.problems.clear();  // The check of the store reports why it cannot be read.
  }
  std::vector<http::Finding> findings = daemon::examine(patient);
  for (http::Finding& finding : retention().findings) findings.push_back(std::move(finding));
  for (http::Finding& finding : at_.job_folders.findings()) findings.push_back(std::move(finding));
  return findings;
}

void LiveUpkeep::claim_job_files(const std::string& tenant) { at_.job_folders.claim(tenant); }

std::string LiveUpkeep::delete_job_files(const std::string& tenant) {
  return at_.job_folders.delete_unused(tenant);
}

http::RetentionReport LiveUpkeep::retention() { return at_.retention.report(); }

std::vector<http::Finding> LiveUpkeep::problems() {
  // The status must still answer, since it reports the damage.
  if (at_.host.health().store_damaged) return {};
  return at_.problems.list(Report::if_lasting);
}

http::ConfigReload LiveUpkeep::reload() { return at_.reloader.reload(); }

LiveUpkeep::Figures LiveUpkeep::figures() {
  const auto config = at_.config.snapshot();
  Figures figures{.free_bytes = std::filesystem::space(config->state_dir).available,
                  .spans_dropped = at_.spans.dropped(),
                  .ignored_messages = at_.sources.ignored_messages(),
                  .reload = at_.reloader.figures()};
  if (at_.certificate != nullptr) figures.certificate_ends = at_.certificate->in_force().ends_at;
  figures.client_certificate_ends = client_certificate_ends(*config);
  if (!config->store.url.empty()) return figures;
  figures.reserve_bytes = storage::sqlite::Reserve(config->state_dir).bytes();
  try {
    figures.last_backup = last_backup(at_.audit);
  } catch (const storage::StoreError&) {
    // None is known then, which raises an alert; the doctor says why.
  }
  return figures;
}

}  // namespace stepd::daemon
