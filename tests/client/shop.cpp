#include "tests/client/shop.hpp"

#include <stepd/client/client.hpp>
#include <stepd/client/mariadb.hpp>
#include <stepd/client/postgres.hpp>
#include <stepd/client/sqlite.hpp>

#include "tests/support/database_server.hpp"

using stepd::SqlDialect;
using stepd::client::PreparedJob;

namespace {

/// Catch counts in one thread alone.
void demand(bool holds, const char* what) {
  if (!holds) throw std::runtime_error(what);
}

int socket_of(sqlite3*) { return -1; }
int socket_of(const PGconn* connection) { return PQsocket(connection); }
int socket_of(MYSQL* connection) { return static_cast<int>(mysql_get_socket(connection)); }

template <class Handle, class Database, auto close>
class ConnectionBy final : public Connection {
 public:
  explicit ConnectionBy(Handle* handle) : handle_(handle, close), database_(handle, "orders") {}

  [[nodiscard]] const stepd::client::Database& database() const override { return database_; }
  void write_row(PreparedJob& job, const boost::json::value& output) override {
    job.write_row(handle_.get(), output);
  }
  void cut() override { ::shutdown(socket_of(handle_.get()), SHUT_RDWR); }
  void deafen() override { ::shutdown(socket_of(handle_.get()), SHUT_RD); }

 private:
  std::unique_ptr<Handle, decltype(close)> handle_;
  Database database_;
};

std::unique_ptr<Connection> connect_to_sqlite(const std::string& file, int lock_seconds) {
  sqlite3* handle = nullptr;
  demand(sqlite3_open(file.c_str(), &handle) == SQLITE_OK, "no SQLite");
  sqlite3_busy_timeout(handle, lock_seconds * 1000);
  return std::make_unique<ConnectionBy<sqlite3, stepd::client::Sqlite, &sqlite3_close>>(handle);
}

std::unique_ptr<Connection> connect_to_postgres(int lock_seconds) {
  PGconn* const handle = PQconnectdb(stepd::support::postgres_server().url("client").c_str());
  auto connection =
      std::make_unique<ConnectionBy<PGconn, stepd::client::Postgres, &PQfinish>>(handle);
  connection->database().run("SET client_min_messages = error");
  connection->database().run("SET lock_timeout = '" + std::to_string(lock_seconds) + "s'");
  return connection;
}

std::unique_ptr<Connection> connect_to_mariadb(int lock_seconds) {
  const std::string url = stepd::support::mariadb_server().url("client");
  const std::string socket = url.substr(url.find("socket=") + 7);
  MYSQL* const handle = mysql_init(nullptr);
  demand(mysql_real_connect(handle, nullptr, "root", "", "client", 0, socket.c_str(), 0) != nullptr,
         "no MariaDB");
  auto connection =
      std::make_unique<ConnectionBy<MYSQL, stepd::client::MariaDb, &mysql_close>>(handle);
  connection->database().run("SET innodb_lock_wait_timeout = " + std::to_string(lock_seconds));
  return connection;
}

/// Shaped as stepd's ids are, which say when the job was made.
std::string job_id(std::size_t number) {
  const auto now = stepd::client::detail::unix_time().count();
  char id[37];
  std::snprintf(id, sizeof(id), "%08llx-%04llx-7000-8000-%012zx",
                static_cast<unsigned long long>(now >> 16U),
                static_cast<unsigned long long>(now & 0xffff), number);
  return id;
}

Said shown(const Shop::Prepared& job, bool existing) {
  const boost::json::object body{{"id", job.id},
                                 {"existing", existing},
                                 {"warnings", boost::json::array()},
                                 {"state", job.state},
                                 {"accepted", job.state == "queued"},
                                 {"json_depth_max", 64},
                                 {"execute_key", job.id + "/transaction/1"}};
  return {existing ? 200 : 201, boost::json::serialize(body)};
}

}  // namespace

Shop::Shop(Kind kind)
    : kind_(kind), own_(connect(1)), stepd_([this](const Heard& heard) { return answer(heard); }) {
  const stepd::client::Database& database = own_->database();
  database.run("DROP TABLE IF EXISTS stepd_once");
  database.run("DROP TABLE IF EXISTS orders");
  database.run("CREATE TABLE orders (article VARCHAR(40))");
  const std::string sql = stepd::once_table(static_cast<SqlDialect>(kind), "orders");
  for (std::size_t at = 0, end = 0; (end = sql.find(";\n", at)) != sql.npos; at = end + 2) {
    database.run(sql.substr(at, end - at));
  }
}

std::unique_ptr<Connection> Shop::connect(int lock_seconds) const {
  if (kind_ == Kind::sqlite) return connect_to_sqlite(folder_.path() / "orders.db", lock_seconds);
  return kind_ == Kind::postgres ? connect_to_postgres(lock_seconds)
                                 : connect_to_mariadb(lock_seconds);
}

std::int64_t Shop::orders() const { return connect()->database().run("SELECT * FROM orders"); }

std::vector<Shop::Prepared> Shop::jobs() {
  const std::lock_guard lock(mutex_);
  std::vector<Prepared> all;
  for (const Job& job : jobs_) all.push_back(job.shown);
  return all;
}

void Shop::check_all() {
  const std::lock_guard lock(mutex_);
  for (Job& job : jobs_) check(job.shown);
}

Said Shop::answer(const Heard& heard) {
  const std::lock_guard lock(mutex_);
  if (heard.path == "/v1/jobs") return prepare(heard.json());
  const std::string id = heard.path.substr(9, 36);
  const std::string verb = heard.path.substr(45);
  for (Job& job : jobs_) {
    if (job.shown.id != id) continue;
    // stepd reads the row of a submit that the client has not verified.
    const bool is_verified = verb == ":submit" && heard.json().contains("verified");
    if (verb == ":check" || (verb == ":submit" && !is_verified)) check(job.shown);
    if (verb == ":submit" && job.shown.state == "discarded")
      return {409, R"({"code":"discarded"})"};
    if (is_verified) {
      job.shown.state = "queued";
      const boost::json::object body = heard.json();
      if (const auto* output = body.if_contains("output")) job.shown.output = *output;
    }
    return shown(job.shown, true);
  }
  return {404, R"({"code":"no_such_job"})"};
}

Said Shop::prepare(const boost::json::object& job) {
  const std::string key = job.at("key").as_string().c_str();
  demand(job.at("transaction").at("database") == "orders", "another database was named");
  for (Job& known : jobs_) {
    if (known.key != key || known.shown.state == "discarded") continue;
    if (std::exchange(impatient_, false)) check(known.shown);
    return shown(known.shown, true);
  }
  jobs_.push_back({key, {job_id(jobs_.size()), "prepared", nullptr}});
  const Said said = shown(jobs_.back().shown, false);
  if (std::exchange(impatient_, false)) check(jobs_.back().shown);
  return said;
}

void Shop::check(Prepared& job) {
  if (job.state != "prepared") return;
  const stepd::client::Database& database = own_->database();
  const std::string key = job.id + "/transaction/1";
  try {
    database.begin();
    database.run(stepd::once_insert({key, "", "void", "", job.id, 1, 0}, "orders"));
    demand(database.commit(), "the answer to a COMMIT was lost");
    job.state = "discarded";
  } catch (const stepd::client::RowTaken&) {
    database.roll_back();
    const bool done = database.run(stepd::once_select(key, "") + " AND state = 'done'") == 1;
    job.state = done ? "queued" : "discarded";
  } catch (const stepd::client::DatabaseFailed&) {
    database.roll_back();  // the transaction is still open
  }
}
