#include "tools/bench/trial.hpp"

#include <algorithm>
#include <atomic>
#include <boost/json.hpp>
#include <future>
#include <stdexcept>
#include <thread>
#include <utility>
#include <vector>

#include "model/codec.hpp"
#include "storage/sqlite/sqlite_store.hpp"

namespace stepd::bench {
namespace {

constexpr std::chrono::milliseconds between_looks(10);

}  // namespace

double seconds_since(Clock::time_point begin) {
  return std::chrono::duration<double>(Clock::now() - begin).count();
}

double at_percent(std::vector<double> values, double percent) {
  std::ranges::sort(values);
  const auto last = static_cast<double>(values.size() - 1);
  return values[static_cast<std::size_t>(last * percent / 100)];
}

std::filesystem::path fresh_state(const std::filesystem::path& parent, const std::string& name) {
  const std::filesystem::path state = parent / name;
  std::filesystem::create_directories(state);
  std::filesystem::permissions(state, std::filesystem::perms::owner_all);
  return state;
}

engine::JobDefinition chain_of_noops() {
  engine::JobDefinition job{
      .name = "bench",
      .args = text::JsonText(R"({"note":"about a hundred bytes of arguments, as jobs usually )"
                             R"(have them, so that the record is real"})")};
  for (engine::StepIndex index = 0; index < 3; ++index) {
    engine::StepDefinition step{.id = std::string(1, static_cast<char>('a' + index)),
                                .type = "demo.noop",
                                .args = text::JsonText("{}"),
                                .snapshot = engine::StepTypeSnapshot{}};
    if (index > 0) step.after = {index - 1};
    job.steps.push_back(std::move(step));
  }
  return job;
}

void preload(const std::filesystem::path& state, const engine::JobDefinition& job,
             std::size_t jobs) {
  storage::SqliteStore store(state);
  const engine::Epoch epoch = store.acquire();
  const std::string definition = engine::encode(job);
  const std::vector<engine::Entry> accepted{engine::Submitted{}};
  const std::string first_row = engine::encode(accepted);
  const auto now = std::chrono::time_point_cast<engine::Duration>(std::chrono::system_clock::now());
  engine::JobIdSource ids(store.highest_id());
  std::vector<engine::NewJob> batch;
  for (std::size_t number = 0; number < jobs; ++number) {
    batch.push_back({.id = ids.next(now),
                     .tenant = "default",
                     .name = job.name,
                     .head = {.word = engine::JobWord::queued, .due = now},
                     .at = now,
                     .definition = definition,
                     .first_row = first_row});
    if (batch.size() < 2000 && number + 1 < jobs) continue;
    static_cast<void>(store.commit(epoch, batch, {}));
    batch.clear();
  }
}

double submit_all(const std::filesystem::path& socket, const Submits& submits) {
  const bool is_batch = submits.together > 1;
  std::string body(submits.job);
  for (std::size_t line = 1; line < submits.together; ++line) body.append("\n").append(submits.job);
  std::atomic<std::size_t> next{0};
  std::atomic<std::size_t> refused{0};
  const auto begin = Clock::now();
  {
    std::vector<std::future<void>> senders;
    senders.reserve(submits.connections);
    for (std::size_t each = 0; each < submits.connections; ++each) {
      senders.push_back(std::async(std::launch::async, [&] {
        SocketClient client(socket);
        while (next.fetch_add(1) < submits.requests) {
          const auto answer =
              is_batch ? client.ask("POST", "/v1/jobs:batch", body, "application/x-ndjson")
                       : client.ask("POST", "/v1/jobs", body);
          if (answer.status != (is_batch ? 200 : 201)) refused.fetch_add(1);
        }
      }));
    }
    for (std::future<void>& sender : senders) sender.get();
  }
  if (refused != 0) throw std::runtime_error("a submit was refused");
  return seconds_since(begin);
}

std::size_t count_of(SocketClient& client, std::string_view state) {
  const boost::json::value status = boost::json::parse(client.ask("GET", "/v1/status").body);
  const boost::json::value* count = status.at("jobs").as_object().if_contains(state);
  return count == nullptr ? 0 : count->to_number<std::size_t>();
}

void wait_until(SocketClient& client, std::string_view state, std::size_t jobs) {
  const auto begin = Clock::now();
  while (count_of(client, state) < jobs) {
    if (Clock::now() - begin > patience) {
      throw std::runtime_error("of " + std::to_string(jobs) + " jobs not all are " +
                               std::string(state));
    }
    std::this_thread::sleep_for(between_looks);
  }
}

double rate_until(const std::filesystem::path& socket, std::string_view state, std::size_t jobs) {
  SocketClient client(socket);
  const std::size_t before = count_of(client, state);
  if (before >= jobs) throw std::runtime_error("the jobs were done during startup: use more jobs");
  const auto begin = Clock::now();
  wait_until(client, state, jobs);
  return static_cast<double>(jobs - before) / seconds_since(begin);
}

}  // namespace stepd::bench
