#include "host/features/doctor/integrity/copy_check.hpp"

#include <vector>

#include "host/config/log.hpp"
#include "host/features/doctor/integrity/damaged_records.hpp"
#include "host/features/doctor/integrity/job_scan.hpp"
#include "storage/postgres/postgres_reader.hpp"
#include "storage/postgres/schema.hpp"
#include "storage/sqlite/sqlite_reader.hpp"
#include "storage/sqlite/whole_folder.hpp"

namespace stepd::daemon {
namespace {

/// Counts the faults of a copy, and keeps the first one as an example.
struct CopyDamage {
  std::size_t count = 0;
  std::string first{};

  void add(const std::string& fact) {
    if (count++ == 0) first = fact;
  }
};

/// `examine` returns what is wrong with one file, or throws if it cannot read so far.
template <class Examine>
void add_faults_of(std::string_view file, const Examine& examine, CopyDamage& damage) try {
  for (const std::string& fact : examine()) damage.add(std::string(file) + ": " + fact);
} catch (const storage::StoreError& error) {
  if (error.kind != storage::StoreError::Kind::damaged) throw;
  damage.add(std::string(file) + ": its pages cannot be read");
}

CopyDamage damaged_pages(const std::filesystem::path& folder, bool is_deep) {
  const auto examine_jobs = [&] {
    auto examined = storage::examine_jobs(
        folder, [] { return true; }, is_deep);
    // An older file that was put back in place lacks commits too, and that is intended.
    const storage::FileFacts file = storage::file_facts(folder);
    if (is_deep && file.is_copy && !file.is_from_backup && examined.missing.count != 0 &&
        !examined.missing.noticed_at) {
      examined.damage.push_back("its last " + std::to_string(examined.missing.count) +
                                " commits are missing, as if stepd.db-wal was not copied");
    }
    return examined.damage;
  };
  CopyDamage damage;
  add_faults_of("stepd.db", examine_jobs, damage);
  add_faults_of(
      "access.db", [&folder] { return storage::examine_access_file(folder); }, damage);
  return damage;
}

/// `has_no_hosts` allows a comparison of the jobs with their counters.
CopyDamage damaged_records(storage::Reader& reader, bool has_no_hosts) {
  CopyDamage damage;
  const OnDamage found = [&damage](const engine::DamagedRecord& each) { damage.add(each.fact); };
  const std::uint64_t counted = counted_jobs(reader);
  ProgressBar progress(counted);
  find_damaged_definitions(reader, found);
  const std::size_t jobs = find_damaged_records(reader, found, [&progress] { progress.advance(); });
  if (has_no_hosts && jobs != counted) {
    damage.add(std::to_string(counted) + " jobs are counted, and " + std::to_string(jobs) +
               " are there");
  }
  return damage;
}

void refuse_or_log(const std::string& place, const CopyDamage& damage, bool accepts_damage) {
  if (damage.count == 0) return;
  const std::string fact =
      damage.first +
      (damage.count == 1 ? "" : " (and " + std::to_string(damage.count - 1) + " more)");
  if (accepts_damage) {
    return log::warn("the store has damage; see: stepctl doctor --deep" +
                     log::field("reason", fact));
  }
  throw storage::StoreError(
      storage::StoreError::Kind::damaged,
      place + " is damaged, so stepd does not take it over: " + fact +
          ". Copy or restore it again, or use an earlier backup. If no better copy exists, try "
          "--accept-damage with --restore and --moved; stepd can run beside damaged records, but "
          "seldom on damaged pages");
}

/// The reader knows only the newest schema, and a check must not migrate the file.
bool has_readable_records(const std::filesystem::path& folder, bool accepts_damage) {
  const CopyDamage pages = damaged_pages(folder, true);
  refuse_or_log("this copy of the store", pages, accepts_damage);
  return pages.count == 0 && storage::file_facts(folder).has_newest_schema;
}

}  // namespace

void check_unpacked_backup(const std::filesystem::path& folder, bool accepts_damage) {
  if (!has_readable_records(folder, accepts_damage)) return;
  storage::SqliteReader reader(folder, 1, storage::SqliteReader::Source::backup);
  refuse_or_log("the backup", damaged_records(reader, true), true);
}

void check_copied_folder(const std::filesystem::path& folder, bool accepts_damage) {
  if (!has_readable_records(folder, accepts_damage)) return;
  if (storage::file_facts(folder).is_from_backup) return;
  storage::SqliteReader reader(folder, 1);
  refuse_or_log("this copy of the store", damaged_records(reader, true), accepts_damage);
}

void check_restored_database(const std::string& url, bool accepts_damage) {
  namespace postgres = storage::postgres;
  const std::string place = "the store in PostgreSQL at " + postgres::describe(url);
  postgres::Connection connection({.url = url});
  const auto store = postgres::find_store(connection);
  if (!store || store->version != postgres::schema_version()) return;
  // pg_restore creates the indexes last, and reads without them would take very long.
  CopyDamage indexes;
  for (const std::string& name : postgres::missing_indexes(connection)) {
    indexes.add("the index " + name + " is missing, as after an interrupted restore");
  }
  refuse_or_log(place, indexes, accepts_damage);
  if (indexes.count != 0) return;
  storage::PostgresReader reader(url);
  refuse_or_log(place, damaged_records(reader, store->is_copy), accepts_damage);
}

void check_pages_if_copied(const std::filesystem::path& folder) {
  if (const auto file = storage::file_facts(folder); !file.is_copy || file.is_from_backup) return;
  refuse_or_log("the copy in " + folder.string(), damaged_pages(folder, false), false);
}

}  // namespace stepd::daemon
