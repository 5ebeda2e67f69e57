#include <catch2/catch.hpp>
#include <filesystem>

#include "storage/sqlite/file_mark.hpp"
#include "storage/sqlite/schema.hpp"
#include "tests/storage/backends.hpp"
#include "tests/storage/sqlite_file.hpp"
#include "tests/support/crowd_message.hpp"

/// Files that lie elsewhere than they did, and files of the released schema.
using namespace stepd::storage;
using namespace stepd::storage::testing;
using sqlite::Database;
using stepd::support::TemporaryFolder;

namespace {

const SqliteOptions moved{.prewrite_wal = false, .is_moved = true};

/// A store with one job, in the folder `original`.
std::filesystem::path original_in(const TemporaryFolder& folder, const JobHead& head) {
  const auto original = folder.path() / "original";
  SqliteStore store{original, quick_start};
  submit(store, store.acquire(), {job(1, head)});
  return original;
}

/// Where files are born in the same tick of a coarse clock, the copy is made anew.
std::filesystem::path copy_of(const std::filesystem::path& original) {
  auto copy = original;
  copy += ".copy";
  do {
    std::filesystem::remove_all(copy);
    std::filesystem::copy(original, copy);
  } while (sqlite::mark_of(sqlite_file(copy)).born == sqlite::mark_of(sqlite_file(original)).born &&
           sqlite::mark_of(sqlite_file(copy)).born != 0);
  return copy;
}

}  // namespace

TEST_CASE("H10: a restore is recorded after the newest job although the clock is behind") {
  const TemporaryFolder folder;
  const TimePoint future = std::chrono::sys_days(std::chrono::year(2100) / 1 / 1);
  {
    SqliteStore store{folder.path(), quick_start};
    NewJob newest = job(1);
    newest.id = stepd::engine::first_id_from(future);
    submit(store, store.acquire(), {newest});
    CHECK(store.restored_at() == TimePoint{});
  }

  CHECK(SqliteStore(folder.path(), moved).restored_at() == future);
}

TEST_CASE("D7: a copy with unsettled jobs is refused until it is said to be the only one",
          "[storage]") {
  const TemporaryFolder folder;
  const auto original = original_in(folder, queued());
  const auto copy = copy_of(original);

  for (int time = 0; time < 2; ++time) {
    const std::string said = message_of([&] {
      return SqliteStore{copy, quick_start}.highest_id();
    });
    CHECK(said.find("is a copy") != said.npos);
    CHECK(said.find("stepd --moved --state-dir " + copy.string()) != said.npos);
  }
  CHECK_FALSE(SqliteStore(original, quick_start).is_another_file());

  CHECK(SqliteStore(copy, moved).is_another_file());
  SqliteStore store{copy, quick_start};
  CHECK_FALSE(store.is_another_file());
  CHECK(numbers_of(store.claim(store.acquire(), noon, 10).jobs) == std::vector<std::int64_t>{1});
}

TEST_CASE("D7: a copy is refused whose only unsettled jobs lie in bundles", "[storage]") {
  const TemporaryFolder folder;
  const auto original = folder.path() / "original";
  {
    SqliteStore store{original, quick_start};
    REQUIRE(store.commit(store.acquire(), {}, {}, std::vector<Posting>{to_crowd()}).bundled);
  }

  CHECK_THROWS_WITH(SqliteStore(copy_of(original), quick_start), Catch::Contains("is a copy"));
}

TEST_CASE("D7: a copy without unsettled jobs goes on and says that it is one", "[storage]") {
  const TemporaryFolder folder;
  const auto copy = copy_of(original_in(folder, settled(JobWord::succeeded)));

  CHECK(SqliteStore(copy, quick_start).is_another_file());
  CHECK_FALSE(SqliteStore(copy, quick_start).is_another_file());
}

TEST_CASE("D7: a folder that was renamed or put back in its place goes on as it was", "[storage]") {
  const TemporaryFolder folder;
  const auto original = original_in(folder, queued());
  const auto backup = copy_of(original);
  const auto elsewhere = folder.path() / "elsewhere";

  std::filesystem::rename(original, elsewhere);
  CHECK_FALSE(SqliteStore(elsewhere, quick_start).is_another_file());

  std::filesystem::copy(backup, elsewhere, std::filesystem::copy_options::overwrite_existing);
  CHECK_FALSE(SqliteStore(elsewhere, quick_start).is_another_file());
}

TEST_CASE("J3: a file of schema version 6 learns which reruns its keys have", "[storage]") {
  const TemporaryFolder folder;
  {
    Database database{sqlite_file(folder.path()), Database::Access::write};
    sqlite::migrate(database, sqlite::migrations().first(6));
    database.run(R"sql(
      INSERT INTO job (id, word, due, wait, needs, attention, settled_at, tenant, name, key,
        accepted_at, first_row, definition)
      VALUES (1, 9, NULL, 0, '', 0, 5, 'default', 'order', 'k', 3, x'01', x'02'),
        (2, 9, NULL, 0, '', 0, 5, 'default', 'order', NULL, 3, x'01', x'02'),
        (3, 7, NULL, 0, '', 0, 5, 'default', 'order', NULL, 3, x'01', x'02'),
        (4, 8, NULL, 0, '', 0, 5, 'default', 'order', NULL, 3, x'01', x'02'),
        (5, 7, NULL, 0, '', 0, 5, 'default', 'order', NULL, 3, x'01', x'02');
      INSERT INTO job_key (key, tenant, job, content)
      VALUES ('k', 'default', 1, CAST(printf('%.32c', 'a') AS BLOB));
      INSERT INTO derived_job (origin, request_id, kind, job)
      VALUES (1, 'r', 0, 2), (2, 'r', 0, 3), (3, 'u', 1, 4), (1, 's', 0, 999);)sql");
  }

  SqliteStore store{folder.path(), quick_start};
  const auto epoch = store.acquire({7});
  SqliteReader reader{folder.path()};

  const SubmitKey key{.key = "k", .content = content('a'), .rerun_unsuccessful = true};
  CHECK(submit(store, epoch, {keyed_job(1, key)}).submits ==
        std::vector<SubmitResult>{Duplicate{{3}, content('a')}});
  std::vector<std::int64_t> ids;
  for (const JobLine& line : reader.page({.key = "k"}, {}, 10)) ids.push_back(line.id.value);
  CHECK(ids == std::vector<std::int64_t>{3, 2, 1});
  CHECK(store.eras() == std::vector<stepd::engine::Era>{{{6}, {7}}});
}
