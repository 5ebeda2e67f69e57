#pragma once

#include <libpq-fe.h>

#include <csignal>
#include <filesystem>
#include <fstream>
#include <memory>
#include <stdexcept>
#include <string>
#include <vector>

#include "tests/support/server_program.hpp"
#include "tests/support/temporary_folder.hpp"

/// A real server for tests: in a new folder, on a unix socket in it and nowhere else.
namespace stepd::support {

/// PostgreSQL. Everybody on the machine is let in as `stepd`, who may do everything; `guarded`
/// needs the password "secret".
class PostgresServer {
 public:
  PostgresServer() {
    const std::string data = (folder_ / "data").string();
    detail::run_to_end({.command = {program("initdb"), "-D", data, "-U", "stepd", "-A", "trust",
                                    "-E", "UTF8", "--locale=C", "--no-sync"},
                        .log = folder_ / "log"});
    std::ofstream{folder_ / "data/pg_hba.conf"} << "local all guarded scram-sha-256\n"
                                                   "local all all trust\n";
    start();
    run("CREATE ROLE guarded LOGIN SUPERUSER PASSWORD 'secret'");
  }

  /// Of a database, which is made if there is none.
  [[nodiscard]] std::string url(const std::string& database, const std::string& user = "stepd") {
    const auto made = run("CREATE DATABASE \"" + database + "\"");
    if (!made.empty() && made != "42P04") throw std::runtime_error{"no database: " + made};
    return address(database, user);
  }

  void start() {
    server_ = std::make_unique<BackgroundProgram>(BackgroundProgram::Plan{
        .command = {program("postgres"), "-D", (folder_ / "data").string(), "-k", folder_.string(),
                    "-c", "listen_addresses=", "-c", "fsync=off", "-c", "shared_buffers=16MB"},
        .log = folder_ / "log",
        .end = SIGQUIT});
    detail::wait_for_server(folder_ / "log", [this] { return run("SELECT 1").empty(); });
  }
  /// At once, as after a crash.
  void stop() { server_.reset(); }
  /// To the process that takes new connections.
  void send(int signal) const { server_->send(signal); }
  /// It holds the socket, and the data in `data`.
  [[nodiscard]] const std::filesystem::path& folder() const { return folder_; }

  [[nodiscard]] static std::string program(const std::string& name) {
    std::vector<std::string> files;
    for (int version = 20; version >= 12; --version) {
      files.push_back("/usr/lib/postgresql/" + std::to_string(version) + "/bin/" + name);
    }
    return detail::found(files, "postgresql");
  }

 private:
  [[nodiscard]] std::string address(const std::string& database, const std::string& user) const {
    return "postgresql://" + user + "@/" + database + "?host=" + folder_.string();
  }
  /// The error's code, or nothing.
  std::string run(const std::string& sql) const {
    const std::unique_ptr<PGconn, decltype(&PQfinish)> connection{
        PQconnectdb(address("postgres", "stepd").c_str()), &PQfinish};
    if (PQstatus(connection.get()) != CONNECTION_OK) return "no connection";
    const std::unique_ptr<PGresult, decltype(&PQclear)> result{
        PQexec(connection.get(), sql.c_str()), &PQclear};
    const char* code = PQresultErrorField(result.get(), PG_DIAG_SQLSTATE);
    return code == nullptr ? "" : code;
  }

  TemporaryFolder temporary_;
  std::filesystem::path folder_ = detail::folder_for_server(temporary_);
  std::unique_ptr<BackgroundProgram> server_;
};

/// Started by the first test that needs it.
[[nodiscard]] inline PostgresServer& postgres_server() {
  static PostgresServer server;
  return server;
}

}  // namespace stepd::support
