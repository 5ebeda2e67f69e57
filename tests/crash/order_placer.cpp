/// An application that takes orders while order_storm.py kills it, stepd and its database.
///
///     order_placer place DRIVER ADDRESS SERVER PLACER CARTS DONE
///     order_placer sql DRIVER ADDRESS STATEMENT...
///
/// The first places the orders of its carts, but for as many as are DONE, and prints the number of
/// each that is through. The second prints each row that the statements return as a JSON array.

#include <poll.h>

#include <chrono>
#include <iostream>
#include <memory>
#include <random>
#include <stepd/client/client.hpp>
#include <stepd/client/mariadb.hpp>
#include <stepd/client/mongodb.hpp>
#include <stepd/client/postgres.hpp>
#include <stepd/client/sqlite.hpp>
#include <string>
#include <vector>

namespace {

using namespace std::chrono_literals;
using stepd::client::DatabaseFailed;
using stepd::client::PreparedJob;
using stepd::client::Refusal;

constexpr int placers = 4;

/// NULL is an empty text.
using Rows = std::vector<std::vector<std::string>>;

[[noreturn]] void fail(const char* what) { throw DatabaseFailed(Refusal::own("shop", what)); }

std::string text_of(const void* text) {
  return text == nullptr ? "" : static_cast<const char*>(text);
}

Rows rows_of(sqlite3* connection, const std::string& sql) {
  sqlite3_stmt* made = nullptr;
  sqlite3_prepare_v2(connection, sql.c_str(), -1, &made, nullptr);
  const std::unique_ptr<sqlite3_stmt, decltype(&sqlite3_finalize)> statement(made,
                                                                             &sqlite3_finalize);
  Rows rows;
  int result = SQLITE_ERROR;
  while (made != nullptr && (result = sqlite3_step(made)) == SQLITE_ROW) {
    rows.emplace_back();
    for (int column = 0; column < sqlite3_column_count(made); ++column) {
      rows.back().push_back(text_of(sqlite3_column_text(made, column)));
    }
  }
  if (result != SQLITE_DONE) fail(sqlite3_errmsg(connection));
  return rows;
}

Rows rows_of(PGconn* connection, const std::string& sql) {
  const std::unique_ptr<PGresult, decltype(&PQclear)> result(PQexec(connection, sql.c_str()),
                                                             &PQclear);
  const auto status = PQresultStatus(result.get());
  if (status != PGRES_TUPLES_OK && status != PGRES_COMMAND_OK) fail(PQerrorMessage(connection));
  Rows rows(static_cast<std::size_t>(PQntuples(result.get())));
  for (std::size_t row = 0; row < rows.size(); ++row) {
    for (int column = 0; column < PQnfields(result.get()); ++column) {
      rows[row].emplace_back(PQgetvalue(result.get(), static_cast<int>(row), column));
    }
  }
  return rows;
}

Rows rows_of(MYSQL* connection, const std::string& sql) {
  if (mysql_real_query(connection, sql.data(), sql.size()) != 0) fail(mysql_error(connection));
  const std::unique_ptr<MYSQL_RES, decltype(&mysql_free_result)> found(
      mysql_store_result(connection), &mysql_free_result);
  if (found == nullptr && mysql_errno(connection) != 0) fail(mysql_error(connection));
  Rows rows;
  while (found != nullptr) {
    char** const row = mysql_fetch_row(found.get());
    if (row == nullptr) break;
    rows.emplace_back();
    for (unsigned int column = 0; column < mysql_num_fields(found.get()); ++column) {
      rows.back().push_back(text_of(row[column]));
    }
  }
  return rows;
}

/// A connection of the application's own.
class Shop {
 public:
  Shop() = default;
  Shop(const Shop&) = delete;
  Shop& operator=(const Shop&) = delete;
  virtual ~Shop() = default;
  [[nodiscard]] virtual const stepd::client::Database& database() const = 0;
  virtual Rows rows(const std::string& sql) = 0;
  /// Returns the order's id.
  virtual std::int64_t insert_order(int cart) = 0;
  /// Writes the job's row, the order and then the row's output, as with another database library.
  virtual void write_by_steps(PreparedJob& job, int cart) = 0;
  /// Throws if the connection has ended.
  virtual void ping() = 0;
};

boost::json::object output_of(std::int64_t order) { return {{"order", order}}; }

template <class Handle, class Database, auto close>
class ShopBy final : public Shop {
 public:
  explicit ShopBy(Handle* handle) : handle_(handle, close), database_(handle, "shop") {}

  [[nodiscard]] const stepd::client::Database& database() const override { return database_; }
  Rows rows(const std::string& sql) override { return rows_of(handle_.get(), sql); }
  std::int64_t insert_order(int cart) override {
    const std::string insert = "INSERT INTO orders (cart) VALUES (" + std::to_string(cart) + ")";
    if constexpr (std::is_same_v<Handle, MYSQL>) {  // MySQL has no RETURNING
      rows(insert);
      return static_cast<std::int64_t>(mysql_insert_id(handle_.get()));
    }
    return std::stoll(rows(insert + " RETURNING id").at(0).at(0));
  }
  void write_by_steps(PreparedJob& job, int cart) override {
    const auto run = [this](const std::string& sql) { return database_.run(sql); };
    job.write_row(run);
    job.write_output(run, output_of(insert_order(cart)));
  }
  void ping() override { rows("SELECT 1"); }

 private:
  std::unique_ptr<Handle, decltype(close)> handle_;
  Database database_;
};

class MongoShop final : public Shop {
 public:
  explicit MongoShop(const std::string& url)
      : client_(mongoc_client_new(url.c_str()), &mongoc_client_destroy),
        session_(session_of(client_.get()), &mongoc_client_session_destroy),
        database_(session_.get(), "shop") {}

  [[nodiscard]] const stepd::client::Database& database() const override { return database_; }
  Rows rows(const std::string&) override { fail("MongoDB has no SQL"); }
  std::int64_t insert_order(int cart) override {
    const auto order = std::uniform_int_distribution<std::int64_t>()(chance_);
    database_.run(R"({"insert":"orders","documents":[{"_id":)" + std::to_string(order) +
                  R"(,"cart":)" + std::to_string(cart) + "}]}");
    return order;
  }
  void write_by_steps(PreparedJob& job, int cart) override {
    job.write_row(session_.get());
    job.write_output(session_.get(), output_of(insert_order(cart)));
  }
  void ping() override { database_.run(R"({"ping":1})"); }

 private:
  static mongoc_client_session_t* session_of(mongoc_client_t* client) {
    bson_error_t error{};
    mongoc_client_session_t* const session = mongoc_client_start_session(client, nullptr, &error);
    if (session == nullptr) fail(error.message);
    return session;
  }

  std::unique_ptr<mongoc_client_t, decltype(&mongoc_client_destroy)> client_;
  std::unique_ptr<mongoc_client_session_t, decltype(&mongoc_client_session_destroy)> session_;
  stepd::client::MongoDb database_;
  std::random_device chance_;
};

/// `address` is a file, a URL or a socket. Throws while the database is down.
std::unique_ptr<Shop> connect(const std::string& driver, const std::string& address) {
  if (driver == "mongodb") return std::make_unique<MongoShop>(address);
  if (driver == "sqlite") {
    sqlite3* handle = nullptr;
    sqlite3_open(address.c_str(), &handle);
    auto shop = std::make_unique<ShopBy<sqlite3, stepd::client::Sqlite, &sqlite3_close>>(handle);
    sqlite3_busy_timeout(handle, 10'000);
    return shop;
  }
  if (driver == "postgres") {
    PGconn* const handle = PQconnectdb(address.c_str());
    auto shop = std::make_unique<ShopBy<PGconn, stepd::client::Postgres, &PQfinish>>(handle);
    if (PQstatus(handle) != CONNECTION_OK) fail(PQerrorMessage(handle));
    return shop;
  }
  MYSQL* const handle = mysql_init(nullptr);
  auto shop = std::make_unique<ShopBy<MYSQL, stepd::client::MariaDb, &mysql_close>>(handle);
  if (mysql_real_connect(handle, nullptr, "root", "", "shop", 0, address.c_str(), 0) == nullptr) {
    fail(mysql_error(handle));
  }
  return shop;
}

/// The mail leaves when it is written into the table `mails`.
stepd::client::Step mail_step(const std::string& driver) {
  using boost::json::array;
  using boost::json::object;
  const boost::json::value order = stepd::client::ref("/steps/transaction/output/order");
  const boost::json::value cart = stepd::client::ref("/args/cart");
  if (driver == "mongodb") {
    const object mail{{"order_id", order}, {"cart", cart}};
    const object command{{"insert", "mails"}, {"documents", array(1, mail)}};
    return {"mail", "mongodb.run", {{"database", "shop"}, {"commands", array(1, command)}}};
  }
  const object statement{{"sql", std::string("INSERT INTO mails (order_id, cart) VALUES ") +
                                     (driver == "postgres" ? "($1, $2)" : "(?, ?)")},
                         {"params", {order, cart}}};
  return {"mail", driver + ".sql", {{"database", "shop"}, {"statements", array(1, statement)}}};
}

/// Some jobs are checked back so early that this meets transactions which are still under way.
stepd::client::Job mail_of(const std::string& driver, int cart) {
  return stepd::client::Job("mail")
      .key("cart-" + std::to_string(cart))
      .args({{"cart", cart}})
      .check_after(cart % 3 == 0 ? 50ms : 1s)
      .step(mail_step(driver).retry(
          stepd::client::RetryPolicy().attempts_max(1000).initial(50ms).max(500ms)));
}

/// As a program does whose transactions are begun elsewhere.
void place_by_steps(stepd::client::Client& client, Shop& shop, const stepd::client::Job& mail,
                    int cart) {
  PreparedJob start = client.prepare("shop", mail);
  if (start.committed()) return;
  const stepd::client::Database& database = shop.database();
  database.begin();
  try {
    shop.write_by_steps(start, cart);
    if (!database.commit()) fail("the answer to COMMIT was lost");
  } catch (...) {
    database.roll_back();
    throw;
  }
  start.submit();
}

void place(stepd::client::Client& client, Shop& shop, const std::string& driver, int cart) {
  const stepd::client::Job mail = mail_of(driver, cart);
  if (cart % 4 == 1) return place_by_steps(client, shop, mail, cart);
  client.transaction(shop.database(), mail, [&] { return output_of(shop.insert_order(cart)); });
}

/// Every fifth cart is ordered in two windows at once.
bool takes(int placer, int cart) {
  return cart % placers == placer || (cart % 5 == 0 && (cart + 1) % placers == placer);
}

/// Tries until it is through. What trying again cannot help is thrown.
class Placer {
 public:
  Placer(std::string driver, std::string address, const std::string& server)
      : driver_(std::move(driver)), address_(std::move(address)), client_(server) {}

  void place(int cart) {
    while (!try_to_place(cart)) ::poll(nullptr, 0, 20);
    std::cout << cart << std::endl;
  }

 private:
  bool try_to_place(int cart) {
    try {
      if (shop_ == nullptr) shop_ = connect(driver_, address_);
      ::place(client_, *shop_, driver_, cart);
      return true;
    } catch (const stepd::client::DatabaseFailed& error) {
      note(cart, "DatabaseFailed", error);
    } catch (const stepd::client::CommitUnknown& error) {
      note(cart, "CommitUnknown", error);
    } catch (const stepd::client::Unreachable& error) {
      note(cart, "Unreachable", error);
    } catch (const stepd::client::Unsure& error) {
      note(cart, "Unsure", error);
    }
    return false;
  }

  /// The connection is kept where it still works.
  void note(int cart, const char* type, const stepd::client::Error& error) {
    std::cerr << "cart " << cart << ": " << type << " " << error.code() << ": " << error.what()
              << std::endl;
    try {
      if (shop_ != nullptr) shop_->ping();
    } catch (const DatabaseFailed&) {
      shop_.reset();
    }
  }

  std::string driver_;
  std::string address_;
  stepd::client::Client client_;
  std::unique_ptr<Shop> shop_;
};

void place_all(const std::vector<std::string>& words) {
  Placer placer(words.at(1), words.at(2), words.at(3));
  const int number = std::stoi(words.at(4));
  const int carts = std::stoi(words.at(5));
  int done = std::stoi(words.at(6));
  for (int cart = 0; cart < carts; ++cart) {
    if (takes(number, cart) && --done < 0) placer.place(cart);
  }
}

void run_sql(const std::vector<std::string>& words) {
  const std::unique_ptr<Shop> shop = connect(words.at(1), words.at(2));
  for (std::size_t at = 3; at < words.size(); ++at) {
    for (const auto& row : shop->rows(words[at])) {
      std::cout << boost::json::value_from(row) << "\n";
    }
  }
}

}  // namespace

int main(int count, char** arguments) try {
  const std::vector<std::string> words(arguments + 1, arguments + count);
  mongoc_init();
  words.at(0) == "place" ? place_all(words) : run_sql(words);
  return 0;
} catch (const std::exception& error) {
  std::cerr << "order_placer: " << error.what() << std::endl;
  return 1;
}
