#include <algorithm>
#include <type_traits>
#include <utility>

#include "storage/move/store_copy.hpp"
#include "storage/postgres/job_loading.hpp"
#include "storage/postgres/postgres_access.hpp"
#include "storage/postgres/postgres_reader.hpp"
#include "storage/sqlite/sqlite_access.hpp"
#include "storage/sqlite/sqlite_reader.hpp"
#include "storage/sqlite/sqlite_store.hpp"

namespace stepd::storage::move {
namespace {

/// A line may hold a megabyte.
constexpr std::size_t lines_at_once = 100;

void require_equal(bool is_equal, std::string_view what) {
  if (is_equal) return;
  throw StoreError(StoreError::Kind::damaged,
                   "the copy differs from the SQLite store in " + std::string(what) +
                       ", so nothing was stored: take the jobs back (--take-back-jobs URL) and "
                       "examine the state folder with `stepd --doctor`");
}

/// SQLite leaves out mail that the job cannot act on; the rows are counted all the same.
bool is_same_job(const LoadedJob& before, LoadedJob after) {
  if (before.mail.posts.empty()) after.mail.posts.clear();
  if (before.mail.children.empty()) after.mail.children.clear();
  if (before.mail.permits.empty()) after.mail.permits.clear();
  return before == after;
}

std::size_t bytes_in(const LoadedJob& job) {
  std::size_t bytes = job.definition.size();
  for (const engine::StoredRow& row : job.rows) bytes += row.entries.size();
  return bytes;
}

class Comparison {
 public:
  Comparison(const std::filesystem::path& folder, postgres::Connection& connection)
      : connection_(connection),
        source_(sqlite_file(folder), sqlite::Database::Access::read),
        before_(folder),
        after_(connection) {}

  void compare_counts() {
    for (const auto& [table, rows] : count_source_rows(source_)) {
      const postgres::Rows copied = connection_.query("SELECT count(*) FROM " + table);
      require_equal(copied.front().get<std::int64_t>(0) == rows, "the number of rows of " + table);
    }
    same("the numbers of jobs", [](Reader& store) { return store.counts(); });
    require_equal(before_.backlogs() == after_.backlogs(), "the backlogs of step types");
    same("the oldest job", [](Reader& store) { return store.oldest_unsettled(); });
  }

  void compare_jobs() {
    constexpr std::size_t bytes_max = std::size_t{4} << 20U;
    constexpr std::size_t page_size = 500;
    std::optional<JobId> below;
    while (true) {
      std::vector<JobLine> lines = after_.page({}, below, page_size);
      for (JobLine& line : lines) line.head.wait = {};  // SQLite's lists leave it out
      require_equal(lines == before_.page({}, below, page_size), "the list of jobs");
      if (lines.empty()) return;
      below = lines.back().id;
      std::vector<LoadedJob> jobs;
      std::size_t bytes = 0;
      for (const JobLine& line : lines) {
        bytes += bytes_in(jobs.emplace_back(before_.find(line.id).value_or(LoadedJob{})));
        if (bytes < bytes_max && line.id != below) continue;
        compare_loaded(std::exchange(jobs, {}));
        bytes = 0;
      }
    }
  }

  void compare_tenants() {
    for (std::string last;;) {
      const auto tenants =
          same("the tenants", [&](Reader& store) { return store.tenants(last, lines_at_once); });
      if (tenants.empty()) return;
      for (const TenantLine& tenant : tenants) compare_lists_of(tenant.name);
      last = tenants.back().name;
    }
  }

  void compare_settings() {
    same("the subscriptions", [](Reader& store) { return store.subscriptions(); });
    same("the definitions", [](Reader& store) { return store.definitions_revision(); });
    same("the schedules", [](Reader& store) { return store.schedule_troubles(); });
    same("the next admission", [](Reader& store) { return store.next_admission(); });
    const auto& kinds = engine::enumerators<engine::DefinitionKind>;
    for_some("SELECT tenant, kind, name, version FROM definition", [&](const sqlite::Rows& row) {
      const auto kind = std::ranges::find(kinds, row.view(1)) - kinds.begin();
      const engine::DefinitionKey key{row.bytes(0), static_cast<engine::DefinitionKind>(kind),
                                      row.bytes(2), static_cast<std::uint32_t>(row.integer(3))};
      same("the definition " + key.name, [&](Reader& store) { return store.definition(key); });
      same("the policy of " + key.name, [&](Reader& store) {
        return store.policy({key.tenant, key.kind, key.name});
      });
    });
    for_some("SELECT tenant, kind, name, key FROM semaphore", [&](const sqlite::Rows& row) {
      SemaphoreName name{
          {row.bytes(0), static_cast<engine::DefinitionKind>(row.integer(1)), row.bytes(2)}};
      if (!row.view(3).empty()) name.key = row.view(3).substr(1);
      const std::string what = "the permits of " + name.owner.name;
      same(what, [&](Reader& store) { return store.semaphore(name); });
      same(what, [&](Reader& store) { return store.waiters(name, lines_at_once); });
    });
  }

  void compare_lookups() {
    for_some("SELECT DISTINCT job, step FROM step_blob", [&](const sqlite::Rows& row) {
      same("checkpoints and memos",
           [&](Reader& store) { return store.blobs({row.integer(0)}, step_in(row)); });
    });
    for_some("SELECT DISTINCT job FROM job_log", [&](const sqlite::Rows& row) {
      const LogRange range{.job = {row.integer(0)}, .newest_first = true};
      require_equal(before_.log_chunks(range, 2) == after_.log_chunks(range, 2), "logs");
    });
    for_some("SELECT tenant, owner, digest FROM piece JOIN piece_owner USING (owner)",
             [&](const sqlite::Rows& row) {
               same("large values", [&](Reader& store) {
                 return store.pieces(row.bytes(0), {row.integer(1)}, row.view(2));
               });
             });
    for_some("SELECT parent, step, key FROM child", [&](const sqlite::Rows& row) {
      same("children", [&](Reader& store) {
        return store.child({row.integer(0)}, {step_in(row), row.bytes(2)});
      });
    });
    for_some("SELECT DISTINCT origin FROM derived_job", [&](const sqlite::Rows& row) {
      const JobId origin{row.integer(0)};
      same("reruns", [&](Reader& store) { return store.derived(origin, lines_at_once); });
      same("undos", [&](Reader& store) { return store.undo_of(origin); });
    });
    for_some("SELECT tenant, key FROM job_key", [&](const sqlite::Rows& row) {
      same("the keys of jobs",
           [&](Reader& store) { return store.job_of_key(row.bytes(0), {row.bytes(1)}, {}); });
    });
    for_some("SELECT DISTINCT job FROM letter WHERE state < 2", [&](const sqlite::Rows& row) {
      same("deliveries to sagas",
           [&](Reader& store) { return store.open_letters({row.integer(0)}, lines_at_once); });
    });
  }

 private:
  static engine::StepIndex step_in(const sqlite::Rows& row) {
    return static_cast<engine::StepIndex>(row.integer(1));
  }

  template <class Read>
  std::invoke_result_t<Read, Reader&> same(std::string_view what, const Read& read) {
    auto found = read(before_);
    require_equal(found == read(after_), what);
    return found;
  }

  template <class Visit>
  void for_some(const std::string& select, const Visit& visit) {
    sqlite::Statement statement(source_, select + " LIMIT 1000");
    for (sqlite::Rows found = statement.query(); found.next();) visit(found);
  }

  /// Of a list that `read(store, before)` pages through by number.
  template <class Read>
  void same_pages(const std::string& what, const Read& read) {
    for (std::optional<engine::EventNumber> below;;) {
      const auto lines = same(what, [&](Reader& store) { return read(store, below); });
      if (lines.size() < lines_at_once) return;
      below = lines.back().number;
    }
  }

  void compare_loaded(const std::vector<LoadedJob>& jobs) {
    std::vector<JobId> ids;
    ids.reserve(jobs.size());
    for (const LoadedJob& job : jobs) ids.push_back(job.id);
    std::vector<LoadedJob> copies = postgres::load_jobs(connection_, ids);
    copies.resize(jobs.size());
    for (std::size_t at = 0; at < jobs.size(); ++at) {
      if (is_same_job(jobs[at], std::move(copies[at]))) continue;
      require_equal(false, "job " + engine::to_text(ids[at]));
    }
  }

  void compare_lists_of(const std::string& tenant) {
    same_pages("the events of " + tenant, [&](Reader& store, auto below) {
      return store.events({.tenant = tenant}, below, lines_at_once);
    });
    same_pages("the messages of " + tenant, [&](Reader& store, auto below) {
      return store.messages({.tenant = tenant}, below, lines_at_once);
    });
    same_pages("the dead letters of " + tenant, [&](Reader& store, auto below) {
      return store.dead_letters({.tenant = tenant}, below, lines_at_once);
    });
    compare_named("the saga instances", tenant, &Reader::instances, &Reader::instance);
    compare_named("the instance states", tenant, &Reader::instance_states, &Reader::instance_state);
  }

  /// Very long names may be in another order, and are then looked up one by one.
  template <class List, class Find>
  void compare_named(const std::string& kind, const std::string& tenant, List list, Find find) {
    const std::string what = kind + " of " + tenant;
    for (std::optional<InstancePlace> last;;) {
      const auto lines = (before_.*list)({.tenant = tenant}, last, lines_at_once);
      if (lines.empty()) return;
      const bool is_alike = lines == (after_.*list)({.tenant = tenant}, last, lines_at_once);
      for (const auto& line : lines) {
        last = InstancePlace{line.saga, line.correlation};
        require_equal(is_alike || line == (after_.*find)(tenant, *last), what);
      }
    }
  }

  postgres::Connection& connection_;
  sqlite::Database source_;
  SqliteReader before_;
  PostgresReader after_;
};

void compare_access(const std::filesystem::path& folder, postgres::Connection& connection) {
  if (!std::filesystem::exists(access_file(folder))) return;
  SqliteAccess before(folder, sqlite::Database::Access::read);
  require_equal(std::ranges::is_permutation(before.tokens(), postgres::all_tokens(connection)),
                "the tokens");
  constexpr std::size_t page_size = 500;
  for (std::int64_t last = 0;;) {
    const std::vector<AuditRow> rows = before.rows(last, page_size);
    require_equal(rows == postgres::audit_rows(connection, last, page_size), "the audit log");
    if (rows.empty()) return;
    last = rows.back().number;
  }
}

}  // namespace

void compare_stores(const std::filesystem::path& folder, postgres::Connection& connection) {
  Comparison comparison(folder, connection);
  comparison.compare_counts();
  comparison.compare_jobs();
  comparison.compare_tenants();
  comparison.compare_settings();
  comparison.compare_lookups();
  compare_access(folder, connection);
}

}  // namespace stepd::storage::move
