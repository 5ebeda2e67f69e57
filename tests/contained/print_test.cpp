// What steps print, and to whom it goes.

#include <catch2/catch.hpp>
#include <fstream>

#include "tests/contained/hosted.hpp"
#include "tests/support/temporary_folder.hpp"

using namespace stepd;
using namespace stepd::contained;
using namespace stepd::contained::testing;
using Catch::Contains;

TEST_CASE("what a step prints is logged line by line as its own whoever runs beside it") {
  Hosted hosted;
  std::stop_source stop;
  auto beside = hosted.begin_now("steady.wait_for_stop", stop.get_token());
  PortsInTime ports(hosted.begun);

  CHECK(hosted.opened().module->run(Hosted::request("steady.print", "{}", 1), ports, {}).kind ==
        OutcomeKind::succeeded);

  CHECK(ports.heard == std::vector<std::string>{"log 1 to the standard output ",
                                                "log 1 to the standard error ",
                                                "log 1 through a stream "});
  stop.request_stop();
  CHECK(beside.get().kind == OutcomeKind::cancelled);
}

TEST_CASE("a crash tells what its call has printed last") {
  const auto crashed = Hosted().call("steady.print_and_abort");

  CHECK(crashed.kind == OutcomeKind::crashed);
  CHECK_THAT(crashed.error.message, Contains("(it printed: the last of it)"));
  CHECK_THAT(Hosted().call("steady.print_a_part_and_abort").error.message,
             Contains("(it printed: half a line)"));
}

TEST_CASE("a crash tells nothing of what other jobs have printed before") {
  Hosted hosted;
  CHECK(hosted.call("steady.print").kind == OutcomeKind::succeeded);

  const auto crashed = hosted.call("trouble.segfault", "{}", 2);

  CHECK(crashed.kind == OutcomeKind::crashed);
  CHECK_THAT(crashed.error.message, !Contains("standard"));
}

TEST_CASE("what is written past all streams is logged as its plugin's while several calls run") {
  Hosted hosted;
  std::stop_source stop;
  auto beside = hosted.begin_now("steady.wait_for_stop", stop.get_token());

  CHECK(hosted.call("steady.print_past_streams").kind == OutcomeKind::succeeded);

  CHECK_THAT(hosted.heard.copy(), Contains("test.trouble: past all streams\n"));
  stop.request_stop();
  CHECK(beside.get().kind == OutcomeKind::cancelled);
}

TEST_CASE("a step may print in every way that the standard library offers") {
  Hosted hosted;
  const std::string process = hosted.process();
  PortsInTime ports(hosted.begun);
  const auto call = [&](const std::string& type, const std::string& args = "{}") {
    const auto outcome = hosted.opened().module->run(Hosted::request(type, args, 1), ports, {});
    INFO(type << ": " << outcome.error.message);
    CHECK(outcome.kind == OutcomeKind::succeeded);
    CHECK(hosted.process() == process);
  };
  const support::TemporaryFolder folder;
  const auto file = folder.path() / "printed";

  call("steady.print_wide");
  call("steady.print_unsynchronised");
  call("steady.print_into_file", "\"" + file.string() + "\"");
  // Closing a stream that was reopened frees it, so this step needs another process.
  CHECK(Hosted().call("steady.print_after_the_end").kind == OutcomeKind::succeeded);

  std::string line;
  std::ifstream printed(file);
  std::getline(printed, line);
  CHECK(line == "into a file");
}

TEST_CASE("a step may print much and long lines come in parts") {
  Hosted hosted;
  PortsInTime ports(hosted.begun);

  CHECK(
      hosted.opened().module->run(Hosted::request("steady.print_much", "{}", 1), ports, {}).kind ==
      OutcomeKind::succeeded);

  REQUIRE(ports.heard.size() == 1500);
  CHECK(ports.heard.front() == "log 1 " + std::string(9'999, 'x') + " ");
  constexpr std::size_t part = 16'384;
  CHECK(ports.heard[1] == "log 1 " + std::string(part, 'y') + " ");
  CHECK(ports.heard.back() == "log 1 " + std::string(19'999 - part, 'y') + " ");
}
