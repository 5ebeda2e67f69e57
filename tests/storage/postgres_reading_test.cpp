#include <catch2/catch.hpp>

#include "storage/postgres/postgres_reader.hpp"
#include "tests/storage/postgres_schema.hpp"

namespace stepd::storage::testing {
namespace {

/// In each table the 500 oldest rows are of the tenant `old`, and differ from the 4,500 others.
constexpr const char* fill_tables = R"sql(DO $$ BEGIN
CREATE TEMPORARY TABLE made ON COMMIT DROP AS
  SELECT n::bigint, n <= 500 AS old,
    convert_to(CASE WHEN n <= 500 THEN 'old' ELSE 'new' END, 'UTF8') AS tenant,
    convert_to(lpad(n::text, 4, '0'), 'UTF8') AS name FROM generate_series(1, 5000) AS n;
INSERT INTO job (id, tenant, name, key, word, shown, wait, attention, settled_at, priority, target)
  SELECT n, tenant, '', name, word, word, 0, old, n, 0, 0
  FROM made, LATERAL (SELECT CASE WHEN old THEN 9 + n % 2 ELSE 7 END AS word) AS settled;
UPDATE commit_log SET job_counts = '{0,0,0,0,0,0,0,4500,0,250,250,0}';
INSERT INTO journal SELECT n, part, 0, '' FROM made, generate_series(0, 1) AS part;
INSERT INTO job_key SELECT tenant, name, n, '' FROM made;
INSERT INTO job_tag SELECT n, tenant, 'all=yes'::bytea FROM made
  UNION ALL SELECT n, tenant, 'rare=yes' FROM made WHERE n = 501;
INSERT INTO child (parent, step, key, job, number, word) SELECT 1, 0, name, n, n, 7 FROM made;
INSERT INTO event SELECT n, tenant, name, name, '1', 0, NULL, NULL, NULL, 0, 0, false FROM made;
INSERT INTO message SELECT n, tenant, name, 't', name, '{}', '', 0, NULL, '', 0, false, 0 FROM made;
INSERT INTO letter SELECT n, n, 's', false, CASE WHEN old THEN 3 ELSE 0 END, 2, NULL, old::integer,
  '', '', '', '', NULL, false, false, tenant FROM made;
INSERT INTO instance SELECT 'new', tenant, name, n FROM made;
INSERT INTO instance_state SELECT 1, 0, 0, 'new', tenant, name, '{}' FROM made;
INSERT INTO semaphore SELECT 'new', 2, 'q', true, name, 0, 0, 0, 0, 0, 0, 0, 0, 0, n > 4990, 0, n
  FROM made;
INSERT INTO permit SELECT n, 0, n, 'new', 2, 'q', true, name, 1 + (n > 4990)::integer, 0, n, false,
  false, false FROM made;
END $$)sql";

/// Rows and index entries that the open transaction has read in its schema.
constexpr const char* select_rows_read = R"sql(
SELECT sum(pg_stat_get_xact_tuples_returned(oid))::bigint FROM pg_class
WHERE relnamespace = current_schema()::regnamespace)sql";

/// A reader that counts what each call costs.
class CountedReads {
 public:
  CountedReads() {
    postgres::open_store(connection_, without_fsync);
    connection_.query("BEGIN");
    connection_.query(fill_tables);
  }

  void analyze() {
    connection_.query(
        "ANALYZE job, journal, job_key, job_tag, child, event, message, letter, instance, "
        "instance_state, semaphore, permit");
  }

  /// Runs `read`, which must return `lines` lines and read no more than `rows_max` rows.
  template <class Read>
  void check(const char* what, std::size_t lines, const Read& read, std::int64_t rows_max = 100) {
    const std::int64_t before = rows_read();
    INFO(what);
    CHECK(read(reader_).size() == lines);
    CHECK(rows_read() - before <= rows_max);
  }

 private:
  std::int64_t rows_read() {
    return connection_.query(select_rows_read).front().get<std::int64_t>(0);
  }

  postgres::Connection connection_{{.url = new_schema_url()}};  // a used one has dead rows
  PostgresReader reader_{connection_};
};

void check_job_lists(CountedReads& reads) {
  using enum engine::JobWord;
  const auto page = [&reads](const char* what, const JobFilter& filter, std::size_t lines = 10) {
    reads.check(what, lines, [&](Reader& reader) { return reader.page(filter, {}, 10); });
    reads.check(what, lines, [&](Reader& reader) {
      return reader.search({.filter = filter, .limit = 10, .examined_max = 10'000}).lines;
    });
  };
  page("all", {});
  page("tenant", {.tenant = "old"});
  page("words", {.words = {failed, cancelled}});
  page("words of a tenant", {.tenant = "new", .words = {queued, parked}}, 0);
  page("key", {.key = "0007"}, 1);
  page("attention", {.attention = true});
  page("attention of a tenant", {.tenant = "new", .attention = true}, 0);
  reads.check("a later page", 10,
              [](Reader& reader) { return reader.page({.words = {succeeded}}, JobId{600}, 10); });
  const JobSearch tagged{.filter = {.tenant = "new"},
                         .tags = {"all=yes", "rare=yes"},
                         .limit = 10,
                         .examined_max = 10'000};
  reads.check(
      "tags", 1, [&](Reader& reader) { return reader.search(tagged).lines; }, 1100);
  reads.check("job", 1, [](Reader& reader) { return reader.find({2}).value_or(LoadedJob{}).rows; });
  reads.check("children", 10, [](Reader& reader) {
    return reader.children({1}, ChildPlace{0, "4000"}, 10);
  });
  reads.check("settled", 10,
              [](Reader& reader) { return reader.settled_children({1}, 0, 4000, 10); });
  reads.check("tenants", 1, [](Reader& reader) { return reader.tenants("default", 1); });
}

void check_other_lists(CountedReads& reads) {
  reads.check("events", 10, [](Reader& reader) { return reader.events({"old"}, {}, 10); });
  reads.check("kept", 1, [](Reader& reader) {
    return reader.events({"new", "0600", true}, {}, 10);
  });
  reads.check("messages", 10, [](Reader& reader) { return reader.messages({"old"}, {}, 10); });
  reads.check("correlation", 1, [](Reader& reader) {
    return reader.messages({.tenant = "new", .correlation = "0600"}, {}, 10);
  });
  reads.check("letters", 1, [](Reader& reader) { return reader.letters("new", "4000", 10); });
  reads.check("open", 10, [](Reader& reader) { return reader.open_letters({2}, 10); });
  reads.check("dead", 10, [](Reader& reader) { return reader.dead_letters({"old"}, {}, 10); });
  for (const char* saga : {"", "new"}) {
    reads.check("instances", 10, [saga](Reader& reader) {
      return reader.instances({"new", saga}, InstancePlace{"new", "4000"}, 10);
    });
    reads.check("states", 10, [saga](Reader& reader) {
      return reader.instance_states({"new", saga}, InstancePlace{"new", "4000"}, 10);
    });
  }
  const engine::SemaphoreOwner queue{"new", engine::DefinitionKind::queue, "q"};
  reads.check("keys", 10, [&](Reader& reader) { return reader.key_semaphores(queue, "4000", 10); });
  reads.check("breakers", 10, [](Reader& reader) { return reader.open_breakers(20); });
  reads.check("waiters", 10, [&](Reader& reader) { return reader.waiters({queue}, 10); });
  reads.check("holders", 10, [&](Reader& reader) { return reader.holders({queue}, 20); });
  reads.check("of a key", 1, [&](Reader& reader) { return reader.holders({queue, "4000"}, 10); });
}

TEST_CASE("a list on PostgreSQL reads little more than its page", "[postgres]") {
  CountedReads reads;

  for (const bool has_statistics : {false, true}) {
    CAPTURE(has_statistics);
    if (has_statistics) reads.analyze();
    check_job_lists(reads);
    check_other_lists(reads);
  }
}

}  // namespace
}  // namespace stepd::storage::testing
