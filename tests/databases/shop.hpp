#pragma once

#include <boost/json/value.hpp>
#include <memory>
#include <stepd/once.hpp>
#include <stepd/testing/rehearsal.hpp>
#include <string>
#include <vector>

#include "plugins/databases/steps.hpp"
#include "tests/support/temporary_folder.hpp"

/// A shop with a database of its own, and a stepd that asks it what has been committed.
class Shop {
 public:
  /// Of the transaction's row.
  [[nodiscard]] static std::string key_of(const std::string& job = "job-1");

  /// Its database is called "orders"; it has the table that stepd asks and one for orders.
  explicit Shop(const databases::Driver& kind);

  /// Another connection of the shop's own.
  [[nodiscard]] std::unique_ptr<databases::Connection> connect() const;
  /// Runs each of the statements, which end with ";\n".
  static void run_all(databases::Connection& connection, const std::string& statements);

  /// An order, and the row that says so, in the transaction that is open. Throws SqlError.
  static void place(databases::Connection& connection, const std::string& key = key_of(),
                    const std::string& output = R"({"order":7})");
  /// How many orders a new transaction sees.
  [[nodiscard]] std::int64_t orders() const;

  /// stepd asks for the transaction whose row has this key.
  [[nodiscard]] stepd::testing::Ending check_back(const std::string& database = "orders",
                                                  const std::string& job = "job-1") const;
  /// The plugin's step of this name, in the job whose id begins its key.
  [[nodiscard]] stepd::testing::Rehearsal rehearse(const std::string& step,
                                                   const std::string& id = "transaction") const;
  /// Configures the plugin anew.
  void configure(const databases::ConfiguredDatabase& database) const;

  const databases::Driver& driver;
  stepd::support::TemporaryFolder folder;
  databases::ConfiguredDatabase entry;
  databases::SharedDatabases databases;

 private:
  std::unique_ptr<stepd::Plugin> plugin_;
};

/// All three, for GENERATE; on MySQL, only its driver.
[[nodiscard]] std::vector<const databases::Driver*> every_database();
