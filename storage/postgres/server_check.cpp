#include "storage/postgres/server_check.hpp"

#include <libpq-fe.h>
#include <poll.h>

#include <array>
#include <memory>
#include <string_view>

namespace stepd::storage::postgres {
namespace {

constexpr std::int32_t version_unit = 10'000;
constexpr std::int32_t major_version_min = 14;

constexpr const char* login_remedy =
    "Check the user and password in the store's URL or in ~/.pgpass, and the server's pg_hba.conf";
constexpr const char* database_remedy =
    "Check the database's name in the store's URL, or create it: CREATE DATABASE ... OWNER ...";
constexpr const char* tls_remedy = "Check sslmode and the certificate files in the store's URL";
constexpr const char* primary_remedy =
    "The server is read-only, and stepd must write. Name the primary in the store's URL, or all "
    "servers: postgresql://db1,db2/DATABASE. On a primary, turn default_transaction_read_only off";

struct Refusal {
  std::string_view sign;  // in libpq's verbose message
  const char* remedy;
};

// PgBouncer has one SQLSTATE for all its refusals, and libpq has none for its own.
constexpr std::array refusals{
    Refusal{" 28P01:", login_remedy},
    Refusal{" 28000:", login_remedy},
    Refusal{"authentication failed", login_remedy},
    Refusal{"no password supplied", login_remedy},
    Refusal{"no such user", login_remedy},
    Refusal{" 3D000:", database_remedy},
    Refusal{"no such database", database_remedy},
    Refusal{" 42501:", "Let the role connect: GRANT CONNECT ON DATABASE ... TO ..."},
    Refusal{" 42704:", "Check `options` in the store's URL"},
    Refusal{" 22023:", "Check `options` in the store's URL"},
    Refusal{"unsupported startup parameter", "Use ALTER ROLE ... SET in place of `options`"},
    Refusal{"does not support SSL", tls_remedy},
    Refusal{"certificate", tls_remedy},
    Refusal{"invalid ", "Correct the store's URL"},
    Refusal{"is read-only", primary_remedy},
    Refusal{"is in hot standby mode", primary_remedy},
};

/// Connects once more, step by step: only then can libpq be told to include the SQLSTATE. Empty if
/// that succeeds or takes too long.
std::string verbose_refusal(const std::string& url) {
  constexpr std::array<const char*, 3> keywords{"target_session_attrs", "dbname", nullptr};
  const std::array<const char*, 3> values{"read-write", url.c_str(), nullptr};
  const std::unique_ptr<PGconn, decltype(&PQfinish)> attempt(
      PQconnectStartParams(keywords.data(), values.data(), 1), PQfinish);
  if (!attempt) return {};
  PQsetErrorVerbosity(attempt.get(), PQERRORS_VERBOSE);
  constexpr int silence_max_ms = 2000;
  PostgresPollingStatusType next = PGRES_POLLING_WRITING;
  while (PQstatus(attempt.get()) != CONNECTION_BAD) {
    const short events = next == PGRES_POLLING_READING ? POLLIN : POLLOUT;
    pollfd socket{.fd = PQsocket(attempt.get()), .events = events};
    if (next == PGRES_POLLING_OK || ::poll(&socket, 1, silence_max_ms) <= 0) return {};
    next = PQconnectPoll(attempt.get());
  }
  return PQerrorMessage(attempt.get());
}

void connect_or_explain(Connection& connection) try {
  connection.connect();
} catch (const DatabaseError& error) {
  if (error.kind != StoreError::Kind::away) throw;
  const std::string verbose = verbose_refusal(connection.url());
  // Of several servers, the primary may be the one that is not up yet.
  const bool is_one_down = verbose.find("Is the server running") != std::string::npos;
  const auto* const found = std::ranges::find_if(refusals, [&](const Refusal& each) {
    return verbose.find(each.sign) != std::string::npos &&
           !(is_one_down && each.remedy == primary_remedy);
  });
  if (found == refusals.end()) throw;
  throw StoreError(StoreError::Kind::broken, std::string(error.what()) + ". " + found->remedy);
}

}  // namespace

std::string server_problem(const ServerSettings& facts) {
  if (facts.version < major_version_min * version_unit) {
    return "the server has version " + std::to_string(facts.version / version_unit) +
           ", and stepd needs " + std::to_string(major_version_min) +
           " or later. Upgrade the server";
  }
  if (!facts.has_fsync) {
    return "fsync is off, so a power failure would lose acknowledged jobs. Set fsync = on in "
           "postgresql.conf";
  }
  if (!facts.has_synchronous_commit) {
    return "synchronous_commit is off, so a crash would lose acknowledged jobs. Turn it on for "
           "stepd's role: ALTER ROLE ... SET synchronous_commit = on";
  }
  return {};
}

ServerSettings read_server_settings(Connection& connection) {
  connect_or_explain(connection);
  ServerSettings facts;
  const Rows settings = connection.query(R"sql(
SELECT current_setting('server_version_num')::integer, current_setting('fsync') = 'on',
  current_setting('synchronous_commit') <> 'off')sql");
  settings.front().read(0, facts.version, facts.has_fsync, facts.has_synchronous_commit);
  return facts;
}

void require_fit_server(Connection& connection, bool needs_fsync) {
  ServerSettings facts = read_server_settings(connection);
  facts.has_fsync = facts.has_fsync || !needs_fsync;
  const std::string problem = server_problem(facts);
  if (problem.empty()) return;
  throw StoreError(StoreError::Kind::broken,
                   "PostgreSQL at " + describe(connection.url()) + ": " + problem);
}

}  // namespace stepd::storage::postgres
