#include "tests/cluster/cluster_story.hpp"

#include <algorithm>
#include <chrono>
#include <optional>
#include <set>
#include <sstream>

#include "tests/cluster/test_cluster.hpp"

namespace stepd::cluster_tests {
namespace {

using namespace engine;
using namespace std::chrono_literals;
using runtime::Reply;

class Story {
 public:
  Story(std::uint64_t seed, StoreBug bug) : cluster_(seed, 2 + seed % 3, seed / 4 % 2 == 1, bug) {
    judge().hosts_stay = seed % 4 == 3;
  }

  void play() {
    cluster_.after(up_to(3s), [this] { define_limit(); });
    for (int round = 0; round < 75; ++round) {
      give_work();
      if (!judge().hosts_stay && below(10) == 0) disturb(below(cluster_.size()));
      cluster_.run_for(200ms);
    }
    cluster_.run_to_end();
    check_counts();
    check_notes();
  }

  void play_with_workers(WorkerBug bug) {
    cluster_.world().worker_bug = bug;
    judge().hosts_stay = false;
    for (int number = 0; number < 3; ++number) cluster_.start_worker(any_address());
    for (int round = 0; round < 75; ++round) {
      give_work_for_workers();
      if (below(8) == 0) disturb(below(cluster_.size()));
      if (below(20) == 0) disturb_worker(cluster_.worker(1 + below(2)));
      cluster_.run_for(200ms);
    }
    cluster_.run_to_end();
  }

  [[nodiscard]] Judge& judge() { return cluster_.world().judge; }

 private:
  [[nodiscard]] std::uint64_t below(std::uint64_t bound) {
    return cluster_.world().chance.below(bound);
  }
  [[nodiscard]] Duration up_to(Duration longest) {
    return std::chrono::milliseconds(below(static_cast<std::uint64_t>(longest / 1ms)));
  }
  [[nodiscard]] std::string new_name() { return "n" + std::to_string(++names_); }
  [[nodiscard]] const storage::MemoryRecord& record() { return cluster_.world().shared.record(); }

  void give_work() {
    const std::uint64_t kind = below(20);
    if (kind < 5) return submit_with_verbs(transfer(below(3) == 0));
    if (kind < 6) return submit_with_verbs(split(6, 300ms));
    if (kind < 9) return wait_and_signal();
    if (kind < 13) return count();
    if (kind < 15) return toggle_subscription();
    if (kind < 16) publish_note();
  }

  /// Only single steps outlast a lease. Otherwise a worker with a fixed address could lose its call
  /// while the job waits for another one elsewhere (U17).
  void give_work_for_workers() {
    const std::uint64_t kind = below(20);
    if (kind > 5) return;
    const Duration pay = up_to(6s);
    const Duration other = up_to(6s);
    const Job job = kind < 2
                        ? part(kind == 0 ? worker_outage + 15s : pay, "pay")
                        : parallel_transfer(pay, kind < 5 ? "ship" : "debit", other, below(3) == 0);
    cluster_.submit(job, [this](JobId id) {
      if (below(3) == 0) cluster_.after(up_to(8s), [this, id] { cancel(id); });
    });
  }

  void submit_with_verbs(const Job& job) {
    cluster_.submit(job, [this](JobId id) {
      const std::uint64_t kind = below(4);
      if (kind == 0) cluster_.after(up_to(600ms), [this, id] { cancel(id); });
      if (kind == 1) cluster_.after(up_to(600ms), [this, id] { pause_for_a_while(id); });
    });
  }

  void ask_verb(JobId job, Verb::Kind kind, const std::function<void(bool)>& on_verdict) {
    cluster_.ask(VerbRequested{.job = job, .verb = {.kind = kind, .request_id = new_name()}},
                 [on_verdict](const Reply& reply) {
                   const auto* refused = std::get_if<Refused>(&std::get<Verdict>(reply));
                   if (refused != nullptr && refused->why != Refused::Why::wrong_state) {
                     throw Breach("N7: a verb is refused: " + refused->message);
                   }
                   on_verdict(refused == nullptr);
                 });
  }

  void cancel(JobId job) {
    judge().cancels[job] = false;
    ask_verb(job, Verb::Kind::cancel,
             [this, job](bool accepted) { judge().cancels[job] = accepted; });
  }

  void pause_for_a_while(JobId job) {
    ask_verb(job, Verb::Kind::pause, [this, job](bool accepted) {
      if (accepted) judge().paused.insert(job);
      cluster_.after(up_to(2s), [this, job] {
        judge().paused.erase(job);
        ask_verb(job, Verb::Kind::resume, [](bool) {});
      });
    });
  }

  void wait_and_signal() {
    const std::string key = new_name();
    cluster_.submit(waiter(key));
    cluster_.after(up_to(4s), [this, key] {
      const SentEvent event{
          .tenant = "default", .id = key, .key = key, .data = text::JsonText("1")};
      cluster_.ask(EventSent{.event = event}, [](const Reply&) {});
    });
  }

  void publish(Publish message, TestCluster::OnReply on_reply) {
    message.body = text::JsonText("{}");
    cluster_.ask(MessageSent{0, "default", std::move(message)}, std::move(on_reply));
  }

  /// One to three messages at once, so that letters for one instance meet on several hosts.
  void count() {
    const std::string instance = below(2) == 0 ? "a" : "b";
    for (std::uint64_t left = 1 + below(3); left != 0; --left) {
      const std::string id = new_name();
      counted_.insert(id);
      publish({.id = id, .type = "count", .correlation = instance}, [](const Reply&) {});
    }
  }

  void define_limit() {
    cluster_.ask(DefinitionsAsked{.edit = {.rows = {credit_limit()}}},
                 [this](const Reply&) { judge().limit_is_confirmed = true; });
  }

  void toggle_subscription() {
    if (edits_ % 2 == 1) return;
    ++edits_;
    cluster_.ask(SubscriptionAsked{.edit = {audit_subscription(), is_subscribed_}},
                 [this](const Reply&) {
                   ++edits_;
                   is_subscribed_ = !is_subscribed_;
                   publish_note();
                 });
  }

  /// Whether it must be heard is known only if no edit is under way at any time meanwhile.
  void publish_note() {
    const std::string id = new_name();
    publish({.id = id, .type = "note"}, [this, id, edits = edits_](const Reply&) {
      if (edits == edits_ && edits % 2 == 0) notes_[id] = is_subscribed_;
    });
  }

  /// Every disturbance passes, and a host that it has ended is started again.
  void disturb(std::size_t place) {
    ClusterHost& host = cluster_.host(place);
    if (!host.is_well()) return;
    const Duration length = up_to(below(2) == 0 ? 10s : 3s);
    const std::uint64_t kind = below(9);
    if (kind < 2) {
      host.kill();
    } else if (kind < 4) {
      host.freeze(length);
    } else if (kind < 6) {
      host.cut_off(length);
    } else if (kind < 8) {
      cluster_.world().shared.set_draining(host.epoch(), true);
      cluster_.after(length, [this, epoch = host.epoch()] {
        cluster_.world().shared.set_draining(epoch, false);
        judge().drain_ends(epoch);
      });
    } else {
      host.shut_down();
    }
    cluster_.after(length + 1s, [this, place] { supervise(place); });
  }

  [[nodiscard]] std::optional<std::size_t> any_address() {
    return below(2) == 0 ? std::optional(below(cluster_.size())) : std::nullopt;
  }

  /// Afterwards the worker may reach only another host than the one that has its calls.
  void disturb_worker(Worker& worker) {
    worker.cut_off(below(3) == 0 ? worker_outage + up_to(20s) : up_to(5s));
    worker.address = any_address();
  }

  void supervise(std::size_t place) {
    if (!cluster_.host(place).is_alive()) return cluster_.start_host(place);
    if (!cluster_.host(place).is_well()) cluster_.after(1s, [this, place] { supervise(place); });
  }

  void check_counts() {
    std::multiset<std::string> found;
    for (const auto& [name, instance] : record().instances) {
      std::istringstream state(state_of(record(), instance.job));
      for (std::string id; state >> id;) found.insert(id);
    }
    for (const std::string& id : counted_) {
      if (found.count(id) == 1) continue;
      throw Breach("M9: message " + id + " is counted " + std::to_string(found.count(id)) +
                   " times");
    }
  }

  void check_notes() {
    for (const auto& [number, message] : record().messages) {
      const auto must_be_heard = notes_.find(message.line.id);
      if (must_be_heard == notes_.end()) continue;
      const auto is_its = [key = number](const auto& letter) {
        return letter.second.message == key && letter.second.job;
      };
      const bool is_heard = std::ranges::any_of(record().letters, is_its);
      ++judge().seen[is_heard ? "heard notes" : "unheard notes"];
      if (is_heard == must_be_heard->second) continue;
      throw Breach("N14: message " + message.line.id + " is routed by outdated subscriptions");
    }
  }

  TestCluster cluster_;
  std::uint64_t names_ = 0;
  std::set<std::string> counted_;
  std::uint64_t edits_ = 0;  // odd while an edit of the subscription is under way
  bool is_subscribed_ = false;
  std::map<std::string, bool> notes_;  // true: it must be heard; false: it must not
};

}  // namespace

StoryResult play_story(std::uint64_t seed, StoreBug bug) {
  try {
    Story story(seed, bug);
    story.play();
    return {.seen = story.judge().seen};
  } catch (const Breach& breach) {
    return {.breach = breach.what()};
  }
}

StoryResult play_worker_story(std::uint64_t seed, WorkerBug bug) {
  try {
    Story story(seed, StoreBug::none);
    story.play_with_workers(bug);
    return {.seen = story.judge().seen};
  } catch (const Breach& breach) {
    return {.breach = breach.what()};
  }
}

}  // namespace stepd::cluster_tests
