#include "host/daemon/downgrade/downgrade.hpp"

#include <iostream>
#include <ranges>

#include "host/daemon/downgrade/newer_records.hpp"
#include "host/daemon/integrity/job_scan.hpp"
#include "host/daemon/remembered_store.hpp"
#include "host/model/previous_release.hpp"
#include "host/plugin/module_record.hpp"
#include "host/text/json_cursor.hpp"
#include "storage/postgres/opening.hpp"
#include "storage/postgres/postgres_reader.hpp"
#include "storage/postgres/schema.hpp"
#include "storage/sqlite/sqlite_reader.hpp"
#include "storage/sqlite/sqlite_store.hpp"
#include "storage/sqlite/whole_folder.hpp"

namespace stepd::daemon {
namespace {

namespace previous = engine::previous_release;

std::string previous_stepd() { return "stepd " + std::string(previous::name); }

/// The store has the previous release's schema as long as no migration has been added since.
void require_previous_schema(const std::string& place, std::int64_t found, std::int64_t wanted) {
  if (found == wanted) return;
  throw std::runtime_error(place + " has schema version " + std::to_string(found) +
                           ", so it is already older than " + previous_stepd() +
                           " and needs no downgrade: start the stepd that has written it");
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
  std::string remedy = "With this stepd running, remove these features from your programs.";
  if (!found.definitions.empty()) {
    remedy += " Apply the definitions without them, and delete the listed versions of workflows.";
  }
  if (!found.jobs.empty()) {
    remedy += " Let the jobs settle or cancel them, and delete them (stepctl job delete).";
  }
  std::cout.flush();
  throw std::runtime_error("the store uses features that " + previous_stepd() +
                           " lacks, and was not changed. " + remedy + " Then try again");
}

/// Throws unless the previous release can read all records, once they are stripped of `defaults`.
NewerRecords require_old_records(storage::Reader& reader, const Config& config) {
  NewerRecords found = [&] {
    ProgressBar progress(counted_jobs(reader));
    return find_newer_records(reader, config.limits, [&progress] { progress.advance(); });
  }();
  if (!found.empty()) refuse_newer(found);
  return found;
}

NewerRecords downgrade_sqlite(const Config& config, bool is_dry_run) {
  const std::filesystem::path& folder = config.state_dir;
  require_store_present(config);
  require_jobs(folder);
  std::optional<storage::sqlite::FolderLock> lock;
  if (!is_dry_run) lock.emplace(folder);
  require_previous_schema(storage::sqlite_file(folder).string(),
                          storage::file_facts(folder).schema_version, previous::sqlite_schema);
  NewerRecords found = [&] {
    storage::SqliteReader reader(folder, 1);
    return require_old_records(reader, config);
  }();
  if (!is_dry_run) storage::replace_definitions(folder, found.stripped);
  return found;
}

NewerRecords downgrade_postgres(const Config& config, bool is_dry_run) {
  namespace postgres = storage::postgres;
  const std::string place = "PostgreSQL at " + postgres::describe(config.store.url);
  postgres::require_usable(config.store.url);
  require_store_present(config);
  postgres::Connection connection({.url = config.store.url});
  const auto store = postgres::find_store(connection);
  if (!store) throw std::runtime_error(place + " holds no store; name another (--store)");
  require_previous_schema(place, store->version, previous::postgres_schema);
  const std::int64_t last_commit = is_dry_run ? 0 : postgres::require_stopped_hosts(connection);
  storage::PostgresReader reader(config.store.url);
  NewerRecords found = require_old_records(reader, config);
  if (!is_dry_run) postgres::end_stopped_hosts(connection, last_commit, found.stripped);
  return found;
}

/// Returns why the previous release cannot load the build, or an empty text.
std::string fault_of_build(const plugin::ModuleRecord& build) {
  if (build.states_defaults) return "it states plugin.defaults";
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

/// The store has no record of the workers, so they cannot be named.
void print_uses_of_defaults(const NewerRecords& found, bool is_dry_run) {
  std::cout << previous_stepd()
            << " refuses workers, clients and files that state defaults: remove it from them. "
               "Accepted jobs keep their attempts.\n";
  for (const std::string& submitter : found.submitters_with_defaults) {
    std::cout << "  " << submitter << " has submitted jobs with defaults\n";
  }
  for (const engine::StoredDefinition& row : found.stripped) {
    print_definition(row.key, is_dry_run ? "defaults will be removed from the stored copy"
                                         : "defaults was removed from the stored copy");
  }
}

}  // namespace

void downgrade(const Config& config, bool is_dry_run) {
  const NewerRecords found = config.store.url.empty() ? downgrade_sqlite(config, is_dry_run)
                                                      : downgrade_postgres(config, is_dry_run);
  std::cout << previous_stepd() << " can read all definitions and jobs (" << found.jobs_read
            << ").\n";
  std::cout << "It refuses new jobs that state idempotency or outage, and its stepctl has no "
               "backup --every.\n";
  std::cout << "It returns a function's stored error reply as a reply without a value.\n";
  print_uses_of_defaults(found, is_dry_run);
  print_newer_plugins(config.state_dir);
  if (is_dry_run) {
    std::cout << "Nothing was changed. To go back, stop all hosts and run stepd --downgrade.\n";
  } else {
    std::cout << "Install and start " << previous_stepd()
              << " now. If this stepd runs again before that, repeat --downgrade.\n";
  }
}

}  // namespace stepd::daemon
