#include <sqlite3.h>

#include <catch2/catch.hpp>
#include <regex>
#include <string>
#include <vector>

#include "tests/enumeration/family.hpp"

using namespace stepd::enumeration;
using namespace stepd::engine;

namespace {

std::vector<std::string> statements;  // of connections that write, about the exchange's tables

int note(unsigned /*kind*/, void* connection, void* statement, void* /*text*/) {
  static const std::regex about{R"((FROM|INTO|UPDATE)\s+(event|wait|child|brood)\b)"};
  const std::string sql = sqlite3_sql(static_cast<sqlite3_stmt*>(statement));
  const bool writes = sqlite3_db_readonly(static_cast<sqlite3*>(connection), "main") == 0;
  if (writes && std::regex_search(sql, about)) statements.push_back(sql);
  if (sql.starts_with("PRAGMA application_id =")) statements.clear();  // the migrations are over
  return 0;
}

/// SQLite calls it for every connection that is opened.
int listen(sqlite3* connection, const char** /*error*/, const sqlite3_api_routines* /*routines*/) {
  return sqlite3_trace_v2(connection, SQLITE_TRACE_STMT, note, connection);
}

/// Those that a job of three steps runs, whose first step does this.
std::vector<std::string> statements_of(std::function<Outcome(const Called&)> act) {
  statements.clear();
  const auto entry = reinterpret_cast<void (*)()>(listen);
  sqlite3_auto_extension(entry);
  const auto played =
      play_family({.name = "three steps",
                   .job = R"({"steps":[{"id":"a","step":"plain"},{"id":"b","step":"plain"},
                           {"id":"c","step":"plain"}]})",
                   .act = std::move(act)},
                  {}, Backing::sqlite);
  sqlite3_cancel_auto_extension(entry);
  CHECK(played.breach.empty());
  return statements;
}

}  // namespace

TEST_CASE("a job that waits for nobody and starts none costs no statement of the exchange") {
  const auto plain = statements_of([](const Called&) { return Outcome{}; });
  const auto waiting = statements_of([](const Called& called) {
    if (called.request.step != "a") return Outcome{};
    return Outcome{.kind = OutcomeKind::suspended, .wait = Wait{.key = "k", .takes_event = true}};
  });

  CHECK(plain == std::vector<std::string>{});
  CHECK_FALSE(waiting.empty());
}
