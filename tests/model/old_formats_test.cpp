#include <catch2/catch.hpp>

#include "model/codec.hpp"
#include "model/flow.hpp"

// Release 1.4.0 has encoded these records, each in the oldest format that holds it.

using namespace stepd::engine;
using stepd::text::JsonText;

namespace {

std::string bytes_of(const std::string& hex) {
  std::string bytes;
  for (std::size_t at = 0; at < hex.size(); at += 2) {
    bytes += static_cast<char>(std::stoi(hex.substr(at, 2), nullptr, 16));
  }
  return bytes;
}

JobDefinition plain_job() { return {.name = "t", .steps = {{.id = "a", .type = "demo.a"}}}; }

template <class Change>
void check_job(int format, const std::string& hex, Change change) {
  JobDefinition job = plain_job();
  change(job);
  CAPTURE(format);
  const std::string bytes = bytes_of(hex);
  CHECK(bytes.front() == format);
  CHECK(decode_definition(bytes) == job);
}

void check_row(int format, const std::string& hex, const Entry& entry) {
  CAPTURE(format);
  const std::string bytes = bytes_of(hex);
  CHECK(bytes.front() == format);
  CHECK(decode_entries(bytes) == std::vector{entry});
}

const Body body{.job = std::make_shared<const JobDefinition>(plain_job())};
const Handler handler{.filter = {.codes = {"no"}}, .body = body};

SharedFlow flow_of(const Branch& branch) {
  return {std::make_shared<const Flow>(Flow{.branches = {branch}})};
}

}  // namespace

TEST_CASE("definitions of formats 3 to 12 stay readable") {
  check_job(3, "0301740764656661756c74000000000101610664656d6f2e6100000000000000000001",
            [](auto& job) { job.pin = Pin::exact; });
  check_job(4,
            "0401740764656661756c74000000000101610664656d6f2e610000000000000000000001000000017300"
            "00",
            [](auto& job) { job.message = MessageLink{.subscriber = "s"}; });
  check_job(6,
            "0601740764656661756c74000000000101610664656d6f2e6100000000000000000000000003616e6e00"
            "00",
            [](auto& job) { job.submitter = "ann"; });
  check_job(7,
            "0701740764656661756c74000000000101610664656d6f2e610000000000000000000000000000000472"
            "6f6f7400",
            [](auto& job) { job.key_root = "root"; });
  check_job(8,
            "0801740764656661756c74000000000101610664656d6f2e6100000000000000010a617267732e6e203e"
            "2031001f0101740764656661756c74000000000101610664656d6f2e610000000000000000000005035b"
            "315d046c696e650301026e6f00001f0101740764656661756c74000000000101610664656d6f2e610000"
            "000000000000000000000000000000000000000000000000000000",
            [](auto& job) {
              job.steps[0].flow = flow_of({.condition = "args.n > 1",
                                           .body = body,
                                           .for_each = ForEach{"[1]", "line", 3},
                                           .handlers = {handler}});
            });
  check_job(9,
            "0901740764656661756c74000000000101610664656d6f2e610000000000000000000000000000000000"
            "00000000000000000000010171020a",
            [](auto& job) { job.admission = Admission{.delay = Duration(5), .queue = "q"}; });
  check_job(10,
            "0a01740764656661756c74000000000101610664656d6f2e61000000000008010000000000000001066d"
            "6574686f64010347455400000000000000000000000000000000000000000000",
            [](auto& job) {
              job.steps[0].snapshot = StepTypeSnapshot{.read_only = ReadOnly{"method", {"GET"}}};
            });
  check_job(11,
            "0b01740764656661756c74000000000101610664656d6f2e610000000000000000000000000000000000"
            "000000000000000000000001",
            [](auto& job) { job.shares_values = true; });
  check_job(12,
            "0c01740764656661756c74000000000101610664656d6f2e610000000000000000000000000000000000"
            "0000000000000000000000000001",
            [](auto& job) { job.is_own = true; });
}

TEST_CASE("definitions of formats 13 to 19 stay readable") {
  check_job(13,
            "0d01740764656661756c74000000000101610664656d6f2e610000000000000000000100001f01017407"
            "64656661756c74000000000101610664656d6f2e61000000000000000000000000000000000000000000"
            "000000000000000000000000",
            [](auto& job) { job.steps[0].compensation = flow_of({.body = body}); });
  check_job(14,
            "0e01740764656661756c74000000000101610664656d6f2e61000000000000000100001f010174076465"
            "6661756c74000000000101610664656d6f2e6100000000000000000000000401026e6f00001f01017407"
            "64656661756c74000000000101610664656d6f2e610000000000000000000000010000001f0101740764"
            "656661756c74000000000101610664656d6f2e6100000000000000000000000000000000000000000000"
            "000000000000000000000000000000000000",
            [](auto& job) {
              job.steps[0].flow = flow_of({.body = body, .handlers = {handler, {.body = body}}});
            });
  check_job(15,
            "0f01740764656661756c74000000000101610664656d6f2e610000000000000000000000000000000000"
            "000000000000000000010000000000000001000000000000",
            [](auto& job) { job.enclosure = Enclosure{.precedes_finally = true}; });
  check_job(16,
            "1001740764656661756c74000000000101610664656d6f2e610000000000000000000000000000000000"
            "00000000000000000001000000000000000001000000000000",
            [](auto& job) { job.enclosure = Enclosure{.inherits_timeout = true}; });
  check_job(17,
            "1101740764656661756c74000000000101610664656d6f2e610000000000000000000000000000000000"
            "0000000000000000000000000000000001",
            [](auto& job) { job.has_stable_keys = true; });
  check_job(18,
            "1201740764656661756c74000000000101610664656d6f2e610000000000000000000000000000000000"
            "0000000000000000000000000000000000000622626f783122",
            [](auto& job) { job.runs_on = JsonText(R"("box1")"); });
  check_job(19,
            "1301740764656661756c74000000000101610664656d6f2e610000000000000000000000000000000000"
            "000000000000000000000000000000000000000001086465636c696e6564",
            [](auto& job) { job.expected_errors = {"declined"}; });
}

TEST_CASE("A15: the marker of a job that stated defaults is no expected error") {
  check_job(19,
            "1301740764656661756c74000000000101610664656d6f2e610000000000000000000000000000000000"
            "00000000000000000000000000000000000000000208736f6c645f6f757404ff312e34",
            [](auto& job) { job.expected_errors = {"sold_out"}; });
}

TEST_CASE("journal rows of earlier formats stay readable") {
  check_row(3, "0301040102000000000008a846",
            CallEnded{.step = 1, .call = 2, .used = {.memory_kib = 9000}});
  check_row(4, "040105000000000000000002", StepMoved{.lost_in_row = 2});
  check_row(5, "050113000000016d0000000000", LetterTaken{.letter = {.id = "m"}});
  check_row(7, "070113000000016d0000000000000001",
            LetterTaken{.letter = {.id = "m", .replayed = true}});
  check_row(8, "080116000000", ConditionEvaluated{});
  check_row(9, "0901170201016b", Admitted{Gate::queue, "k"});
  check_row(13, "0d01010001000000000000000001",
            SnapshotCompleted{.snapshot = {.is_function = true}});
  check_row(15, "0f010300000001010100000000000000000a",
            CallStarted{.request_timeout = Duration(5)});
  check_row(16, "10011000000000010a", ChildrenSettled{.requests_until = TimePoint(Duration(5))});
  check_row(17, "11010f000104", ChildrenSpawned{.count = 1, .next_number = 4});
  check_row(18, "12011b000622626f783122", LabelResolved{.runs_on = JsonText(R"("box1")")});
  check_row(19, "130103000000010101000000000000000000000000010a00",
            CallStarted{.raised = CallTimeouts{.timeout = Duration(5)}});
}

TEST_CASE("Y1 Y2: a DTM job of a format before 12 is known by its name and key and steps") {
  const auto check_dtm = [](const std::string& hex, DtmType type, const std::string& name,
                            const std::vector<StepDefinition>& steps) {
    check_job(1, hex, [&](auto& job) {
      job = {.name = name, .key = "dtm/1", .steps = steps};
      job.dtm = type;
    });
  };
  const StepDefinition delay{.id = "delay", .type = "wait.sleep"};
  const StepDefinition check{.id = "transaction", .type = "dtm.committed"};
  check_dtm(
      "010864746d2e736167610764656661756c740564746d2f31000000010230310a64746d2e6272616e6368"
      "000000000000",
      DtmType::saga, "dtm.saga", {{.id = "01", .type = "dtm.branch"}});
  check_dtm(
      "010864746d2e736167610764656661756c740564746d2f3100000001046e6f6e650864746d2e766f6964"
      "000000000000",
      DtmType::saga, "dtm.saga", {{.id = "none", .type = "dtm.void"}});
  check_dtm(
      "010764746d2e6d73670764656661756c740564746d2f31000000030564656c61790a776169742e736c65"
      "65700000000000000230310b64746d2e6d6573736167650000000000000b7472616e73616374696f6e0d"
      "64746d2e636f6d6d6974746564000000000000",
      DtmType::msg, "dtm.msg", {delay, {.id = "01", .type = "dtm.message"}, check});
  check_dtm(
      "010764746d2e6d73670764656661756c740564746d2f31000000010564656c61790a776169742e736c65"
      "6570000000000000",
      DtmType::msg, "dtm.msg", {delay});
  check_dtm(
      "010764746d2e6d73670764656661756c740564746d2f31000000020564656c61790a776169742e736c65"
      "65700000000000000b7472616e73616374696f6e0d64746d2e636f6d6d6974746564000000000000",
      DtmType::msg, "dtm.msg", {delay, check});
  check_dtm(
      "010764746d2e7463630764656661756c740564746d2f3100000001086272616e636865730d64746d2e74"
      "776f5f7068617365000000000000",
      DtmType::tcc, "dtm.tcc", {{.id = "branches", .type = "dtm.two_phase"}});
  check_dtm(
      "010664746d2e78610764656661756c740564746d2f3100000001086465636973696f6e0a64746d2e6465"
      "63696465000000000000",
      DtmType::xa, "dtm.xa", {{.id = "decision", .type = "dtm.decide"}});
  check_dtm(
      "010c64746d2e776f726b666c6f770764656661756c740564746d2f3100000001086465636973696f6e0c"
      "64746d2e776f726b666c6f77000000000000",
      DtmType::workflow, "dtm.workflow", {{.id = "decision", .type = "dtm.workflow"}});
}
