#include "host/executors/plugin_process/line_messages.hpp"

#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <catch2/catch.hpp>
#include <cstring>
#include <filesystem>
#include <random>
#include <thread>

#include "host/executors/plugin_process/description.hpp"
#include "host/executors/plugin_process/outcome_check.hpp"
#include "host/executors/plugin_process/packet_line.hpp"

using namespace stepd;
using namespace stepd::contained;
using namespace std::chrono_literals;

namespace {

engine::CallRequest full_request() {
  return {.id = {{77}, 8},
          .epoch = {9},
          .tenant = "acme",
          .job_name = "transfer",
          .step = "out",
          .step_index = 3,
          .type = "bank.out",
          .version = 4,
          .phase = engine::Phase::compensate,
          .attempt = 5,
          .attempts_max = 6,
          .outcome_unknown = true,
          .deadline = engine::TimePoint(1s),
          .timeout = 2s,
          .heartbeat = 3s,
          .args = text::JsonText("{}"),
          .own_output = text::JsonText("1"),
          .earlier_outputs = {{.step = "in", .output = text::JsonText("[2]")}},
          .ended_waits = {{.phase = engine::Phase::execute,
                           .key = "k",
                           .event = engine::TakenEvent{.number = {1}, .id = "e", .key = "k"}}},
          .has_children = true,
          .children_open = false,
          .has_blobs = true,
          .quick = false,
          .executed_in = engine::JobId{78},
          .store = {0xfedc'ba98'7654'3210}};
}

engine::Outcome full_outcome() {
  return {.kind = engine::OutcomeKind::suspended,
          .output = text::JsonText("3"),
          .error = {"code", "message", text::JsonText("{}")},
          .retry_after = 4s,
          .wait = engine::Wait{.due = engine::Due{engine::TimePoint(5s), 6s}, .key = "k"},
          .spawns = {},
          .checkpoint = "bytes"};
}

}  // namespace

TEST_CASE("what one end says the other hears") {
  const engine::CallRequest whole = full_request();
  const std::vector<const engine::CallRequest*> both{&whole, &whole};
  const std::string sent =
      encode_calls({.serial = 1, .now = engine::TimePoint(1s), .board = 2, .requests = {}}, both);
  const auto calls = std::get<RunCalls>(to_call(sent));
  CHECK(calls.requests.size() == 2);
  CHECK(calls.requests[1].args == whole.args);
  CHECK(encode(ToCall(calls)) == sent);

  const auto ended = from_call(encode(FromCall(Ended{7, full_outcome(), {}})));
  CHECK(std::get<Ended>(ended).outcome == full_outcome());
}

TEST_CASE("whatever bytes come are a message or are refused") {
  const std::vector<std::string> messages{encode(FromCall(Ended{7, full_outcome(), {1, 2}})),
                                          encode(FromCall(Progress{5, "half"})),
                                          encode(FromCall(plugin::CheckJob{R"({"steps":[]})"})),
                                          encode(FromCall(plugin::TellSettled{1}))};
  std::mt19937 chance(7);
  std::size_t refused = 0;
  for (int round = 0; round < 20'000; ++round) {
    std::string bytes = messages[chance() % messages.size()];
    for (std::size_t change = chance() % 4; change-- > 0 && !bytes.empty();) {
      bytes[chance() % bytes.size()] = static_cast<char>(chance());
    }
    bytes.resize(bytes.size() - std::min<std::size_t>(bytes.size(), chance() % 3));
    try {
      static_cast<void>(from_call(bytes));
      static_cast<void>(from_module(bytes));
    } catch (const BadMessage&) {
      ++refused;
    }
  }
  CHECK(refused > 10'000);
}

TEST_CASE("a line carries whole messages of any size and says when nobody is there") {
  auto [one, other] = PacketLine::open();
  PacketLine here(std::move(one));
  std::optional<PacketLine> there(std::move(other));
  for (const std::size_t size : {0, 1, 65'535, 65'536, 3'000'000}) {
    const std::string sent(size, 'm');
    REQUIRE(here.send(sent));
    auto received = there->receive();
    CHECK(std::get<PacketLine::Message>(received).bytes == sent);
  }
  auto silent = here.receive_within(10ms);
  CHECK(std::get<PacketLine::Silence>(silent) == PacketLine::Silence::timed_out);

  there.reset();

  CHECK_FALSE(here.send("hello"));
  auto closed = here.receive();
  CHECK(std::get<PacketLine::Silence>(closed) == PacketLine::Silence::closed);
}

TEST_CASE("a message in a file that can still change is refused") {
  auto [one, other] = PacketLine::open();
  PacketLine here(std::move(one));
  const plugin::FileDescriptor open_file(::memfd_create("open", MFD_CLOEXEC));
  const PacketLine there(std::move(other));
  REQUIRE(there.send_at_once("", open_file.number()));
  CHECK(std::get<0>(here.receive()).file.is_open());

  char first = 'f';
  iovec part{&first, 1};
  msghdr packet{};
  packet.msg_iov = &part;
  packet.msg_iovlen = 1;
  REQUIRE(::sendmsg(there.descriptor(), &packet, 0) == 1);
  CHECK_THROWS_AS(here.receive(), BadMessage);
}

TEST_CASE("of two descriptors beside a packet none stays open unseen") {
  auto [one, other] = PacketLine::open();
  PacketLine here(std::move(one));
  char first = 'h';
  iovec part{&first, 1};
  alignas(cmsghdr) std::array<char, CMSG_SPACE(2 * sizeof(int))> beside{};
  msghdr packet{};
  packet.msg_iov = &part;
  packet.msg_iovlen = 1;
  packet.msg_control = beside.data();
  packet.msg_controllen = beside.size();
  cmsghdr* header = CMSG_FIRSTHDR(&packet);
  header->cmsg_level = SOL_SOCKET;
  header->cmsg_type = SCM_RIGHTS;
  header->cmsg_len = CMSG_LEN(2 * sizeof(int));
  const std::array<int, 2> both{0, 1};
  std::memcpy(CMSG_DATA(header), both.data(), sizeof both);
  const auto open_files = [] {
    const std::filesystem::directory_iterator all("/proc/self/fd");
    return std::distance(begin(all), end(all));
  };
  const auto before = open_files();

  for (int time = 0; time < 3; ++time) {
    REQUIRE(::sendmsg(other.number(), &packet, 0) == 1);
    CHECK_THROWS_AS(here.receive(), BadMessage);
  }

  CHECK(open_files() == before);
}

TEST_CASE("what comes in a file is refused when it is larger than agreed") {
  auto [one, other] = PacketLine::open();
  PacketLine here(std::move(one), 100'000);
  const PacketLine there(std::move(other));
  REQUIRE(there.send(std::string(100'000, 'm')));
  CHECK(std::get<0>(here.receive()).bytes.size() == 100'000);
  REQUIRE(there.send(std::string(100'001, 'm')));
  CHECK_THROWS_AS(here.receive(), BadMessage);
}

TEST_CASE("whoever waits at a line that is shut finds nobody there") {
  auto [one, other] = PacketLine::open();
  PacketLine here(std::move(one));
  std::thread shuts([&here] { here.shut(); });
  auto closed = here.receive();
  CHECK(std::get<PacketLine::Silence>(closed) == PacketLine::Silence::closed);
  shuts.join();
}

namespace {

bool is_possible(engine::Outcome outcome, engine::Phase phase = engine::Phase::execute) {
  try {
    require_possible(outcome, {.phase = phase}, {.output_bytes_max = 1000});
    return true;
  } catch (const BadMessage&) {
    return false;
  }
}

}  // namespace

TEST_CASE("an outcome that no call in this process could have had is refused") {
  using engine::OutcomeKind;
  const text::JsonText no_json("{");
  const text::JsonText large("\"" + std::string(1000, 'x') + "\"");
  const auto due = [](engine::Duration at, engine::Duration span) {
    return engine::Outcome{.kind = OutcomeKind::suspended,
                           .wait = engine::Wait{.due = engine::Due{engine::TimePoint(at), span}}};
  };
  const auto job = std::make_shared<const engine::JobDefinition>();
  const auto starts = [&job](std::vector<std::string> keys) {
    engine::Outcome outcome;
    for (auto& key : keys) outcome.spawns.push_back({.key = std::move(key), .definition = job});
    return outcome;
  };

  CHECK(is_possible({}));
  CHECK(is_possible({.output = text::JsonText("[1]")}));
  CHECK(is_possible(due(1s, 2s)));
  CHECK(is_possible(starts({"a", "b"})));

  CHECK_FALSE(is_possible({.output = no_json}));
  CHECK_FALSE(is_possible({.output = large}));
  for (const auto kind : {OutcomeKind::lost, OutcomeKind::interrupted, OutcomeKind::not_started,
                          OutcomeKind::crashed, OutcomeKind::timed_out}) {
    CHECK_FALSE(is_possible({.kind = kind}));
  }
  CHECK_FALSE(is_possible({.kind = OutcomeKind::retry, .output = text::JsonText("1")}));
  CHECK_FALSE(is_possible({.kind = OutcomeKind::retry, .error = {"code", "\xff", {}}}));
  CHECK_FALSE(is_possible({.kind = OutcomeKind::retry, .error = {"code", "text", no_json}}));
  CHECK_FALSE(is_possible({.kind = OutcomeKind::retry, .retry_after = engine::Duration::max()}));
  CHECK_FALSE(is_possible({.kind = OutcomeKind::retry, .checkpoint = "bytes"}));
  CHECK_FALSE(is_possible({.kind = OutcomeKind::suspended}));
  CHECK_FALSE(is_possible(due(engine::Duration::max(), 0s)));
  CHECK_FALSE(is_possible(due(1s, engine::Duration::max())));
  CHECK_FALSE(is_possible(starts({"a", "a"})));
  CHECK_FALSE(is_possible(starts({""})));
  CHECK_FALSE(is_possible(starts({"undo:a"})));
  CHECK_FALSE(is_possible(starts({"a"}), engine::Phase::compensate));
  CHECK_FALSE(is_possible(starts({"a"}), engine::Phase::probe));
}

TEST_CASE("a description is judged once more by the one that hears it") {
  engine::StepType type;
  type.name = "test.step";
  type.args_schema = text::StepSchema(text::JsonText(R"({"type":"object"})"));
  type.retry.attempts_max = 7;
  type.retry.multiplier = 1.5;
  type.timeout = 3s;
  Described described{"test.plugin", "1.0.0", "sdk", {type}};

  auto good = checked_again(described);
  REQUIRE(std::holds_alternative<plugin::PluginDescription>(good));
  type.plugin = "test.plugin 1.0.0";
  CHECK(std::get<plugin::PluginDescription>(good).steps.front().type == type);

  described.steps.front().timeout += 1us;  // the ABI cannot carry it
  CHECK(std::holds_alternative<plugin::BadDescription>(checked_again(described)));
  described.steps.front() = type;
  described.steps.front().name = "No Name";
  CHECK(std::holds_alternative<plugin::BadDescription>(checked_again(described)));
  // One whose step types follow from its configuration may have none.
  described.steps.clear();
  CHECK(std::holds_alternative<plugin::PluginDescription>(checked_again(described)));
}
