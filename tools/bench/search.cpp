#include "tools/bench/search.hpp"

#include <stdexcept>
#include <string>

#include "model/codec.hpp"
#include "storage/sqlite/sqlite_store.hpp"
#include "tools/bench/measured_daemon.hpp"
#include "tools/bench/trial.hpp"

namespace stepd::bench {
namespace {

constexpr std::size_t jobs_per_account = 20;

/// The jobs of one account lie evenly scattered among the others. Lists read only the heads of
/// settled jobs, so the journals are left out.
std::filesystem::path state_with_accounts(const Plan& plan, const std::string& name,
                                          std::size_t accounts) {
  std::filesystem::path state = fresh_state(plan.folder, name);
  storage::SqliteStore store(state);
  const engine::Epoch epoch = store.acquire();
  const auto now = std::chrono::time_point_cast<engine::Duration>(std::chrono::system_clock::now());
  const std::vector<engine::Entry> accepted{engine::Submitted{}};
  const engine::NewJob job{.tenant = "default",
                           .name = "bench",
                           .head = {.word = engine::JobWord::succeeded, .settled_at = now},
                           .at = now,
                           .definition = engine::encode(chain_of_noops()),
                           .first_row = engine::encode(accepted)};
  engine::JobIdSource ids(store.highest_id());
  std::vector<engine::NewJob> batch(accounts, job);
  for (std::size_t account = 0; account < accounts; ++account) {
    batch[account].tags = {"account=A-" + std::to_string(account), "workflow=order"};
  }
  for (std::size_t round = 0; round < jobs_per_account; ++round) {
    for (engine::NewJob& each : batch) each.id = ids.next(now);
    static_cast<void>(store.commit(epoch, batch, {}));
  }
  return state;
}

class SearchedDaemon {
 public:
  SearchedDaemon(const Plan& plan, const std::string& name, std::size_t jobs)
      : accounts_(std::max<std::size_t>(1, jobs / jobs_per_account)),
        daemon_({.binary = plan.stepd,
                 .state = state_with_accounts(plan, name, accounts_),
                 .plugins = plan.plugins}),
        client_(daemon_.socket()) {}

  /// Of one search, each time for another account.
  [[nodiscard]] double microseconds(const std::string& other_filters) {
    constexpr std::size_t stride = 7919;  // a prime
    account_ = (account_ + stride) % accounts_;
    const std::string path =
        "/v1/jobs?" + other_filters + "tag=account%3DA-" + std::to_string(account_);
    const auto begin = Clock::now();
    const std::string body = client_.ask("GET", path).body;
    const double seconds = seconds_since(begin);
    std::size_t found = 0;
    for (auto at = body.find("\"id\""); at != body.npos; at = body.find("\"id\"", at + 1)) ++found;
    if (found != jobs_per_account) throw std::runtime_error(path + " answered " + body);
    return seconds * 1e6;
  }

 private:
  std::size_t accounts_;
  std::size_t account_ = 0;
  MeasuredDaemon daemon_;
  SocketClient client_;
};

}  // namespace

std::vector<Figure> measure_searches(const Plan& plan, void (*say)(const std::string&)) {
  if (!plan.wants("search")) return {};
  say("search: by tag among " + std::to_string(plan.backlog) + " jobs");
  // The large store first: a connection that waited while it is filled would be closed as idle.
  SearchedDaemon many(plan, "search-many", plan.backlog);
  SearchedDaemon few(plan, "search-few", plan.backlog / 100);
  const auto compare = [&](std::string name, const std::string& other_filters) {
    std::vector<double> among_few;
    std::vector<double> among_many;
    for (std::size_t search = 0; search < plan.alone; ++search) {
      among_few.push_back(few.microseconds(other_filters));
      among_many.push_back(many.microseconds(other_filters));
    }
    const double value = at_percent(among_many, 50);
    const double floor = at_percent(among_few, 50);
    return Figure{std::move(name), value, "us", floor, value / floor};
  };
  return {compare("search by tag, p50", ""),
          compare("search by tag and workflow, p50", "tag=workflow%3Dorder&")};
}

}  // namespace stepd::bench
