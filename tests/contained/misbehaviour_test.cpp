#include <algorithm>
#include <catch2/catch.hpp>
#include <fstream>
#include <functional>
#include <set>

#include "model/names.hpp"
#include "tests/contained/hosted.hpp"

using namespace stepd;
using namespace stepd::contained;
using namespace stepd::contained::testing;
using Catch::Contains;

namespace {

/// What a process may have of addresses. The thread sanitizer takes nearly all there are by itself.
ProcessLimits limits() {
#if defined(__SANITIZE_THREAD__)
  return {};
#else
  return {.memory_bytes = std::uint64_t{40} << 40U};
#endif
}

/// One of misbehaviour.md.
struct Row {
  std::string step;
  std::string ends;  // the outcome, and the error's code where that is another word
  std::string says;  // a part of the error's message
};

std::string without_spaces_around(std::string text) {
  text.erase(0, text.find_first_not_of(' '));
  text.erase(text.find_last_not_of(' ') + 1);
  return text;
}

std::vector<Row> misbehaviours() {
  std::ifstream table(STEPD_TEST_MISBEHAVIOURS);
  std::vector<Row> rows;
  for (std::string line; std::getline(table, line);) {
    if (!line.starts_with("| `")) continue;
    std::istringstream cells(line.substr(1));
    std::vector<std::string> row;
    for (std::string cell; std::getline(cells, cell, '|');) {
      row.push_back(without_spaces_around(cell));
    }
    REQUIRE(row.size() == 5);
    rows.push_back({"trouble." + row[0].substr(1, row[0].size() - 2), row[2], row[3]});
  }
  return rows;
}

std::string how_it_ended(const engine::Outcome& outcome) {
  const std::string kind(engine::name_of(outcome.kind));
  const std::string& code = outcome.error.code;
  return code.empty() || code == kind ? kind : kind + " " + code;
}

/// Asks the call to stop once it says that it has begun.
class StoppingPorts final : public plugin::KeptPorts {
 public:
  void progress(std::uint32_t, std::string note) override {
    if (note == "begun") stop.request_stop();
  }
  engine::Now now() override { return clock_.now(); }

  std::stop_source stop;

 private:
  const runtime::SystemClock clock_;
};

/// The phase in which a step of this type misbehaves.
engine::Phase phase_of(const engine::StepType& type) {
  if (type.kind == engine::StepKind::saga) return engine::Phase::compensate;
  return type.offers_probe ? engine::Phase::probe : engine::Phase::execute;
}

/// As a host does it: again for as long as the call's end says nothing of the call.
engine::Outcome call(const plugin::ContainedPlugin& plugin, const std::string& type,
                     std::int64_t job, const std::string& args = "{}") {
  const auto& steps = plugin.description.steps;
  const auto step = std::ranges::find_if(
      steps, [&type](const plugin::StepModule& one) { return one.type.name == type; });
  REQUIRE(step != steps.end());
  auto request = Hosted::request(type, args, job);
  request.phase = phase_of(step->type);
  engine::Outcome outcome;
  REQUIRE(tests::eventually([&] {
    StoppingPorts ports;
    outcome = plugin.module->run(request, ports, ports.stop.get_token());
    return outcome.kind != OutcomeKind::interrupted && outcome.kind != OutcomeKind::not_started;
  }));
  return outcome;
}

/// A call that does its work while another one misbehaves.
class Companion {
 public:
  Companion(const plugin::ContainedPlugin& plugin, std::int64_t job)
      : ports_(begun_), ended_(std::async(std::launch::async, [this, &plugin, job] {
          const auto request = Hosted::request("steady.wait_for_stop", "{}", job);
          return plugin.module->run(request, ports_, stop_.get_token()).kind;
        })) {
    REQUIRE(begun_.wait_until([](int calls) { return calls == 1; }));
  }

  OutcomeKind end() {
    stop_.request_stop();
    return ended_.get();
  }

 private:
  tests::Watched<int> begun_;
  PortsInTime ports_;
  std::stop_source stop_;
  std::future<OutcomeKind> ended_;
};

}  // namespace

TEST_CASE("at least forty misbehaviours have a row and every row is one of them") {
  std::set<std::string> told;
  for (const Row& row : misbehaviours()) told.insert(row.step);
  std::set<std::string> there;
  Hosted hosted;
  for (const auto& step : hosted.opened().description.steps) {
    if (step.type.name.starts_with("trouble.")) there.insert(step.type.name);
  }

  CHECK(told == there);
  CHECK(told.size() >= 40);
}

TEST_CASE("A7: each misbehaviour ends as its row says and everybody else goes on") {
  Hosted hosted({.limits = limits()});
  const auto& plugin = hosted.opened();
  const auto other = hosted.open(STEPD_TEST_TROUBLE, "test.other");
  std::int64_t job = 0;
  for (const Row& row : misbehaviours()) {
    CAPTURE(row.step);
    Companion beside(plugin, ++job);
    Companion elsewhere(other, ++job);

    const auto outcome = call(plugin, row.step, ++job);

    CHECK(how_it_ended(outcome) == row.ends);
    CHECK_THAT(outcome.error.message, Contains(row.says));
    CHECK(elsewhere.end() == OutcomeKind::cancelled);
    const OutcomeKind end = beside.end();
    CHECK((end == OutcomeKind::cancelled || end == OutcomeKind::interrupted));
    CHECK(call(plugin, "steady.echo", job - 2, "[1]").output.view() == "[1]");
    CHECK(call(other, "steady.echo", job - 1, "[2]").output.view() == "[2]");
  }
}
