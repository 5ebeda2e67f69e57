#include "tools/bench/letters.hpp"

#include <algorithm>
#include <stdexcept>
#include <thread>

#include "model/codec.hpp"
#include "storage/sqlite/sqlite_store.hpp"
#include "tools/bench/in_turns.hpp"
#include "tools/bench/letter_floor.hpp"
#include "tools/bench/measured_daemon.hpp"
#include "tools/bench/trial.hpp"

namespace stepd::bench {
namespace {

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

std::vector<Figure> letters(const Plan& plan, bool in_process, const MessageRates& least) {
  const std::string where = in_process ? ", in process" : ", contained";
  const MessageRates same = measure_same_writes(plan.folder / "floor", plan.letters);
  const std::filesystem::path state = fresh_state(plan.folder, "letters" + where);
  const MeasuredDaemon daemon({plan.stepd, state, plan.plugins, in_process});
  SocketClient client(daemon.socket());
  const auto figure = [&](const std::string& name, double rate, double floor) {
    return Figure{
        .name = name + where, .value = rate, .unit = "/s", .floor = floor, .ratio = rate / floor};
  };
  const double first = letters_per_second(client, {.count = plan.letters});
  const double second = letters_per_second(client, {.count = plan.letters});
  return {figure("messages that begin a saga", first, least.to_new_sagas),
          figure("messages to sagas", second, least.to_waiting_sagas),
          figure("beside the same writes", second, same.to_waiting_sagas)};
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

/// With a job for each of a thousand consumers, as the engine makes them.
engine::SentMessage to_a_thousand(engine::NewJob job, engine::JobIdSource& ids) {
  const std::string id = engine::to_text(ids.next(job.at));
  engine::SentMessage message{
      .id = id, .type = "shop.ordered", .correlation = id, .body = chain_of_noops().args};
  while (message.deliveries.size() < 1000) {
    job.id = ids.next(job.at);
    job.name = "shop.consumer" + std::to_string(message.deliveries.size());
    engine::JobDefinition definition{.name = job.name};
    definition.steps = {{.id = "handle",
                         .type = job.name,
                         .args = message.body,
                         .snapshot = engine::StepTypeSnapshot{}}};
    definition.message = {
        .id = id, .type = message.type, .correlation = id, .subscriber = job.name};
    job.definition = engine::encode(definition);
    message.deliveries.push_back({.subscriber = job.name, .job = job});
  }
  return message;
}

/// The longest of the transactions that it takes; then all of them, compared with accepting as many
/// jobs in full batches.
std::vector<Figure> to_many_subscribers(const Plan& plan) {
  storage::SqliteStore store(fresh_state(plan.folder, "subscribers"));
  const engine::Epoch epoch = store.acquire();
  const auto now = std::chrono::time_point_cast<engine::Duration>(std::chrono::system_clock::now());
  engine::JobIdSource ids(store.highest_id());
  const engine::NewJob job{.tenant = "default",
                           .name = "bench",
                           .head = {.word = engine::JobWord::queued, .due = now},
                           .at = now,
                           .definition = engine::encode(chain_of_noops()),
                           .first_row = "r"};
  const auto accept = [&] {
    std::vector<std::vector<engine::NewJob>> batches(4, std::vector(250, job));
    for (auto& batch : batches) {
      for (engine::NewJob& each : batch) each.id = ids.next(now);
    }
    const auto first = Clock::now();
    for (const auto& batch : batches) static_cast<void>(store.commit(epoch, batch, {}));
    return seconds_since(first) * 1e6;
  };
  std::vector<double> held;
  const auto deliver = [&] {
    std::vector<engine::Posting> postings;
    postings.emplace_back(to_a_thousand(job, ids));
    const auto first = Clock::now();
    const auto bundled = store.commit(epoch, {}, {}, postings).bundled;
    double longest = seconds_since(first);
    for (auto begin = Clock::now(); bundled && store.open_bundle(epoch, *bundled);
         begin = Clock::now()) {
      longest = std::max(longest, seconds_since(begin));
    }
    held.push_back(longest * 1e6);
    return seconds_since(first) * 1e6;
  };
  const Figure all =
      in_turns({.name = "all its transactions", .unit = "us"}, 15,
               [&](std::size_t, bool is_floor) { return is_floor ? accept() : deliver(); });
  return {{.name = "a message to 1,000 subscribers", .value = at_percent(held, 50), .unit = "us"},
          all};
}

}  // namespace

std::vector<Figure> measure_letters(const Plan& plan, void (*say)(const std::string&)) {
  std::vector<Figure> figures;
  const auto add = [&figures](std::vector<Figure> more) {
    std::ranges::move(more, std::back_inserter(figures));
  };
  if (plan.wants("messages")) {
    say("messages: " + std::to_string(plan.letters) + " to sagas, twice");
    const MessageRates floor = measure_least_writes(plan.folder / "floor", plan.letters);
    if (!plan.in_process) add(letters(plan, false, floor));
    add(letters(plan, true, floor));
    add(to_many_subscribers(plan));
  }
  if (plan.wants("sagas")) {
    say("sagas: " + std::to_string(plan.sagas) + " that wait");
    add(among_many(plan));
  }
  return figures;
}

}  // namespace stepd::bench
