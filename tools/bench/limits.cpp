#include "tools/bench/limits.hpp"

#include <algorithm>
#include <boost/json.hpp>
#include <chrono>
#include <stdexcept>
#include <thread>

#include "base/time/instant.hpp"
#include "tools/bench/in_turns.hpp"
#include "tools/bench/measured_daemon.hpp"
#include "tools/bench/trial.hpp"

namespace stepd::bench {
namespace {

namespace json = boost::json;
using WholeSecond = std::chrono::sys_seconds;

MeasuredDaemon daemon_in(const Plan& plan, const std::filesystem::path& state) {
  return MeasuredDaemon({plan.stepd, state, plan.plugins, plan.in_process});
}

std::string post(SocketClient& client, std::string_view path, std::string_view body) {
  auto answer = client.ask("POST", path, body);
  if (answer.status / 100 == 2) return std::move(answer.body);
  throw std::runtime_error(std::string(path) + " answered " + answer.body);
}

void apply_documents(SocketClient& client, json::array documents) {
  json::object body;
  body["documents"] = std::move(documents);
  post(client, "/v1/definitions:apply", json::serialize(body));
}

void apply_document(SocketClient& client, std::string_view document) {
  apply_documents(client, json::array(1, json::parse(document)));
}

/// A state folder that is drained again and again.
struct DrainedState {
  std::filesystem::path state;
  std::size_t succeeded = 0;
  double resident_bytes_max = 0;

  [[nodiscard]] double jobs_per_second(const Plan& plan) {
    preload(state, chain_of_noops(), plan.jobs);
    succeeded += plan.jobs;
    const MeasuredDaemon daemon = daemon_in(plan, state);
    const double rate = rate_until(daemon.socket(), "succeeded", succeeded);
    resident_bytes_max = std::max(resident_bytes_max, daemon.resident_bytes_max());
    return rate;
  }
};

/// The drain in this folder, compared with that in a folder without queues or limits.
Figure compare_drain(const Plan& plan, std::string name, DrainedState& measured) {
  constexpr std::size_t jobs_worth_repeating = 10'000;
  DrainedState plain{fresh_state(plan.folder, measured.state.filename().string() + "-floor")};
  return in_turns({.name = std::move(name), .unit = "jobs/s"},
                  plan.jobs < jobs_worth_repeating ? 1 : 3, [&](std::size_t, bool is_floor) {
                    return (is_floor ? plain : measured).jobs_per_second(plan);
                  });
}

/// The first job holds the key for a day, and all others wait for it.
std::vector<Figure> beside_blocked_jobs(const Plan& plan) {
  constexpr std::string_view job =
      R"({"name":"blocked","queue":"accounts","args":{"account":"A-1"},"steps":[)"
      R"({"id":"a","step":"demo.suspend","args":{"milliseconds":86400000}}]})";
  DrainedState blocked{fresh_state(plan.folder, "blocked")};
  {
    const MeasuredDaemon daemon = daemon_in(plan, blocked.state);
    {
      SocketClient client(daemon.socket());
      apply_document(client, R"({"kind":"queue","name":"accounts",
          "per_key":{"key":"args.account","concurrency":1}})");
      post(client, "/v1/jobs", job);
    }
    const Submits submits{.job = job, .requests = (plan.backlog + 99) / 100, .together = 100};
    submit_all(daemon.socket(), submits);
    SocketClient client(daemon.socket());
    wait_until(client, "waiting", plan.backlog + 1);
    blocked.resident_bytes_max = daemon.resident_bytes_max();
  }
  Figure drain = compare_drain(plan, "drain beside blocked jobs", blocked);
  return {std::move(drain),
          {.name = "resident with blocked jobs, at most",
           .value = blocked.resident_bytes_max / 1e6,
           .unit = "MB"}};
}

Figure through_a_limit(const Plan& plan) {
  DrainedState limited{fresh_state(plan.folder, "limited")};
  {
    const MeasuredDaemon daemon = daemon_in(plan, limited.state);
    SocketClient client(daemon.socket());
    apply_document(client, R"({"kind":"limit","name":"wide","step":"demo.noop",
        "concurrency":1000000})");
  }
  return compare_drain(plan, "drain through a limit", limited);
}

void apply_daily_schedules(SocketClient& client, std::size_t schedules, WholeSecond start) {
  constexpr std::size_t documents_together = 1000;
  json::object schedule{{"kind", "schedule"},
                        {"every", "1d"},
                        {"start", text::to_text(text::Instant(start))},
                        {"job", json::parse(job_body)}};
  json::array documents;
  for (std::size_t number = 1; number <= schedules; ++number) {
    schedule["name"] = "daily-" + std::to_string(number);
    documents.emplace_back(schedule);
    if (documents.size() < documents_together && number < schedules) continue;
    apply_documents(client, documents);
    documents.clear();
  }
}

std::size_t jobs_on_record(SocketClient& client) {
  const json::value status = json::parse(client.ask("GET", "/v1/status").body);
  std::size_t jobs = 0;
  for (const auto& count : status.at("jobs").as_object()) {
    jobs += count.value().to_number<std::size_t>();
  }
  return jobs;
}

/// From the instant until every schedule's job is on record.
double seconds_to_fire(const Plan& plan) {
  using std::chrono::system_clock;
  const auto second_in = [](Clock::duration span) {
    return std::chrono::ceil<std::chrono::seconds>(system_clock::now() + span);
  };
  const MeasuredDaemon daemon = daemon_in(plan, fresh_state(plan.folder, "schedules"));
  WholeSecond instant;
  {
    SocketClient client(daemon.socket());
    // The first round shows how long applying takes, so that the second ends before its instant.
    const auto begin = Clock::now();
    apply_daily_schedules(client, plan.schedules, second_in(std::chrono::hours(12)));
    instant = second_in(3 * (Clock::now() - begin) + std::chrono::seconds(1));
    apply_daily_schedules(client, plan.schedules, instant);
  }
  if (system_clock::now() >= instant) throw std::runtime_error("the schedules were applied late");
  std::this_thread::sleep_until(instant);
  SocketClient client(daemon.socket());
  while (jobs_on_record(client) < plan.schedules) {
    if (system_clock::now() - instant > patience) throw std::runtime_error("not all have fired");
    std::this_thread::sleep_for(std::chrono::milliseconds(5));
  }
  return std::chrono::duration<double>(system_clock::now() - instant).count();
}

/// The floor is the time to submit as many jobs in batches.
Figure schedules_due_together(const Plan& plan) {
  const double firing = seconds_to_fire(plan);
  const MeasuredDaemon daemon = daemon_in(plan, fresh_state(plan.folder, "schedules-floor"));
  const std::size_t requests = (plan.schedules + 99) / 100;
  const double submitting =
      submit_all(daemon.socket(), {.requests = requests, .together = plan.schedules / requests});
  return {.name = "schedules due in one second",
          .value = firing * 1e3,
          .unit = "ms",
          .floor = submitting * 1e3,
          .ratio = firing / submitting};
}

/// From the submit until it has succeeded. Each call of the backlog takes 500 ms.
Figure wait_of_another_tenant(const Plan& plan) {
  constexpr std::string_view slow_job =
      R"({"name":"slow","steps":[{"id":"a","step":"demo.sleep","args":{"milliseconds":500}}]})";
  constexpr std::string_view own_job = R"({"name":"own","steps":[{"id":"a","step":"demo.noop"}]})";
  const MeasuredDaemon daemon = daemon_in(plan, fresh_state(plan.folder, "fairness"));
  submit_all(daemon.socket(), {.job = slow_job, .requests = 20, .together = 100});
  SocketClient client(daemon.socket(), "other");
  const auto begin = Clock::now();
  const json::value accepted = json::parse(post(client, "/v1/jobs", own_job));
  const std::string path = "/v1/jobs/" + json::value_to<std::string>(accepted.at("id"));
  while (json::parse(client.ask("GET", path).body).at("state") != "succeeded") {
    if (Clock::now() - begin > patience) throw std::runtime_error("the tenant's job does not run");
    std::this_thread::sleep_for(std::chrono::milliseconds(2));
  }
  const double waited = seconds_since(begin) * 1e3;
  return {.name = "job behind another tenant's backlog", .value = waited, .unit = "ms"};
}

}  // namespace

std::vector<Figure> measure_limits(const Plan& plan, void (*say)(const std::string&)) {
  std::vector<Figure> figures;
  if (plan.wants("blocked")) {
    say("blocked: drain beside " + std::to_string(plan.backlog) + " jobs that wait for one key");
    figures = beside_blocked_jobs(plan);
  }
  if (plan.wants("limit")) {
    say("limit: drain through a limit that does not bind");
    figures.push_back(through_a_limit(plan));
  }
  if (plan.wants("schedules")) {
    say("schedules: " + std::to_string(plan.schedules) + " due in one second");
    figures.push_back(schedules_due_together(plan));
  }
  if (plan.wants("fairness")) {
    say("fairness: one job behind 2000 slow jobs of another tenant");
    figures.push_back(wait_of_another_tenant(plan));
  }
  return figures;
}

}  // namespace stepd::bench
