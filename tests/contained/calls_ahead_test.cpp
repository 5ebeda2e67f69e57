#include <catch2/catch.hpp>
#include <memory>
#include <string>
#include <vector>

#include "host/executors/plugin_process/call_gate.hpp"
#include "tests/contained/hosted.hpp"

using namespace stepd;
using contained::CallGate;
using contained::testing::Hosted;
using contained::testing::PortsInTime;
using engine::OutcomeKind;

namespace {

/// Calls that a process has been given together.
class Ahead {
 public:
  Ahead(Hosted& hosted, const std::vector<std::string>& types) : ports_(hosted.begun) {
    for (const std::string& type : types) {
      auto request = Hosted::request(type, std::to_string(requests_.size()), 1);
      request.quick = true;
      requests_.push_back(std::move(request));
    }
    std::vector<const engine::CallRequest*> all;
    for (const auto& request : requests_) all.push_back(&request);
    calls_ = hosted.opened().module->send_ahead(all, ports_.now().wall);
    REQUIRE(calls_);
  }

  std::optional<engine::Outcome> next(std::stop_token stop = {}) {
    return calls_->next(requests_[turn_++], ports_, std::move(stop));
  }
  std::size_t take_back() { return calls_->take_back(); }

 private:
  PortsInTime ports_;
  std::vector<engine::CallRequest> requests_;
  std::unique_ptr<plugin::CallsAhead> calls_;
  std::size_t turn_ = 0;
};

}  // namespace

TEST_CASE("calls that are sent ahead are answered in their order") {
  Hosted hosted;
  Ahead calls(hosted, std::vector<std::string>(64, "steady.echo"));

  for (int turn = 0; turn < 64; ++turn) {
    const auto outcome = calls.next();
    REQUIRE(outcome);
    CHECK(outcome->kind == OutcomeKind::succeeded);
    CHECK(outcome->output.view() == std::to_string(turn));
    CHECK(outcome->used.ran);
  }
}

TEST_CASE("a call that was sent ahead asks its host like any other") {
  Hosted hosted;
  Ahead calls(hosted, {"steady.echo", "steady.jobs", "steady.echo"});

  CHECK(calls.next()->kind == OutcomeKind::succeeded);
  CHECK(calls.next()->kind == OutcomeKind::succeeded);
  CHECK(calls.next()->output.view() == "2");
}

TEST_CASE("what a call says is never taken for the word of the one before it") {
  Hosted hosted;
  std::vector<std::string> types;
  for (int pair = 0; pair < 32; ++pair) types.insert(types.end(), {"steady.echo", "steady.jobs"});

  for (int round = 0; round < 50; ++round) {
    Ahead calls(hosted, types);
    for (int turn = 0; turn < 64; ++turn) {
      const auto outcome = calls.next();
      REQUIRE(outcome);
      REQUIRE(outcome->kind == OutcomeKind::succeeded);
      if (turn % 2 == 0) REQUIRE(outcome->output.view() == std::to_string(turn));
    }
  }
}

TEST_CASE("A7: a crash takes neither what was over nor what had not begun") {
  Hosted hosted;
  Ahead calls(hosted, {"steady.echo", "trouble.segfault", "steady.echo"});

  CHECK(calls.next()->kind == OutcomeKind::succeeded);
  CHECK(calls.next()->kind == OutcomeKind::crashed);
  CHECK_FALSE(calls.next());
  CHECK(hosted.call("steady.echo").kind == OutcomeKind::succeeded);
}

TEST_CASE("A7: a call that loses its line is not blamed for the crash of the next call") {
  Hosted hosted;
  Ahead calls(hosted, {"trespass.shut_line_and_linger", "trouble.segfault"});
  REQUIRE(hosted.heard.wait_until([](const std::string& printed) {
    return printed.find("all sockets are shut") != std::string::npos;
  }));

  const auto first = calls.next();
  const auto second = calls.next();

  // On a loaded machine the first call may answer in time. Only then does the second begin.
  const bool has_answered = first && first->kind == OutcomeKind::succeeded;
  CHECK(second.has_value() == has_answered);
  const auto& blamed = has_answered ? second : first;
  CHECK((blamed && blamed->kind == OutcomeKind::crashed));
}

TEST_CASE("calls that are taken back never run and their line goes on") {
  Hosted hosted;
  std::stop_source stop;
  {
    Ahead calls(hosted, {"steady.wait_for_stop", "trouble.segfault", "trouble.segfault"});

    CHECK(calls.take_back() == 2);
    stop.request_stop();
    CHECK(calls.next(stop.get_token())->kind == OutcomeKind::cancelled);
  }
  Ahead next(hosted, {"steady.echo", "steady.echo"});
  CHECK(next.next()->output.view() == "0");
  CHECK(next.next()->output.view() == "1");
}

TEST_CASE("a call either begins or is taken back") {
  CallGate turns;
  turns.open(7, 4);

  CHECK(turns.begin(7));
  CHECK_FALSE(turns.begin(6));  // of those before
  CHECK(turns.close_after(7, 2) == 2);
  CHECK(turns.begin(7));
  CHECK_FALSE(turns.begin(7));
  CHECK(turns.has_begun(7, 1));
  CHECK_FALSE(turns.has_begun(7, 2));

  SECTION("what has begun cannot be taken back") { CHECK(turns.close_after(7, 1) == 2); }
  SECTION("a word that the host has not made says the worst") {
    turns.open(0, 0);
    CHECK(turns.has_begun(7, 3));
    CHECK_FALSE(turns.close_after(7, 1));
  }
}
