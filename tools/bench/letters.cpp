#include "tools/bench/letters.hpp"

#include <algorithm>
#include <stdexcept>
#include <thread>

#include "storage/sqlite/sqlite_store.hpp"
#include "tools/bench/floor.hpp"
#include "tools/bench/in_turns.hpp"
#include "tools/bench/measured_daemon.hpp"
#include "tools/bench/trial.hpp"

namespace stepd::bench {
namespace {

constexpr std::size_t published_together = 1000;  // by one call

/// Calls of the saga that have ended since the daemon began.
std::size_t letters_handled(SocketClient& client) {
  const std::string body = client.ask("GET", "/v1/step-types:usage").body;
  const std::size_t type = body.find(R"("type":"demo.counter")");
  const std::size_t calls = body.find(R"("calls":)", type);
  if (type == std::string::npos || calls == std::string::npos) return 0;
  return std::stoull(body.substr(calls + 8));
}

struct Counters {
  std::size_t first = 0;
  std::size_t count = 0;
  std::size_t apart = 1;
};

/// Has one message published for each.
void publish(SocketClient& client, const Counters& to) {
  std::string jobs;
  for (std::size_t done = 0; done < to.count; done += published_together) {
    jobs += R"({"name":"tick","steps":[{"id":"all","step":"demo.tick_all","args":{"first":)" +
            std::to_string(to.first + done * to.apart) + R"(,"apart":)" + std::to_string(to.apart) +
            R"(,"count":)" + std::to_string(std::min(published_together, to.count - done)) +
            "}}]}\n";
  }
  const auto answer = client.ask("POST", "/v1/jobs:batch", jobs, "application/x-ndjson");
  if (answer.status != 200) throw std::runtime_error("nothing was published: " + answer.body);
}

/// Letters a second, from the first publish until the last state is saved.
double letters_per_second(SocketClient& client, const Counters& to) {
  const std::size_t messages = to.count;
  const std::size_t before = letters_handled(client);
  const auto begin = Clock::now();
  publish(client, to);
  while (letters_handled(client) < before + messages) {
    if (seconds_since(begin) > std::chrono::duration<double>(patience).count()) {
      throw std::runtime_error("not all letters are handled");
    }
    std::this_thread::sleep_for(std::chrono::microseconds(std::min<std::size_t>(messages, 5000)));
  }
  return static_cast<double>(messages) / seconds_since(begin);
}

std::vector<Figure> letters(const Plan& plan, bool in_process, double floor) {
  const std::string where = in_process ? ", in process" : ", contained";
  const std::filesystem::path state = fresh_state(plan.folder, "letters" + where);
  const MeasuredDaemon daemon({plan.stepd, state, plan.plugins, in_process});
  SocketClient client(daemon.socket());
  const auto figure = [&](const std::string& name, double rate) {
    return Figure{
        .name = name + where, .value = rate, .unit = "/s", .floor = floor, .ratio = rate / floor};
  };
  return {figure("messages that begin a saga", letters_per_second(client, {.count = plan.letters})),
          figure("messages to sagas", letters_per_second(client, {.count = plan.letters}))};
}

/// Letters to a thousand sagas that are all there is, and to a thousand that lie scattered among
/// very many. In both daemons these have had as many letters before.
std::vector<Figure> among_many(const Plan& plan) {
  constexpr std::size_t few = published_together;
  const MeasuredDaemon small(
      {plan.stepd, fresh_state(plan.folder, "few"), plan.plugins, plan.in_process});
  const MeasuredDaemon large(
      {plan.stepd, fresh_state(plan.folder, "many"), plan.plugins, plan.in_process});
  SocketClient to_large(large.socket());
  static_cast<void>(letters_per_second(to_large, {.count = plan.sagas}));
  SocketClient to_small(small.socket());
  static_cast<void>(letters_per_second(to_small, {.count = few}));
  const std::size_t apart = plan.sagas / few;
  const auto one = [&](std::size_t round, bool is_floor) {
    return 1e6 / letters_per_second(is_floor ? to_small : to_large,
                                    {.first = is_floor ? round : round * apart, .count = 1});
  };
  const auto all = [&](std::size_t, bool is_floor) {
    return letters_per_second(is_floor ? to_small : to_large,
                              {.count = few, .apart = is_floor ? 1 : apart});
  };
  const std::string among = " among " + std::to_string(plan.sagas) + " sagas";
  return {in_turns({.name = "one letter" + among, .unit = "us"}, std::min(few, plan.alone), one),
          in_turns({.name = "letters" + among, .unit = "/s"}, 5, all),
          {.name = "resident with them", .value = large.resident_bytes() / 1e6, .unit = "MB"}};
}

/// How long the store takes over it, beside a full batch of jobs that are accepted.
Figure to_many_subscribers(const Plan& plan) {
  storage::SqliteStore store(fresh_state(plan.folder, "subscribers"));
  const engine::Epoch epoch = store.acquire();
  engine::NewJob job{.tenant = "default",
                     .name = "bench",
                     .head = {.word = engine::JobWord::queued, .due = engine::TimePoint{}},
                     .definition = std::string(200, 'd'),
                     .first_row = "r"};
  const auto commit = [&](std::size_t round, bool is_floor) {
    std::vector<engine::NewJob> jobs(is_floor ? 256 : 1000, job);
    for (engine::NewJob& each : jobs) each.id = {++job.id.value};
    std::vector<engine::Posting> postings;
    if (!is_floor) {
      engine::SentMessage message{.id = std::to_string(round), .body = text::JsonText("{}")};
      for (engine::NewJob& each : std::exchange(jobs, {})) {
        message.deliveries.push_back({.subscriber = "subscriber", .job = std::move(each)});
      }
      postings.emplace_back(std::move(message));
    }
    const auto begin = Clock::now();
    static_cast<void>(store.commit(epoch, jobs, {}, postings));
    return seconds_since(begin) * 1e6;
  };
  return in_turns({.name = "a message to 1,000 subscribers", .unit = "us"}, 15, commit);
}

}  // namespace

std::vector<Figure> measure_letters(const Plan& plan, void (*say)(const std::string&)) {
  std::vector<Figure> figures;
  const auto add = [&figures](std::vector<Figure> more) {
    std::ranges::move(more, std::back_inserter(figures));
  };
  if (plan.wants("messages")) {
    say("messages: " + std::to_string(plan.letters) + " to sagas, twice");
    const double floor = measure_letter_floor(plan.folder / "floor", plan.letters);
    if (!plan.in_process) add(letters(plan, false, floor));
    add(letters(plan, true, floor));
    figures.push_back(to_many_subscribers(plan));
  }
  if (plan.wants("sagas")) {
    say("sagas: " + std::to_string(plan.sagas) + " that wait");
    add(among_many(plan));
  }
  return figures;
}

}  // namespace stepd::bench
