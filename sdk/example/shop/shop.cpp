// The application of the shops: places orders, each with the job that follows from it.
#include <boost/algorithm/string/replace.hpp>
#include <charconv>
#include <cstdlib>
#include <fstream>
#include <iostream>
#include <iterator>
#include <memory>
#include <stdexcept>
#include <stepd/client/client.hpp>
#include <stepd/client/mariadb.hpp>
#include <stepd/client/postgres.hpp>
#include <stepd/client/sqlite.hpp>
#include <string>
#include <vector>

namespace {

using boost::json::array;
using boost::json::object;
using stepd::client::Client;
using stepd::client::Database;
using stepd::client::Job;

/// A tenant of stepd's, with a database of its own.
struct Shop {
  std::string tenant;
  std::string driver;   // sqlite, postgres or mariadb
  std::string address;  // a file; what libpq takes; the socket of MariaDB

  /// What stepd's configuration calls the database.
  [[nodiscard]] std::string database() const { return "orders-" + tenant; }
};

struct Order {
  int number = 0;
  int cups = 0;
  std::string card;
};

/// One of statements.json. Numbers alone are filled in: a text would go in as a parameter.
std::string sql(const char* name, const Order& order) {
  std::ifstream file(SHOP_STATEMENTS);
  const std::string all(std::istreambuf_iterator<char>{file}, {});
  std::string statement(boost::json::parse(all).at(name).as_string());
  boost::replace_all(statement, "{number}", std::to_string(order.number));
  boost::replace_all(statement, "{cups}", std::to_string(order.cups));
  return statement;
}

/// What follows from an order: cups are reserved, paid and shipped, or none of it remains.
Job job_of(const Shop& shop, const Order& order) {
  const std::string key = shop.tenant + "-" + std::to_string(order.number);
  const auto statements = [&](const char* name) {
    return array{object{{"sql", sql(name, order)}}};
  };
  return Job("order")
      .key(key)
      .step("reserve", shop.driver + ".sql",
            {{"database", shop.database()},
             {"statements", statements("reserve")},
             {"undo", statements("release")}})
      .step("pay", "shop.pay", {{"order", key}, {"cents", order.cups * 450}, {"card", order.card}})
      .step("ship", shop.driver + ".sql",
            {{"database", shop.database()}, {"statements", statements("ship")}});
}

/// The order's row and its job: both or neither, on whatever database.
stepd::client::Transacted place(Client& client, const Database& database, const Shop& shop,
                                const Order& order) {
  return client.transaction(database, job_of(shop, order),
                            [&] { database.run(sql("place", order)); });
}

/// The same step by step, to die on the way as if the power had failed.
[[noreturn]] void place_and_die(Client& client, const Database& database, const Job& job,
                                const std::string& row, bool commits) {
  auto start = client.prepare(database.name(), Job(job).check_after(std::chrono::seconds(3)));
  database.begin();
  start.write_row([&](const std::string& statement) { return database.run(statement); });
  database.run(row);
  if (commits && !database.commit()) std::cerr << "the answer to the COMMIT is lost\n";
  std::_Exit(137);
}

/// An open connection of whichever library, and what the client sees of it.
struct Connection {
  std::shared_ptr<void> handle;  // owned here alone; knows how to close it
  std::unique_ptr<Database> database;
};

Connection open_sqlite(const Shop& shop) {
  sqlite3* file = nullptr;
  const int result = sqlite3_open(shop.address.c_str(), &file);
  const std::shared_ptr<sqlite3> handle(file, sqlite3_close);
  if (result != SQLITE_OK) throw std::runtime_error(sqlite3_errmsg(file));
  sqlite3_busy_timeout(file, 10'000);
  return {handle, std::make_unique<stepd::client::Sqlite>(file, shop.database())};
}

Connection open_postgres(const Shop& shop) {
  const std::shared_ptr<PGconn> handle(PQconnectdb(shop.address.c_str()), PQfinish);
  if (PQstatus(handle.get()) != CONNECTION_OK) {
    throw std::runtime_error(PQerrorMessage(handle.get()));
  }
  return {handle, std::make_unique<stepd::client::Postgres>(handle.get(), shop.database())};
}

Connection open_mariadb(const Shop& shop) {
  const std::shared_ptr<MYSQL> handle(mysql_init(nullptr), mysql_close);
  if (mysql_real_connect(handle.get(), nullptr, "root", "", shop.tenant.c_str(), 0,
                         shop.address.c_str(), 0) == nullptr) {
    throw std::runtime_error(mysql_error(handle.get()));
  }
  return {handle, std::make_unique<stepd::client::MariaDb>(handle.get(), shop.database())};
}

Connection open(const Shop& shop) {
  if (shop.driver == "sqlite") return open_sqlite(shop);
  if (shop.driver == "postgres") return open_postgres(shop);
  if (shop.driver == "mariadb") return open_mariadb(shop);
  throw std::runtime_error(shop.driver + " is no driver: name sqlite, postgres or mariadb");
}

/// Of each order how many rows there are: ordered, reserved, shipped.
void show(const Database& database, int first, int last) {
  for (Order order{first, 0, ""}; order.number <= last; ++order.number) {
    std::cout << order.number;
    for (const char* table : {"ordered", "reserved", "shipped"}) {
      std::cout << ' ' << database.run(sql(table, order));
    }
    std::cout << '\n';
  }
}

/// Runs the statements that come in, each of which ends with its line.
void run(const Database& database) {
  std::string statement;
  for (std::string line; std::getline(std::cin, line);) {
    statement += line + '\n';
    if (line.empty() || line.back() != ';') continue;
    database.run(statement);
    statement.clear();
  }
}

int number_in(const std::string& word) {
  int number = 0;
  const auto [end, error] = std::from_chars(word.data(), word.data() + word.size(), number);
  if (error == std::errc() && end == word.data() + word.size()) return number;
  throw std::runtime_error("\"" + word + "\" is no number here: write at most nine digits");
}

/// False: the words are no command.
bool obey(const Shop& shop, const std::vector<std::string>& words) {
  const std::string& command = words.front();
  const bool dies =
      words.size() == 5 && (words[4] == "dies-before-commit" || words[4] == "dies-after-commit");
  const Connection connection = open(shop);
  const Database& database = *connection.database;
  if (command == "order" && (words.size() == 4 || dies)) {
    Client client({}, {shop.tenant, {}, {}});
    const Order order{number_in(words[1]), number_in(words[2]), words[3]};
    if (!dies) {
      const auto placed = place(client, database, shop, order);
      std::cout << (placed.repeated ? "had been placed before" : "placed") << "; its job is "
                << placed.job << '\n';
    } else {
      place_and_die(client, database, job_of(shop, order), sql("place", order),
                    words[4] == "dies-after-commit");
    }
  } else if (command == "show" && words.size() == 3) {
    show(database, number_in(words[1]), number_in(words[2]));
  } else if (command == "run" && words.size() == 1) {
    run(database);
  } else {
    return false;
  }
  return true;
}

}  // namespace

int main(int count, char** words) try {
  const bool is_known =
      count > 4 && obey({words[1], words[2], words[3]}, {words + 4, words + count});
  if (is_known) return 0;
  std::cerr
      << "usage: shop TENANT DRIVER ADDRESS COMMAND\n"
         "  order NUMBER CUPS CARD [dies-before-commit|dies-after-commit]\n"
         "                            the CARD \"declined\" is; 13 CUPS fit into no parcel\n"
         "  show FIRST LAST           of each order how many rows: ordered, reserved, shipped\n"
         "  run                       the SQL that comes in\n";
  return 2;
} catch (const std::exception& error) {
  std::cerr << "shop: " << error.what() << '\n';
  return 1;
}
