#include "host/model/codec.hpp"

#include <catch2/catch.hpp>

#include "host/model/flow.hpp"
#include "tests/support/random_records.hpp"

using namespace stepd::engine;
using namespace stepd::text;
using stepd::tests::RandomRecords;

namespace {

constexpr std::uint64_t seeds = 300;

/// What a reader may answer to bytes that nobody wrote: a record, or UnreadableRecord.
template <class Decode>
bool is_read(const Decode& decode, std::string_view bytes) {
  try {
    (void)decode(bytes);
    return true;
  } catch (const UnreadableRecord& unreadable) {
    CHECK(std::string(unreadable.what()).find("cannot be read at byte") != std::string::npos);
    return false;
  }
}
bool is_definition(std::string_view bytes) { return is_read(decode_definition, bytes); }
bool are_entries(std::string_view bytes) { return is_read(decode_entries, bytes); }

/// Bytes in a heap block of exactly their size, so that reading past them is seen.
std::vector<char> exactly(std::string_view bytes) { return {bytes.begin(), bytes.end()}; }

}  // namespace

TEST_CASE("every kind of journal entry reads back as it was written") {
  for (std::uint64_t seed = 1; seed <= seeds; ++seed) {
    RandomRecords random(seed);
    for (std::size_t kind = 0; kind < std::variant_size_v<Entry>; ++kind) {
      INFO("seed " << seed << " kind " << kind);
      const std::vector<Entry> entries{random.entry(kind)};
      REQUIRE(entries.front().index() == kind);
      CHECK(decode_entries(encode(entries)) == entries);
    }
  }
}

TEST_CASE("every condition a step moves to reads back as it was written") {
  for (std::uint64_t seed = 1; seed <= seeds; ++seed) {
    RandomRecords random(seed);
    for (std::size_t kind = 0; kind < std::variant_size_v<StepCondition>; ++kind) {
      INFO("seed " << seed << " condition " << kind);
      const std::vector<Entry> entries{StepMoved{.to = random.condition(kind)}};
      CHECK(decode_entries(encode(entries)) == entries);
    }
  }
}

TEST_CASE("a row of several entries and one of none read back as they were written") {
  for (std::uint64_t seed = 1; seed <= seeds; ++seed) {
    INFO("seed " << seed);
    const std::vector<Entry> entries = RandomRecords(seed).entries();
    CHECK(decode_entries(encode(entries)) == entries);
  }
  CHECK(decode_entries(encode(std::vector<Entry>{})).empty());
}

TEST_CASE("a call that ended in a row of an older stepd has used what nobody knows") {
  const CallEnded known{.step = 1, .call = 2, .outcome = OutcomeKind::retry};
  // As versions 1 and 2 wrote it: version, entries, tag, step, call, outcome, output, error.
  const std::string old("\x01\x01\x04\x01\x02\x01\x00\x00\x00\x00", 10);

  CHECK(decode_entries(old) == std::vector<Entry>{known});
  CHECK(encode(std::vector<Entry>{known}) == old);
}

TEST_CASE("what a quick call has used takes few bytes of its record") {
  CallEnded ended{.step = 1, .call = 2};
  const std::size_t bare = encode(std::vector<Entry>{ended}).size();
  ended.used = {.waited = std::chrono::microseconds(900),
                .ran = std::chrono::microseconds(12),
                .cpu = std::chrono::microseconds(12),
                .memory_kib = 9000};

  const std::string bytes = encode(std::vector<Entry>{ended});

  CHECK(bytes.front() == 3);
  CHECK(bytes.size() <= bare + 7);
  CHECK(decode_entries(bytes) == std::vector<Entry>{ended});
}

TEST_CASE("definitions read back as they were written") {
  for (std::uint64_t seed = 1; seed <= seeds; ++seed) {
    INFO("seed " << seed);
    const JobDefinition definition = RandomRecords(seed).definition();
    CHECK(decode_definition(encode(definition)) == definition);
  }
}

TEST_CASE("a record cut off at any byte is refused") {
  for (std::uint64_t seed = 1; seed <= 30; ++seed) {
    RandomRecords random(seed);
    const std::string definition = encode(random.definition());
    const std::string entries = encode(random.entries());
    for (std::size_t length = 0; length < definition.size(); ++length) {
      const auto cut = exactly(std::string_view(definition).substr(0, length));
      INFO("seed " << seed << " length " << length);
      REQUIRE_FALSE(is_definition({cut.data(), cut.size()}));
    }
    for (std::size_t length = 0; length < entries.size(); ++length) {
      const auto cut = exactly(std::string_view(entries).substr(0, length));
      INFO("seed " << seed << " length " << length);
      REQUIRE_FALSE(are_entries({cut.data(), cut.size()}));
    }
  }
}

TEST_CASE("a record that goes on after its end is refused") {
  CHECK_FALSE(is_definition(encode(RandomRecords(1).definition()) + '\0'));
  CHECK_FALSE(are_entries(encode(std::vector<Entry>{Paused{}}) + "x"));
}

TEST_CASE("damaged records are read as some record or refused and never more") {
  for (std::uint64_t seed = 1; seed <= 2000; ++seed) {
    RandomRecords random(seed);
    std::string bytes =
        random.chance().coin() ? encode(random.definition()) : encode(random.entries());
    for (std::uint64_t hits = 1 + random.chance().below(4); hits > 0; --hits) {
      bytes[random.chance().below(bytes.size())] = static_cast<char>(random.chance().below(256));
    }
    const auto damaged = exactly(bytes);
    INFO("seed " << seed);
    (void)is_definition({damaged.data(), damaged.size()});
    (void)are_entries({damaged.data(), damaged.size()});
  }
}

TEST_CASE("random bytes never read as more than they hold") {
  stepd::tests::Chance chance(7);
  for (int round = 0; round < 20'000; ++round) {
    std::vector<char> bytes(chance.below(60));
    for (char& byte : bytes) byte = static_cast<char>(chance.below(256));
    if (!bytes.empty()) bytes.front() = 1;  // the version, or nothing else would be reached
    (void)is_definition({bytes.data(), bytes.size()});
    (void)are_entries({bytes.data(), bytes.size()});
  }
}

TEST_CASE("a count or length beyond what is there is refused before anything is allocated") {
  const std::string huge = "\xff\xff\xff\xff\xff\xff\xff\xff\x7f";
  CHECK_FALSE(are_entries("\x01" + huge));
  CHECK_FALSE(is_definition("\x01" + huge));
  CHECK_FALSE(are_entries("\x01" + huge + huge));
}

TEST_CASE("the refusal of a record tells what is known of it") {
  using namespace std::string_view_literals;
  const auto refusal = [](std::string_view bytes) -> std::string {
    try {
      (void)decode_entries(bytes);
    } catch (const UnreadableRecord& unreadable) {
      return unreadable.what();
    }
    return "read";
  };
  CHECK(refusal("\x63\x01") ==
        "a recorded journal row of 2 bytes cannot be read at byte 1: it is of format 99, and this "
        "stepd knows formats 1 to 20 (the record is damaged, or a newer stepd wrote it)");
  CHECK(refusal("\x01\x01\x7f").find("an alternative this stepd does not know") !=
        std::string::npos);
  CHECK(refusal("\x01\x81\x00\x00"sv).find("longer than it needs") != std::string::npos);
  CHECK(refusal("\x01\xff\xff\xff\xff\xff\xff\xff\xff\xff\x02").find("64 bits") !=
        std::string::npos);
}

TEST_CASE("O1: only a row that knows what a request asked for is of the second format") {
  using namespace std::string_literals;
  const std::string hash(32, 'h');
  const std::string first =
      "\x01\x01\x0c"
      "\x05pause"
      "\x01r"
      "\x00\x00\x00"s;  // one entry: verb, request id, no actor, no reason, no step
  const std::string second = "\x02" + first.substr(1) + "\x20" + hash;
  OperatorActed acted{.verb = "pause", .request_id = "r"};

  CHECK(encode(std::vector<Entry>{acted}) == first);
  CHECK(decode_entries(first) == std::vector<Entry>{acted});
  acted.content.bytes = hash;
  CHECK(encode(std::vector<Entry>{acted}) == second);
  CHECK(decode_entries(second) == std::vector<Entry>{acted});
}

TEST_CASE("a definition whose step comes after one it does not have is refused") {
  JobDefinition definition;
  definition.steps.resize(2);
  definition.steps[1].after = {0};
  CHECK(is_definition(encode(definition)));
  definition.steps[1].after = {2};
  CHECK_FALSE(is_definition(encode(definition)));
}

TEST_CASE("format 1 stays readable: bytes that were written once") {
  using namespace std::string_view_literals;
  // clang-format off
  const std::string_view job_bytes =
      "\x01"                                        // format
      "\x01t" "\x07""default" "\x01k" "\x02{}" ""  // name, tenant, key, args
      "\x00" "\x01\x0a"                            // no output; a deadline of 5 µs
      "\x01" "\x01""a" "\x06""demo.a" "\x02{}"     // one step: id, type, args
      "\x00" "\x00" "\x00" "\x00"                 // flags, after, retry, compensate_retry
      "\x08" "\x01\x00\x00"                       // a snapshot: version, kind, flags
      "\x01\x05" "\x00" "\x00\x00\x00"sv;         // five attempts; no time-outs
  const std::string_view row_bytes =
      "\x01\x03"                                             // format, three entries
      "\x00"                                                 // submitted
      "\x03\x02\x00\xac\x02\x01\x01\x01" "\1\2\3\4\5\6\7\x08"  // call 300 of step 2 started
      "\x05\x02\x00\x02\x01\x00\x00\x07\x00"sv;             // step 2 moved to succeeded
  // clang-format on

  JobDefinition job{.name = "t", .key = "k", .args = JsonText("{}"), .deadline = Duration(5)};
  job.steps.push_back({.id = "a",
                       .type = "demo.a",
                       .args = JsonText("{}"),
                       .snapshot = StepTypeSnapshot{.retry = {.attempts_max = 5}}});
  CHECK(encode(job) == job_bytes);
  CHECK(decode_definition(job_bytes) == job);

  const std::vector<Entry> row{
      Submitted{}, CallStarted{.step = 2, .call = 300, .module = {0x0807060504030201}},
      StepMoved{.step = 2, .effect = Effect::done, .attempts = 1, .to = Succeeded{}}};
  CHECK(encode(row) == row_bytes);
  CHECK(decode_entries(row_bytes) == row);
}

TEST_CASE("format 2 of a definition adds a priority and where the job comes from") {
  using namespace std::string_view_literals;
  const std::string_view job_bytes =
      "\x02"  // format
      "\x01t"
      "\x07"
      "default"
      "\x00"
      "\x02{}"  // name, tenant, no key, args
      "\x00"
      "\x00"  // no output, no deadline
      "\x01"
      "\x01"
      "a"
      "\x06"
      "demo.a"
      "\x02{}"  // one step
      "\x00"
      "\x00"
      "\x00"
      "\x00"
      "\x00"  // flags, after, retry, compensate_retry, no snapshot
      "\x09"  // priority -5
      "\x01"
      "\x00"
      "\x54"
      "\x01"
      "a"  // an origin: a rerun of job 42 from step a
      "\x01"
      "\x00\x52"  // that keeps step 0 of job 41
      "\x00"sv;   // and that no other job has started
  JobDefinition job{.name = "t", .args = JsonText("{}")};
  job.steps.push_back({.id = "a", .type = "demo.a", .args = JsonText("{}")});
  const JobDefinition plain = job;
  job.priority = -5;
  job.origin = Origin{.job = {42}, .from = "a", .kept = {{0, {41}}}};

  CHECK(encode(job) == job_bytes);
  CHECK(decode_definition(job_bytes) == job);
  CHECK(encode(plain).front() == '\x01');
  job.origin->kept.front().step = 1;
  CHECK_FALSE(is_definition(encode(job)));
}

TEST_CASE("F7: only records that use control flow are of format 8 and their bodies read back") {
  JobDefinition job{.name = "t", .steps = {{.id = "a", .type = "demo.a"}}};
  const JobDefinition plain = job;
  const Body body{.job = std::make_shared<const JobDefinition>(plain), .reads = {{"args", "n"}}};
  job.steps[0].flow = {
      std::make_shared<const Flow>(Flow{{{.condition = "args.n > 1",
                                          .body = body,
                                          .for_each = ForEach{"[1]", "line", 3},
                                          .handlers = {{{{"no"}, true}, body}}}}})};

  const JobDefinition read = decode_definition(encode(job));

  CHECK(encode(plain).front() == 1);
  CHECK(encode(job).front() == 8);
  CHECK(encode(std::vector<Entry>{ConditionEvaluated{}}).front() == 8);
  const Branch& branch = read.steps[0].flow->branches.at(0);
  CHECK(branch.condition == "args.n > 1");
  CHECK(*branch.body.job == plain);
  CHECK(branch.body.reads == body.reads);
  CHECK(branch.for_each.value_or(ForEach{}).variable == "line");
  CHECK(branch.for_each.value_or(ForEach{}).parallel == 3);
  CHECK(branch.handlers.at(0).filter == CatchFilter{{"no"}, true});
  CHECK_FALSE(branch.until);
}

TEST_CASE("G1 G2 G3 G4: each new field alone makes a definition of format 14 and reads back") {
  const JobDefinition plain{.name = "t", .steps = {{.id = "a", .type = "demo.a"}}};
  const Body body{.job = std::make_shared<const JobDefinition>(plain)};
  const Body timed{.job = body.job, .timeout = JsonText(R"("1s")")};
  const auto with = [&plain](const Branch& branch, SharedFlow StepDefinition::*field) {
    JobDefinition job = plain;
    job.steps[0].*field = {std::make_shared<const Flow>(Flow{.branches = {branch}})};
    return job;
  };
  const Handler first{.filter = {.codes = {"first"}}, .body = body};
  const Branch several{.body = body, .handlers = {first, {.body = body}}};
  std::vector<JobDefinition> jobs(3, with({.body = body}, &StepDefinition::flow));
  jobs[0].steps[0].is_finally = true;
  jobs[1].enclosure = Enclosure{.is_in_cleanup = true};
  jobs[2].enclosure = Enclosure{.times_out = true};
  jobs.push_back(with({.body = body, .only_if_done = true}, &StepDefinition::compensation));
  for (const Branch& branch :
       std::vector<Branch>{{.body = timed},
                           {.body = body, .for_each = ForEach{.is_template = true}},
                           {.body = body, .handlers = {{.body = timed}}},
                           {.body = body, .handlers = {first}, .lists_handlers = true},
                           {.body = body, .numbers = JsonText("{}")},
                           {.body = body, .racers = {body, body}},
                           several}) {
    jobs.push_back(with(branch, &StepDefinition::flow));
  }

  for (std::size_t index = 0; index < jobs.size(); ++index) {
    INFO("definition " << index);
    CHECK(encode(jobs[index]).front() == 14);
    CHECK(decode_definition(encode(jobs[index])) == jobs[index]);
  }
  const JobDefinition read = decode_definition(encode(jobs.back()));
  CHECK(read.steps[0].flow->branches.at(0).handlers.at(0).filter == first.filter);
  CHECK(encode(with({.body = body}, &StepDefinition::compensation)).front() == 13);
}

TEST_CASE("C8: a body that precedes a finally is of format 15 and reads back") {
  JobDefinition job{.name = "t", .steps = {{.id = "a", .type = "demo.a"}}};
  job.enclosure = Enclosure{.precedes_finally = true};

  CHECK(encode(job).front() == 15);
  CHECK(decode_definition(encode(job)) == job);
}

TEST_CASE("A11 C8 E14: generations and inherited times are of format 16 and read back") {
  JobDefinition job{.name = "t", .steps = {{.id = "a", .type = "demo.a"}}};
  job.enclosure = Enclosure{.inherits_timeout = true};
  CHECK(encode(job).front() == 16);
  CHECK(decode_definition(encode(job)) == job);

  LetterTaken taken;
  taken.letter.generation = 2;
  const ChildrenSettled settled{.requests_until = TimePoint(Duration(5))};
  for (const Entry& entry : {Entry(taken), Entry(settled)}) {
    const std::vector<Entry> row{entry};
    CHECK(encode(row).front() == 16);
    CHECK(decode_entries(encode(row)) == row);
  }
}

TEST_CASE("A5 J17 P16: raised timeouts and a first id and expected errors are of format 19") {
  const JobDefinition plain{.name = "t", .steps = {{.id = "a", .type = "demo.a"}}};
  std::vector<JobDefinition> jobs{plain, plain};
  jobs[0].first_id = JobId{7};
  jobs[1].expected_errors = {"declined"};
  for (const JobDefinition& job : jobs) {
    CHECK(encode(job).front() == 19);
    CHECK(decode_definition(encode(job)) == job);
  }

  const std::vector<Entry> row{CallStarted{.raised = CallTimeouts{.timeout = Duration(5)}}};
  CHECK(encode(row).front() == 19);
  CHECK(decode_entries(encode(row)) == row);
}

TEST_CASE("U20 U23: only rows that name a worker or a turn are of format 20") {
  const stepd::text::JsonText label(R"("box1")");
  for (const Entry& entry : std::vector<Entry>{CallEnded{.worker = "box1"}, AvoidanceEnded{},
                                               LabelResolved{.runs_on = label, .turn = 3}}) {
    const std::vector<Entry> row{entry};
    CHECK(encode(row).front() == 20);
    CHECK(decode_entries(encode(row)) == row);
  }
  CHECK(encode(std::vector<Entry>{LabelResolved{.runs_on = label}}).front() == 18);
}

TEST_CASE("K1 Q1: only records with a gate are of format 9") {
  const JobDefinition plain{.name = "t", .steps = {{.id = "a", .type = "demo.a"}}};
  JobDefinition job = plain;
  job.admission = Admission{.delay = Duration(5),
                            .queue = "q",
                            .schedule = ScheduleLink{"s", TimePoint(Duration(7)), Overlap::cancel},
                            .inherited = HeldQueue{"q", ""}};
  const std::vector<Entry> row{Admitted{Gate::start_time}, Admitted{Gate::queue, ""}};

  CHECK(encode(plain).front() == 1);
  CHECK(encode(job).front() == 9);
  CHECK(decode_definition(encode(job)) == job);
  CHECK(encode(row).front() == 9);
  CHECK(decode_entries(encode(row)) == row);
}

TEST_CASE("Y1 Y2: the DTM jobs of releases keep their format and only a look-alike needs 12") {
  struct Shape {
    DtmType type;
    std::string name;
    std::vector<StepDefinition> steps;
  };
  const StepDefinition delay{.id = "delay", .type = "wait.sleep"};
  const StepDefinition check{.id = "transaction", .type = "dtm.committed"};
  const std::vector<Shape> shapes{
      {DtmType::saga, "dtm.saga", {{.id = "01", .type = "dtm.branch"}}},
      {DtmType::saga, "dtm.saga", {{.id = "none", .type = "dtm.void"}}},
      {DtmType::msg, "dtm.msg", {delay, {.id = "01", .type = "dtm.message"}, check}},
      {DtmType::msg, "dtm.msg", {delay}},
      {DtmType::msg, "dtm.msg", {delay, check}},
      {DtmType::tcc, "dtm.tcc", {{.id = "branches", .type = "dtm.two_phase"}}},
      {DtmType::xa, "dtm.xa", {{.id = "decision", .type = "dtm.decide"}}},
      {DtmType::workflow, "dtm.workflow", {{.id = "decision", .type = "dtm.workflow"}}}};

  for (const Shape& shape : shapes) {
    const JobDefinition ordinary{.name = shape.name, .key = "dtm/1", .steps = shape.steps};
    JobDefinition transaction = ordinary;
    transaction.dtm = shape.type;
    CAPTURE(shape.name, shape.steps.size());

    CHECK(encode(transaction).front() == 1);
    CHECK(decode_definition(encode(transaction)) == transaction);
    CHECK(encode(ordinary).front() == 12);
    CHECK(decode_definition(encode(ordinary)) == ordinary);
  }
}
