#include "host/core/engine/core_shares.hpp"

#include <catch2/catch.hpp>
#include <utility>
#include <vector>

using namespace std::chrono_literals;

namespace {

using namespace stepd::engine;

/// A host with two cores and a backlog of one step type.
class TwoCores {
 public:
  TwoCores() {
    host_.settings.cores_of = [](std::string_view) { return 2; };
    Catalogue catalogue;
    catalogue.types["map.tile"] = {.name = "map.tile", .plugin = "map 1.0.0"};
    host_.catalogue = std::make_shared<const Catalogue>(std::move(catalogue));
    type_ = shares_.type("map.tile", *host_.catalogue);
  }

  /// Starts what has room, in 64 slots, and returns how many calls run.
  std::size_t fill(Duration timeout = 1h) {
    while (running_.size() < 64 && type_->has_room()) {
      running_.push_back({.job = {++jobs_}, .number = 1});
      const CallRequest request{.id = running_.back(), .type = "map.tile", .timeout = timeout};
      REQUIRE(shares_.begin(request, host_) == type_);
    }
    return running_.size();
  }
  void see_all(CallsObserved::Thread thread, Duration later = 5ms) {
    host_.now.steady += later;
    CallsObserved seen;
    for (const CallId& call : running_) seen.threads[call] = thread;
    shares_.observe(seen, host_.now.steady);
  }
  void see_all_asleep() {
    see_all({});
    see_all({});
  }
  void end_all(Duration cpu, Duration took) {
    for (const CallId& call : std::exchange(running_, {})) {
      shares_.measure(*type_, {.call = call, .outcome = {.used = {.cpu = cpu}}, .took = took});
      CoreShares::end(*type_, call);
    }
  }

 private:
  HostContext host_;
  CoreShares shares_{host_.settings};
  CoreShares::Type* type_ = nullptr;
  std::vector<CallId> running_;
  std::int64_t jobs_ = 0;
};

constexpr CallsObserved::Thread runnable{.is_runnable = true};

}  // namespace

TEST_CASE("Q20: computing calls get a core each also if other programs keep them from it") {
  TwoCores host;
  CHECK(host.fill() == 2);

  host.see_all(runnable);
  host.see_all({});
  CHECK(host.fill() == 2);
  host.see_all(runnable, 10min);
  CHECK(host.fill() == 2);
  host.end_all(1s, 10min);
  CHECK(host.fill() == 2);
}

TEST_CASE("Q20: calls that sleep get all slots although none ends") {
  TwoCores host;

  for (const std::size_t calls : {2, 6, 14, 30, 62, 64}) {
    CHECK(host.fill() == calls);
    host.see_all_asleep();
  }
}

TEST_CASE("Q20: short calls keep all slots even if they are always seen runnable") {
  TwoCores host;
  for (int round = 0; round < 6; ++round) {
    host.fill();
    host.end_all(1ms, 1s);
  }

  host.fill();
  host.see_all(runnable);

  CHECK(host.fill() == 64);
}

TEST_CASE("Q20: calls that compute after a download start at the pace of the cores") {
  TwoCores host;
  host.fill();
  host.see_all_asleep();
  host.end_all(1s, 4s);

  CHECK(host.fill() == 2);
  host.see_all_asleep();
  CHECK(host.fill() == 2);
  host.see_all({}, 1s);
  CHECK(host.fill() == 4);
}

TEST_CASE("Q20: long calls that poll are not paced") {
  TwoCores host;
  host.fill();
  host.see_all_asleep();
  host.end_all(1s, 10min);

  host.fill();
  host.see_all_asleep();

  CHECK(host.fill() == 4);
}

TEST_CASE("Q20: calls that spin without a timeout let further ones start ever more slowly") {
  TwoCores host;
  host.fill({});

  host.see_all(runnable, worker_lease);
  CHECK(host.fill({}) == 4);
  host.see_all(runnable, 3 * worker_lease);
  CHECK(host.fill({}) == 4);
  host.see_all(runnable, worker_lease);
  CHECK(host.fill({}) == 6);
}
