#include <catch2/catch.hpp>
#include <functional>
#include <map>

#include "tests/support/turn_by_turn.hpp"

/// A saga with its letters and time-outs, and subscribers that come and go.
namespace stepd::testing {
namespace {

using Death = support::FaultyStore::Fault;
using Deaths = std::map<std::uint64_t, Death>;  // by the number of the commit

class Conversation {
 public:
  explicit Conversation(const Deaths& deaths)
      : host_({{.id = "order",
                .hears = {{.type = "shop.ordered", .starts = true},
                          {.type = "shop.paid", .joins = true}},
                .message_saga = true},
               plain("audit"),
               plain("first")}),
        commits_before_(host_.store.commits()) {
    for (const auto& [commit, death] : deaths) host_.store.plant(commits_before_ + commit, death);
  }

  void play() {
    const Subscription audit{
        .tenant = "default", .subscriber = "type.audit", .hears = {.type = "shop.seen"}};
    Subscription first = audit;
    first.subscriber = "type.first";
    first.once = true;
    see_through([&] { host_.edit({audit}); });
    see_through([&] { host_.edit({first}); });
    publish("shop.paid", "early");
    publish("shop.ordered", "start");
    see_through([&] { host_.pass(3h); });
    see_through([&] { host_.edit({audit, true}); });
    publish("shop.paid", "last");
    takes_last_ = true;
    see_through([&] {
      for (const auto& letter : dead_letters()) host_.replay(letter);
    });
  }

  [[nodiscard]] std::uint64_t commits() const { return host_.store.commits() - commits_before_; }

  /// Messages with the number of their letters, and jobs with their states; the oldest first.
  [[nodiscard]] std::string record() {
    std::string messages;
    for (const auto& line : host_.reader().messages({.tenant = "default"}, {}, 100)) {
      const std::string name = is_fault(line.type) ? line.type : line.id;
      messages.insert(0, name + " " + std::to_string(line.letters) + ", ");
    }
    std::string jobs;
    for (const auto& line : host_.reader().page({}, {}, 100)) {
      jobs.insert(
          0, line.name + " " + std::string(name_of(line.head.word)) + state_of(line.id) + ", ");
    }
    return messages + "\n" + jobs + "\n" + std::to_string(dead_letters().size()) + " dead, " +
           std::to_string(host_.reader().subscriptions().size()) + " subscriptions";
  }

 private:
  void publish(const std::string& type, const std::string& id) {
    see_through([&] {
      host_.publish({.id = id, .type = type, .correlation = "c", .body = JsonText("{}")});
    });
  }

  /// Does it and all that follows from it; once more where the host dies on the way.
  void see_through(const std::function<void()>& act) {
    for (bool has_died = false;; has_died = true) {
      try {
        if (has_died) host_.restart();
        act();
        return answer_calls();
      } catch (const support::HostDied&) {
        answered_ = host_.started.size();
      }
    }
  }

  void answer_calls() {
    for (host_.pass(10s); answered_ < host_.started.size(); host_.pass(10s)) {
      const CallRequest call = host_.started[answered_++];
      host_.end_call(
          call.id, call.handles_letters ? handled(call) : Outcome{.kind = OutcomeKind::succeeded});
    }
  }

  [[nodiscard]] Outcome handled(const CallRequest& call) {
    const Letter letter = call.letter.value();
    const std::string name = is_timeout(letter.type) ? letter.type : letter.id;
    Outcome outcome{.kind = OutcomeKind::suspended, .wait = Wait{}};
    outcome.checkpoint = state_of(call.id.job) + " " + name;
    outcome.messages = {{.id = "seen " + name, .type = "shop.seen", .body = JsonText("{}")}};
    if (name == "start") outcome.timeouts = {{"late", 1h}, {"never", 2h}};
    if (name == "early") outcome.timeouts = {{"never", std::nullopt}};
    if (name != "last") return outcome;
    outcome.wait.reset();
    outcome.kind = takes_last_ ? OutcomeKind::succeeded : OutcomeKind::refused;
    if (!takes_last_) outcome.error = {"too_soon", "it is taken when it is replayed", {}};
    return outcome;
  }

  [[nodiscard]] std::string state_of(JobId job) {
    const auto blobs = host_.reader().blobs(job, 0);
    return blobs.empty() ? std::string{} : blobs.front().bytes;
  }

  [[nodiscard]] std::vector<storage::LetterLine> dead_letters() {
    return host_.reader().dead_letters({.tenant = "default"}, {}, 100);
  }

  TurnByTurn host_;
  std::uint64_t commits_before_ = 0;
  std::size_t answered_ = 0;  // of the calls that were started, or lost with their host
  bool takes_last_ = false;
};

constexpr const char* conversation_on_record =
    "early 1, start 1, seen start 2, seen early 1, seen timeout:late 1, last 1, fault:shop.paid 0, "
    "seen last 0, \n"
    "type.order succeeded start early timeout:late last, type.audit succeeded, "
    "type.first succeeded, type.audit succeeded, type.audit succeeded, \n"
    "0 dead, 2 subscriptions";

/// How many commits it has taken.
std::uint64_t require_usual_record(const Deaths& deaths) {
  Conversation conversation(deaths);
  conversation.play();
  REQUIRE(conversation.record() == conversation_on_record);
  return conversation.commits();
}

TEST_CASE("M9 M14 M16 M17 D1: letters and time-outs and subscriptions outlive any two crashes") {
  const Death first = GENERATE(Death::dies_before, Death::dies_after);
  const Death second = GENERATE(Death::dies_before, Death::dies_after);
  const std::uint64_t commits = require_usual_record({});
  REQUIRE(commits > 15);

  for (std::uint64_t one = 1; one <= commits; ++one) {
    CAPTURE(first, one);
    const std::uint64_t with_one = require_usual_record({{one, first}});
    for (std::uint64_t other = one + 1; other <= with_one; ++other) {
      CAPTURE(second, other);
      require_usual_record({{one, first}, {other, second}});
    }
  }
}

}  // namespace
}  // namespace stepd::testing
