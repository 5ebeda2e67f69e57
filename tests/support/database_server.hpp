#pragma once

#include <mysql.h>

#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <memory>
#include <stdexcept>
#include <string>
#include <vector>

#include "tests/support/postgres_server.hpp"
#include "tests/support/server_program.hpp"
#include "tests/support/temporary_folder.hpp"

/// Real database servers for tests: each in a new folder, on a unix socket in it and nowhere else.
namespace stepd::support {

/// A variable that tests/databases/on_mysql.py sets; empty if it is not set.
[[nodiscard]] inline std::string mysql_setting(const char* name) {
  const char* const value = secure_getenv(name);
  return value == nullptr ? "" : value;
}
/// Whether MySQL stands in for MariaDB.
[[nodiscard]] inline bool on_mysql() { return !mysql_setting("STEPD_TEST_MYSQL").empty(); }

/// MariaDB or MySQL. Everybody on the machine is let in as `root`; `guarded` needs the password
/// "secret".
class MariadbServer {
 public:
  MariadbServer() {
    if (on_mysql()) {
      std::filesystem::copy(mysql_setting("STEPD_TEST_MYSQL_DATA"), folder_ / "data",
                            std::filesystem::copy_options::recursive);
    } else {
      bootstrap();
    }
    start();
    run("CREATE USER guarded IDENTIFIED BY 'secret'");
    run("GRANT ALL ON *.* TO guarded");
  }

  /// Of a database, which is made if there is none.
  [[nodiscard]] std::string url(const std::string& database, const std::string& user = "root") {
    if (!run("CREATE DATABASE IF NOT EXISTS `" + database + "`")) {
      throw std::runtime_error{"no database " + database};
    }
    return "mysql://" + user + "@localhost/" + database + "?socket=" + socket();
  }

  void start() {
    server_ = std::make_unique<BackgroundProgram>(BackgroundProgram::Plan{
        .command = command_with({"--skip-networking", "--socket=" + socket()}),
        .log = folder_ / "log",
        .stays_root = on_mysql()});
    detail::wait_for_server(folder_ / "log", [this] { return run("SELECT 1"); });
  }
  /// At once, as after a crash.
  void stop() { server_.reset(); }
  void send(int signal) const { server_->send(signal); }

 private:
  void bootstrap() const {
    const std::string tables = "mysql_system_tables.sql";
    const std::filesystem::path shared =
        std::filesystem::path{
            detail::found({"/usr/share/mysql/" + tables, "/usr/share/mariadb/" + tables},
                          "mariadb-server-core")}
            .parent_path();
    {
      std::ofstream first{folder_ / "first.sql"};
      first << "CREATE DATABASE mysql;\nUSE mysql;\n"
            << std::ifstream{shared / tables}.rdbuf()
            << std::ifstream{shared / "mysql_system_tables_data.sql"}.rdbuf();
    }
    std::filesystem::create_directory(folder_ / "data");
    std::filesystem::permissions(folder_ / "data", std::filesystem::perms::all);
    auto command = command_with({"--bootstrap"});
    detail::run_to_end({.command = std::move(command),
                        .log = folder_ / "log",
                        .input = (folder_ / "first.sql").string()});
  }
  [[nodiscard]] std::string socket() const { return (folder_ / "socket").string(); }
  [[nodiscard]] std::vector<std::string> command_with(std::vector<std::string> options) const {
    std::vector<std::string> command{
        on_mysql()
            ? mysql_setting("STEPD_TEST_MYSQL")
            : detail::found({"/usr/sbin/mariadbd", "/usr/sbin/mysqld"}, "mariadb-server-core"),
        "--no-defaults",
        "--datadir=" + (folder_ / "data").string(),
        "--tmpdir=" + folder_.string(),
        "--innodb-buffer-pool-size=16M",
        on_mysql() ? "--innodb-redo-log-capacity=8M" : "--innodb-log-file-size=8M",
        "--innodb-flush-log-at-trx-commit=2",
        "--innodb-flush-method=nosync"};
    if (on_mysql()) {
      command.insert(command.end(), {"--mysqlx=off", "--performance-schema=off"});
      if (geteuid() == 0) command.emplace_back("--user=root");
    }
    command.insert(command.end(), options.begin(), options.end());
    return command;
  }
  bool run(const std::string& sql) const {
    const std::unique_ptr<MYSQL, decltype(&mysql_close)> connection{mysql_init(nullptr),
                                                                    &mysql_close};
    const bool is_open = mysql_real_connect(connection.get(), nullptr, "root", "", nullptr, 0,
                                            socket().c_str(), 0) != nullptr;
    return is_open && mysql_query(connection.get(), sql.c_str()) == 0;
  }

  TemporaryFolder temporary_;
  std::filesystem::path folder_ = detail::folder_for_server(temporary_);
  std::unique_ptr<BackgroundProgram> server_;
};

/// One for all cases that a test program runs, started by the first.
[[nodiscard]] inline MariadbServer& mariadb_server() {
  static MariadbServer server;
  return server;
}

}  // namespace stepd::support
