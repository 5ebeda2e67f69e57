#include "host/features/downgrade/downgrade.hpp"

#include <iostream>
#include <ranges>

#include "base/json/json_cursor.hpp"
#include "host/executors/plugin_loader/module_record.hpp"
#include "host/features/backup/remembered_store.hpp"
#include "host/features/doctor/integrity/job_scan.hpp"
#include "host/features/downgrade/hand_back.hpp"
#include "host/features/downgrade/newer_records.hpp"
#include "model/previous_release.hpp"
#include "storage/postgres/opening.hpp"
#include "storage/postgres/postgres_reader.hpp"
#include "storage/postgres/schema.hpp"
#include "storage/sqlite/schema.hpp"
#include "storage/sqlite/sqlite_reader.hpp"
#include "storage/sqlite/sqlite_store.hpp"
#include "storage/sqlite/whole_folder.hpp"

namespace stepd::daemon {
namespace {

namespace previous = engine::previous_release;

std::string previous_stepd() { return "stepd " + std::string(previous::name); }

/// The versions of the schema that a store has, that this stepd writes, and that it goes back to.
struct Schemas {
  std::int64_t found = 0;
  std::int64_t newest = 0;
  std::int64_t previous = 0;
};

/// Only a store with the newest schema can be read. Returns false if the store has gone back
/// already or was never upgraded, and throws if it has any other schema.
bool has_newest_schema(const std::string& place, const Schemas& schemas) {
  if (schemas.found == schemas.newest) return true;
  const std::string fact = place + " has schema version " + std::to_string(schemas.found);
  if (schemas.found < schemas.previous) {
    throw std::runtime_error(fact + ", so it is already older than " + previous_stepd() +
                             " and needs no downgrade: start the stepd that has written it");
  }
  if (schemas.found > schemas.previous) {
    throw std::runtime_error(fact +
                             ", which no release has: start this stepd once, so that it "
                             "migrates the store, and try again");
  }
  std::cout << fact << ", which is that of " << previous_stepd() << ".\n";
  return false;
}

void print_jobs(const JobGroup& group, const GroupedJobs& jobs) {
  constexpr std::size_t ids_max = 10;
  std::cout << "  jobs " << text::in_quotes(group.name) << " of tenant " << group.tenant << ": "
            << group.feature << " (" << jobs.unsettled << " unsettled, "
            << jobs.ids.size() - jobs.unsettled << " settled)\n";
  for (const engine::JobId id : jobs.ids | std::views::take(ids_max)) {
    std::cout << "    " << engine::to_text(id) << "\n";
  }
  if (jobs.ids.size() > ids_max) std::cout << "    and " << jobs.ids.size() - ids_max << " more\n";
}

void print_definition(const engine::DefinitionKey& key, std::string_view fact) {
  std::cout << "  " << engine::kind_name(key.kind) << " " << key.name;
  if (key.kind == engine::DefinitionKind::workflow) std::cout << "@" << key.version;
  if (!key.tenant.empty()) std::cout << " of tenant " << key.tenant;
  std::cout << ": " << fact << "\n";
}

[[noreturn]] void refuse_newer(const NewerRecords& found) {
  std::cout << previous_stepd() << " cannot read these:\n";
  for (const auto& [group, jobs] : found.jobs) print_jobs(group, jobs);
  for (const auto& [key, feature] : found.definitions) print_definition(key, feature);
  for (const auto& [group, count] : found.instances) {
    std::cout << "  instances of " << group.name << " of tenant " << group.tenant << ": "
              << group.feature << " (" << count << ")\n";
  }
  std::string remedy = "With this stepd running, remove these features from your programs.";
  if (!found.definitions.empty()) {
    remedy += " Apply the definitions without them, and delete the listed versions of workflows.";
  }
  if (!found.jobs.empty()) {
    remedy += " Let the jobs settle or cancel them, and delete them (stepctl job delete).";
  }
  if (!found.instances.empty()) {
    remedy +=
        " Delete the stored states (stepctl instance delete). Resume the instances that wait for"
        " it, or reset them (stepctl instance reset).";
  }
  std::cout.flush();
  throw std::runtime_error("the store uses features that " + previous_stepd() +
                           " lacks, and was not changed. " + remedy + " Then try again");
}

/// Throws unless the previous release can read all records, and go on with sources and outboxes.
template <class Reader>
void prepare_downgrade(Reader reader, const Config& config, bool is_dry_run) {
  const NewerRecords found = [&] {
    ProgressBar progress(counted_jobs(reader));
    return find_newer_records(reader, reader.jobs_with_pieces(), config.limits,
                              [&progress] { progress.advance(); });
  }();
  if (!found.empty()) refuse_newer(found);
  std::cout << previous_stepd() << " can read all definitions and jobs (" << found.jobs_read
            << ").\n";
  require_stated_sources(config, reader, reader.installation());
  if (!is_dry_run) hand_back_positions(config, reader);
}

void print_reverted(const Schemas& schemas, bool is_dry_run) {
  if (schemas.found == schemas.previous) return;
  std::cout << "The schema " << (is_dry_run ? "will go" : "has gone") << " back from version "
            << schemas.found << " to " << schemas.previous << ".\n";
}

void downgrade_sqlite(const Config& config, bool is_dry_run) {
  const std::filesystem::path& folder = config.state_dir;
  require_store_present(config);
  require_jobs(folder);
  std::optional<storage::sqlite::FolderLock> lock;
  if (!is_dry_run) lock.emplace(folder);
  const Schemas schemas{.found = storage::file_facts(folder).schema_version,
                        .newest = storage::sqlite::migrations().back().version,
                        .previous = previous::sqlite_schema};
  if (!has_newest_schema(storage::sqlite_file(folder).string(), schemas)) return;
  prepare_downgrade(storage::SqliteReader(folder, 1), config, is_dry_run);
  if (!is_dry_run) storage::revert_schema(folder, previous::sqlite_schema);
  print_reverted(schemas, is_dry_run);
}

void downgrade_postgres(const Config& config, bool is_dry_run) {
  namespace postgres = storage::postgres;
  const std::string place = "PostgreSQL at " + postgres::describe(config.store.url);
  postgres::require_usable(config.store.url);
  require_store_present(config);
  // The server is silent while a reverse step works on a large table.
  postgres::Connection connection({.url = config.store.url, .silence_max = std::chrono::hours(1)});
  const auto store = postgres::find_store(connection);
  if (!store) throw std::runtime_error(place + " holds no store; name another (--store)");
  const Schemas schemas{.found = store->version,
                        .newest = postgres::schema_version(),
                        .previous = previous::postgres_schema};
  if (!has_newest_schema(place, schemas)) return;
  const std::int64_t last_commit = is_dry_run ? 0 : postgres::require_stopped_hosts(connection);
  prepare_downgrade(storage::PostgresReader(config.store.url), config, is_dry_run);
  if (!is_dry_run) postgres::hand_back(connection, last_commit, previous::postgres_schema);
  print_reverted(schemas, is_dry_run);
}

/// Returns why the previous release cannot load the build, or an empty text.
std::string fault_of_build(const plugin::ModuleRecord& build) {
  const auto verdict = plugin::judge(build.file, plugin::bytes_in(build.module.file).value_or(""));
  const auto* note = std::get_if<plugin::PluginNote>(&verdict);
  if (note == nullptr || note->abi_minor_needed <= previous::abi_minor) return {};
  return "it needs ABI 1." + std::to_string(note->abi_minor_needed);
}

/// Such a build does not bar the way, because another build of its plugin takes its calls.
void print_newer_plugins(const std::filesystem::path& state_dir) {
  if (!std::filesystem::is_directory(state_dir / "modules")) return;
  for (const auto& build : plugin::records_in(plugin::ModuleFolder(state_dir / "modules"))) {
    const std::string fault = fault_of_build(build);
    if (fault.empty()) continue;
    std::cout << previous_stepd() << " cannot load the plugin " << build.id << " " << build.version
              << ", because " << fault << ". ";
    if (build.took_jobs()) {
      std::cout << "Replace " << build.file.string() << " with a new version that avoids this.\n";
    } else {
      std::cout << "It is only retained; let the jobs settle that are pinned to it.\n";
    }
  }
}

}  // namespace

void downgrade(const Config& config, bool is_dry_run) {
  if (config.store.url.empty()) {
    downgrade_sqlite(config, is_dry_run);
  } else {
    downgrade_postgres(config, is_dry_run);
  }
  print_newer_plugins(config.state_dir);
  if (is_dry_run) {
    std::cout << "Nothing was changed. To go back, stop all hosts and run stepd --downgrade.\n";
  } else {
    std::cout
        << "Install and start " << previous_stepd()
        << " and its packages now. If this stepd runs again before that, repeat --downgrade.\n";
  }
}

}  // namespace stepd::daemon
