#include "tests/cluster/test_cluster.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include "model/codec.hpp"
#include "model/names.hpp"

namespace stepd::cluster_tests {

using namespace engine;
using namespace std::chrono_literals;

namespace {

constexpr Duration tick_length = 20ms;
constexpr Duration time_to_finish = 120s;

bool is_to_be_repeated(const runtime::Reply& reply) {
  const auto* refused = std::get_if<Refused>(std::get_if<Verdict>(&reply));
  return refused != nullptr && refused->message.starts_with("not recorded");
}

}  // namespace

TestCluster::TestCluster(std::uint64_t seed, std::size_t hosts, bool mixed_builds, StoreBug bug)
    : world_(seed, bug), mixed_builds_(mixed_builds) {
  for (std::size_t place = 0; place < hosts; ++place) start_host(place);
  run_for(1s);
}

void TestCluster::start_host(std::size_t place) {
  hosts_.resize(std::max(hosts_.size(), place + 1));
  hosts_[place] = std::make_unique<ClusterHost>(world_, mixed_builds_ && place % 2 == 1);
}

Worker& TestCluster::start_worker(std::optional<std::size_t> address) {
  Worker& worker = workers_.emplace_back(world_);
  worker.address = address;
  return worker;
}

void TestCluster::submit(const Job& job, std::function<void(JobId)> on_accepted) {
  const SubmitKey key{"job " + std::to_string(token_), {std::string(32, 'c')}};
  ask(Submission{0, job, encode(*job), key},
      [on_accepted = std::move(on_accepted)](const runtime::Reply& reply) {
        const auto& answer = std::get<runtime::SubmitAnswer>(reply);
        if (const auto* refused = std::get_if<runtime::NotStorable>(&answer)) {
          throw Breach("N1: " + refused->message);
        }
        const auto* exists = std::get_if<runtime::JobExists>(&answer);
        const JobId id = exists ? exists->id : std::get<runtime::JobAccepted>(answer).id;
        if (on_accepted) on_accepted(id);
      });
}

void TestCluster::send(ReplyToken token, Client& client) {
  client.place = world_.chance.below(size());
  client.sent_at = world_.now.steady;
  client.host = {};
  if (!host(client.place).is_alive()) return;
  client.host = host(client.place).epoch();
  host(client.place).post(world_.requests.at(token));
}

void TestCluster::serve_clients() {
  for (const auto& [token, reply] : std::exchange(world_.replies, {})) {
    if (!clients_.contains(token) || is_to_be_repeated(reply)) continue;
    world_.requests.erase(token);
    clients_.extract(token).mapped().on_reply(reply);
  }
  for (auto& [token, client] : clients_) {
    const ClusterHost& asked = host(client.place);
    const bool is_late = world_.now.steady - client.sent_at > 2s &&
                         std::holds_alternative<VerbRequested>(world_.requests.at(token));
    if (is_late || !asked.is_alive() || asked.epoch() != client.host) send(token, client);
  }
}

void TestCluster::after(Duration delay, std::function<void()> action) {
  actions_.emplace(world_.now.steady + delay, std::move(action));
}

void TestCluster::tick() {
  world_.now.wall += tick_length;
  world_.now.steady += tick_length;
  while (!actions_.empty() && actions_.begin()->first <= world_.now.steady) {
    actions_.extract(actions_.begin()).mapped()();
  }
  const std::size_t first = world_.chance.below(size());
  for (std::size_t next = 0; next < size(); ++next) host((first + next) % size()).tick();
  std::vector<WorkerSessions*> reachable;
  reachable.reserve(size());
  for (const auto& each : hosts_) reachable.push_back(each->sessions());
  for (Worker& each : workers_) each.tick(reachable);
  serve_clients();
  if (++ticks_ % 5 != 0) return;
  std::vector<Epoch> well;
  for (const auto& each : hosts_) {
    if (each->is_well()) well.push_back(each->epoch());
  }
  world_.judge.look(well);
}

void TestCluster::run_for(Duration length) {
  for (const SteadyPoint end = world_.now.steady + length; world_.now.steady < end;) tick();
}

std::string TestCluster::unfinished() const {
  if (!clients_.empty() || !actions_.empty()) return "a client is still waiting";
  for (const auto& [id, job] : world_.shared.record().jobs) {
    const LoadedJob& kept = job->kept;
    const bool rests =
        kept.name == "tally" && !kept.head.due && !world_.shared.holders().contains(id);
    if (kept.head.settled_at || rests) continue;
    return "job " + to_text(id) + " (" + kept.name + ") is " + std::string(name_of(kept.head.word));
  }
  return {};
}

void TestCluster::run_to_end() {
  const SteadyPoint end = world_.now.steady + time_to_finish;
  while (!unfinished().empty()) {
    if (world_.now.steady > end) throw Breach("N6: after two calm minutes " + unfinished());
    run_for(500ms);
  }
  world_.judge.check_jobs();
}

}  // namespace stepd::cluster_tests
