#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "tests/cluster/cluster_host.hpp"
#include "tests/cluster/workload.hpp"

namespace stepd::cluster_tests {

/// Hosts on one record, their clients and their clock, which advances in ticks of 20 ms.
class TestCluster {
 public:
  /// With `mixed_builds` every second host has the other build; see `step_types`.
  TestCluster(std::uint64_t seed, std::size_t hosts, bool mixed_builds = false,
              StoreBug bug = StoreBug::none);

  [[nodiscard]] World& world() { return world_; }
  [[nodiscard]] std::size_t size() const { return hosts_.size(); }
  [[nodiscard]] ClusterHost& host(std::size_t place) { return *hosts_.at(place); }
  /// Starts a host in place of a dead one, or at the place `size()`.
  void start_host(std::size_t place);
  /// Without an `address`, which is a host's place, the worker is behind a load balancer.
  Worker& start_worker(std::optional<std::size_t> address = {});
  [[nodiscard]] Worker& worker(std::size_t number) { return workers_.at(number); }

  using OnReply = std::function<void(const runtime::Reply&)>;
  /// Sends the request to any host that is alive, and again if that host dies. A verb is also
  /// repeated after two seconds, and if it was not recorded. `Request::reply` is filled in.
  template <class Request>
  void ask(Request request, OnReply on_reply) {
    request.reply = ++token_;
    world_.requests.emplace(token_, std::move(request));
    send(token_, clients_[token_] = {std::move(on_reply)});
  }
  void submit(const Job& job, std::function<void(JobId)> on_accepted = {});

  void after(engine::Duration delay, std::function<void()> action);
  void run_for(engine::Duration length);
  /// Runs until all requests are answered, all jobs but sagas have settled and no letter waits.
  void run_to_end();

 private:
  struct Client {
    OnReply on_reply{};
    std::size_t place = 0;
    Epoch host{};  // zero: none was alive
    engine::SteadyPoint sent_at{};
  };

  void tick();
  void send(engine::ReplyToken token, Client& client);
  void serve_clients();
  /// Empty: nothing.
  [[nodiscard]] std::string unfinished() const;

  World world_;
  bool mixed_builds_;
  std::vector<std::unique_ptr<ClusterHost>> hosts_;
  std::deque<Worker> workers_;
  std::map<engine::ReplyToken, Client> clients_;
  std::multimap<engine::SteadyPoint, std::function<void()>> actions_;
  engine::ReplyToken token_ = 0;
  std::uint64_t ticks_ = 0;
};

}  // namespace stepd::cluster_tests
