#include "tools/bench/transactions.hpp"

#include <sqlite3.h>

#include <algorithm>
#include <fstream>
#include <future>
#include <memory>
#include <stdexcept>
#include <stepd/client/client.hpp>
#include <stepd/client/sqlite.hpp>
#include <stepd/once.hpp>

#include "tools/bench/in_turns.hpp"
#include "tools/bench/measured_daemon.hpp"
#include "tools/bench/trial.hpp"

namespace stepd::bench {
namespace {

constexpr std::size_t applications = 8;  // at once, each with a database of its own
constexpr std::size_t lines_together = 1000;
constexpr std::size_t rounds = 5;

std::string name_of(std::size_t application) { return "orders" + std::to_string(application); }

/// An application's own connection.
class Orders {
 public:
  Orders(const std::filesystem::path& folder, const std::string& name) {
    sqlite3* file = nullptr;
    const int code = sqlite3_open((folder / (name + ".db")).c_str(), &file);
    file_.reset(file);
    if (code != SQLITE_OK) throw std::runtime_error("cannot open a database of orders");
    run("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL;"
        "CREATE TABLE IF NOT EXISTS orders (number INTEGER PRIMARY KEY, text TEXT);" +
        once_table(SqlDialect::sqlite, name));
  }

  void run(const std::string& sql) {
    if (sqlite3_exec(file_.get(), sql.c_str(), nullptr, nullptr, nullptr) == SQLITE_OK) return;
    throw std::runtime_error(std::string("orders: ") + sqlite3_errmsg(file_.get()));
  }
  void insert() { run("INSERT INTO orders (text) VALUES ('two cups and a saucer, to be sent')"); }
  [[nodiscard]] sqlite3* handle() const { return file_.get(); }

 private:
  struct Close {
    void operator()(sqlite3* file) const { sqlite3_close(file); }
  };
  std::unique_ptr<sqlite3, Close> file_;
};

/// A state folder whose configuration names the applications' databases.
std::filesystem::path state_with_databases(const Plan& plan, const std::string& name) {
  std::filesystem::path state = fresh_state(plan.folder, name);
  std::filesystem::create_directories(state);
  std::ofstream config(state / "stepd.toml");
  for (std::size_t each = 0; each < applications; ++each) {
    config << "[database." << name_of(each) << "]\ndriver = \"sqlite\"\nfile = \"" << name_of(each)
           << ".db\"\n";
  }
  return state;
}

/// Microseconds for an order, as each of several applications finds it.
double order_microseconds(const std::filesystem::path& state, const std::string& server,
                          std::size_t orders, bool in_transaction) {
  const client::Job job = client::Job("mails").step("mail", "demo.noop");
  const std::size_t each = orders / applications;
  const auto begin = Clock::now();
  {
    std::vector<std::future<void>> running;
    for (std::size_t application = 0; application < applications; ++application) {
      running.push_back(std::async(std::launch::async, [&, application] {
        client::Client client(server);
        Orders database(state, name_of(application));
        const client::Sqlite connection(database.handle(), name_of(application));
        for (std::size_t order = 0; order < each; ++order) {
          if (in_transaction) {
            client.transaction(connection, job, [&] { database.insert(); });
          } else {
            database.run("BEGIN IMMEDIATE");
            database.insert();
            database.run("COMMIT");
            client.submit(job);
          }
        }
      }));
    }
    for (std::future<void>& each_of_them : running) each_of_them.get();
  }
  return seconds_since(begin) * 1e6 / static_cast<double>(each);
}

Figure with_its_transaction(const Plan& plan) {
  const std::filesystem::path state = state_with_databases(plan, "orders");
  const MeasuredDaemon daemon({plan.stepd, state, plan.plugins, plan.in_process});
  const std::string server = "unix:" + daemon.socket().string();
  return in_turns({.name = "order and job in a transaction", .unit = "us"}, rounds,
                  [&](std::size_t, bool is_apart) {
                    return order_microseconds(state, server, plan.orders, !is_apart);
                  });
}

void submit(SocketClient& client, const std::string& job, std::size_t jobs) {
  for (std::size_t done = 0; done < jobs; done += lines_together) {
    std::string body;
    const std::size_t together = std::min(lines_together, jobs - done);
    for (std::size_t line = 0; line < together; ++line) body += job + "\n";
    const auto answer = client.ask("POST", "/v1/jobs:batch", body, "application/x-ndjson");
    const bool is_taken =
        answer.status == 200 && answer.body.find("\"errors\"") == std::string::npos;
    if (!is_taken) throw std::runtime_error("a submit was refused: " + answer.body.substr(0, 300));
  }
}

/// Jobs a second of those that have nothing to do with a database.
double drain_rate(SocketClient& client, std::size_t jobs) {
  const std::string job =
      R"({"name":"other","steps":[{"id":"a","step":"demo.noop"},{"id":"b","step":"demo.noop"}]})";
  const std::size_t before = count_of(client, "succeeded");
  const auto begin = Clock::now();
  submit(client, job, jobs);
  wait_until_succeeded(client, before + jobs);
  return static_cast<double>(jobs) / seconds_since(begin);
}

/// A daemon with so many jobs that were prepared and forgotten: each is decided by its database
/// alone, and the first one has been.
class LeftPrepared {
 public:
  LeftPrepared(const Plan& plan, std::size_t jobs)
      : daemon_({plan.stepd, state_for(plan), plan.plugins, plan.in_process}),
        client_(daemon_.socket()) {
    for (std::size_t each = 0; each < applications; ++each) {
      submit(client_,
             R"({"name":"left","transaction":{"database":")" + name_of(each) +
                 R"(","check_after":"1s"},"steps":[{"id":"a","step":"demo.noop"}]})",
             jobs / applications);
    }
    wait_until(client_, "discarded", 1);
  }
  [[nodiscard]] SocketClient& client() { return client_; }

 private:
  static std::filesystem::path state_for(const Plan& plan) {
    std::filesystem::remove_all(plan.folder / "prepared");
    std::filesystem::path state = state_with_databases(plan, "prepared");
    for (std::size_t each = 0; each < applications; ++each) Orders(state, name_of(each));
    return state;
  }

  MeasuredDaemon daemon_;
  SocketClient client_;
};

/// In turns with a daemon that has had one such job for each database.
std::vector<Figure> other_jobs(const Plan& plan) {
  const std::size_t turns = plan.jobs < 10'000 ? 1 : rounds;  // a tiny run only shows that it works
  std::vector<double> decided;
  const auto measure = [&](std::size_t, bool is_floor) {
    LeftPrepared left(plan, is_floor ? applications : plan.prepared);
    const std::size_t before = count_of(left.client(), "discarded");
    const auto begin = Clock::now();
    const double rate = drain_rate(left.client(), plan.jobs);
    const auto checks = static_cast<double>(count_of(left.client(), "discarded") - before);
    if (!is_floor) decided.push_back(checks / seconds_since(begin));
    return rate;
  };
  const Figure others =
      in_turns({.name = "other jobs meanwhile", .unit = "jobs/s"}, turns, measure);
  return {others,
          {.name = "check-backs beside them", .value = at_percent(decided, 50), .unit = "/s"}};
}

Figure all_decided(const Plan& plan) {
  const std::size_t all = plan.prepared / applications * applications;
  const auto begin = Clock::now();
  LeftPrepared left(plan, all);
  wait_until(left.client(), "discarded", all);
  return {.name = "jobs left prepared, decided",
          .value = static_cast<double>(all) / seconds_since(begin),
          .unit = "/s"};
}

}  // namespace

std::vector<Figure> measure_transactions(const Plan& plan, void (*say)(const std::string&)) {
  std::vector<Figure> figures;
  if (plan.wants("transactions")) {
    say("transactions: " + std::to_string(plan.orders) + " orders with a job, in turns");
    figures.push_back(with_its_transaction(plan));
  }
  if (plan.wants("prepared")) {
    say("prepared: other jobs beside " + std::to_string(plan.prepared) + " left so, in turns");
    std::ranges::move(other_jobs(plan), std::back_inserter(figures));
  }
  if (plan.wants("check_backs")) {
    say("check-backs: until " + std::to_string(plan.prepared) + " jobs left prepared are decided");
    figures.push_back(all_decided(plan));
  }
  return figures;
}

}  // namespace stepd::bench
