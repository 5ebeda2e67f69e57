#include "host/core/definition/semaphore_definition.hpp"

#include <catch2/catch.hpp>
#include <map>
#include <string>
#include <vector>

#include "base/time/instant.hpp"
#include "host/core/definition/job_parser.hpp"
#include "host/core/definition/queue_check.hpp"

namespace stepd::engine {
namespace {

using namespace std::chrono_literals;

ParsedSemaphore queue_with(const std::string& fields) {
  return parse_semaphore(DefinitionKind::queue, R"({"kind":"queue","name":"q",)" + fields + "}");
}

ParsedSemaphore limit_with(const std::string& fields) {
  return parse_semaphore(DefinitionKind::limit, R"({"kind":"limit","name":"l",)" + fields + "}");
}

/// The only problem, as "CODE POINTER MESSAGE".
std::string sole_problem(const std::vector<text::Problem>& problems) {
  if (problems.size() != 1) return std::to_string(problems.size()) + " problems";
  return problems[0].code + " " + problems[0].pointer + " " + problems[0].message;
}

using Refusals = std::vector<std::pair<std::string, std::string>>;

std::optional<WorkflowText> workflow_in_queue(const WorkflowName& name) {
  const std::map<std::string, std::string> stored{
      {"in_a", R"({"name":"in_a","queue":"a","steps":[{"id":"s","step":"t"}]})"},
      {"in_b", R"({"name":"in_b","queue":"b","steps":[{"id":"s","step":"t"}]})"},
      {"lost", R"({"name":"lost","queue":"gone","steps":[{"id":"s","step":"t"}]})"},
      {"via", R"({"name":"via","steps":[{"id":"s","workflow":"in_b"}]})"}};
  return WorkflowText{1, text::JsonText(stored.at(name.name))};
}

Admission admission_of(const std::string& job) {
  const ParsedJob parsed = parse_job(job, {}, workflow_in_queue);
  REQUIRE(parsed.problems.empty());
  REQUIRE(parsed.definition.admission);
  return *parsed.definition.admission;
}

std::vector<text::Problem> problems_at_submit(const std::string& job) {
  ParsedJob parsed = parse_job(job, {}, workflow_in_queue);
  if (!parsed.problems.empty()) return parsed.problems;
  const Validated validated = validate(std::move(parsed.definition), {}, {}, {});
  REQUIRE(validated.problems.empty());
  QueueLookup queues([](const std::string& name) -> std::optional<text::JsonText> {
    if (name == "gone") return std::nullopt;
    return text::JsonText(name == "keyed" ? R"({"per_key":{"key":"args.n","concurrency":1}})"
                                          : "{}");
  });
  return check_queues(validated.definition, queues);
}

TEST_CASE("Q4: a rate gives an interval that is rounded up and a burst of one second") {
  const std::vector<std::pair<std::string, SemaphoreLevel>> rows{
      {R"("rate":"5/s")", {.interval = 200ms, .burst = 5}},
      {R"("rate":"3/s")", {.interval = 333'334us, .burst = 3}},
      {R"("rate":"150/m")", {.interval = 400ms, .burst = 2}},
      {R"("rate":"24/d","concurrency":2)", {.concurrency = 2, .interval = 1h, .burst = 1}},
      {R"("rate":"100/10m","burst":7)", {.interval = 6s, .burst = 7}},
      {R"("rate":"1/100ms")", {.interval = 100ms, .burst = 10}},
      {R"("rate":"1000000/s")", {.interval = 1us, .burst = 1'000'000}}};
  for (const auto& [fields, level] : rows) {
    INFO(fields);
    const ParsedSemaphore parsed = queue_with(fields);
    CHECK(parsed.problems.empty());
    CHECK(parsed.definition.policy.overall == level);
  }
}

TEST_CASE("Q1 Q6: a bad queue is refused with its place") {
  const Refusals rows{
      {R"("concurency":1)", R"(unknown_member /concurency is not a field of a queue (did you)"},
      {R"("version":1)", "unknown_member /version"},
      {R"("description":1)", "wrong_type /description"},
      {R"("concurrency":0)", "out_of_range /concurrency"},
      {R"("concurrency":"1")", "wrong_type /concurrency"},
      {R"("concurrency":99999999999)", "out_of_range /concurrency"},
      {R"("rate":"0/s")", "out_of_range /rate is zero"},
      {R"("rate":5)", "wrong_type /rate"},
      {R"("rate":"5")", "bad_rate /rate"},
      {R"("rate":"-5/s")", "bad_rate /rate"},
      {R"("rate":"0.5/s")", "bad_rate /rate"},
      {R"("rate":"5/0s")", "bad_rate /rate"},
      {R"("rate":"5/")", "bad_rate /rate"},
      {R"("rate":"1000001/s")", "out_of_range /rate is more than"},
      {R"("rate":"1/36525d")", "out_of_range /rate makes the burst"},
      {R"("rate":"1/d","burst":2000000000)", "out_of_range /burst makes the burst"},
      {R"("rate":"1/s","burst":0)", "out_of_range /burst"},
      {R"("burst":2)", "not_allowed /burst needs a rate"},
      {R"("breaker":{})", "not_allowed /breaker is not a field of a queue"},
      {R"("key":"args.a")", "not_allowed /key belongs under per_key"},
      {R"("concurrency":1,"overlap":"allow")", "not_allowed /overlap must be"},
      {R"("overlap":"skip")", "not_allowed /overlap applies when the queue is full"},
      {R"("concurrency":1,"overlap":"skip","per_key":{"key":"tenant","rate":"1/s"})",
       "not_allowed /overlap applies when a key is full"},
      {R"("overlap":"debounce")", "missing_member /debounce is required"},
      {R"("debounce":{"quiet":"1s"})", "not_allowed /debounce applies only"},
      {R"("overlap":"debounce","debounce":"1s")", "wrong_type /debounce"},
      {R"("overlap":"debounce","debounce":{})", "missing_member /debounce/quiet"},
      {R"("overlap":"debounce","debounce":{"quiet":"0s"})", "out_of_range /debounce/quiet"},
      {R"("overlap":"debounce","debounce":{"quiet":"2s","max_wait":"1s"})",
       "out_of_range /debounce/max_wait is shorter"},
      {R"("overlap":"debounce","debounce":{"quiet":"2s","max":"9s"})",
       "unknown_member /debounce/max"},
      {R"("per_key":"args.a")", "wrong_type /per_key"},
      {R"("per_key":{"concurrency":1})", "missing_member /per_key/key"},
      {R"("per_key":{"key":"args.a"})", "missing_member /per_key limits nothing"},
      {R"("per_key":{"key":"args.","concurrency":1})", "bad_expression /per_key/key is not a"},
      {R"("per_key":{"key":"job.id","concurrency":1})",
       R"(bad_expression /per_key/key reads "job")"}};
  for (const auto& [fields, problem] : rows) {
    INFO(fields);
    CHECK_THAT(sole_problem(queue_with(fields).problems), Catch::StartsWith(problem));
  }
}

TEST_CASE("L1 Q5: a bad limit is refused with its place") {
  const Refusals rows{
      {R"("concurrency":1)", "missing_member /step"},
      {R"("step":"")", "bad_name /step"},
      {R"("step":"*.send")", "bad_name /step"},
      {R"("step":"a.**")", "bad_name /step"},
      {R"("step":"stepd.flow")", "not_allowed /step"},
      {R"("step":"a","overlap":"skip")", "not_allowed /overlap is not a field of a limit"},
      {R"("step":"a","if":"steps.a.output")", R"(bad_expression /if reads "steps")"},
      {R"("step":"a","breaker":{"failures":0,"pause":"1s"})", "out_of_range /breaker/failures"},
      {R"("step":"a","breaker":{"failures":1,"pause":"0s"})", "out_of_range /breaker/pause"},
      {R"("step":"a","breaker":{"pause":"1s"})", "missing_member /breaker/failures"},
      {R"("step":"a","per_key":{"key":"tenant","breaker":{"failures":1}})",
       "missing_member /per_key/breaker/pause"}};
  for (const auto& [fields, problem] : rows) {
    INFO(fields);
    CHECK_THAT(sole_problem(limit_with(fields).problems), Catch::StartsWith(problem));
  }
}

TEST_CASE("L1: a limit matches by its pattern and by a condition that may fail") {
  const SemaphoreDefinition limit =
      limit_with(R"("step":"http.*","if":"args.n > 1 && tenant == 'acme'")").definition;

  CHECK(matches_step(limit, "http.request"));
  CHECK_FALSE(matches_step(limit, "https.request"));
  CHECK_FALSE(matches_step(limit_with(R"("step":"http")").definition, "http.request"));
  CHECK(matches_step(limit_with(R"("step":"*")").definition, "a.b"));
  CHECK(condition_holds(limit, {"acme", R"({"n":2})"}));
  CHECK_FALSE(condition_holds(limit, {"other", R"({"n":2})"}));
  CHECK_FALSE(condition_holds(limit, {"acme", ""}));
}

TEST_CASE("Q1: a key is printable text or a number of at most 600 bytes") {
  const auto key = std::get<expression::Expression>(expression::Expression::parse("args.k"));
  const auto key_of = [&key](const std::string& value) {
    const auto result = semaphore_key(key, {"t", R"({"k":)" + value + "}"});
    const auto* error = std::get_if<Error>(&result);
    return error != nullptr ? error->code : std::get<std::string>(result);
  };
  const std::string longest(600, 'k');

  CHECK(key_of(R"("A-\u00e4")") == "A-ä");
  CHECK(key_of("9007199254740993") == "9007199254740993");
  CHECK(key_of('"' + longest + '"') == longest);
  CHECK(key_of('"' + longest + "k\"") == "bad_arguments");
  for (const char* bad : {"null", "true", "[]", "{}", R"("a\nb")"}) {
    CHECK(key_of(bad) == "bad_arguments");
  }
}

TEST_CASE("K1 Q1: a job has an admission only if it or its workflow asks for one") {
  CHECK_FALSE(parse_job(R"({"steps":[],"delay":"0s"})", {}).definition.admission);
  CHECK(admission_of(R"({"run_at":"2030-01-01T00:30:00.25-01:30"})").run_at ==
        text::parse_instant("2030-01-01T02:00:00.25Z"));
  CHECK(admission_of(R"({"workflow":"in_a","delay":"2h"})") ==
        Admission{.delay = 2h, .queue = "a"});
  CHECK(admission_of(R"({"workflow":"in_a","queue":"b"})") == Admission{.queue = "b"});
}

TEST_CASE("K1 Q1: bad start times and unknown or nested queues are refused at submit") {
  const Refusals rows{
      {R"({"run_at":"2030-02-30T00:00:00Z"})", "bad_time /run_at"},
      {R"({"run_at":"2030-01-01T00:00:00"})", "bad_time /run_at"},
      {R"({"run_at":"9999-01-01T00:00:00Z"})", "out_of_range /run_at"},
      {R"({"delay":"1s","run_at":"2030-01-01T00:00:00Z"})", "not_allowed /delay"},
      {R"({"queue":""})", "bad_name /queue"},
      {R"({"workflow":"lost"})", "unknown_queue /queue"},
      {R"({"workflow":"in_a","queue":"keyed"})", "bad_queue_key /args"},
      {R"({"workflow":"in_a","queue":"keyed","args":{"n":1}})", "0 problems"},
      {R"({"steps":[{"id":"s","workflow":"lost"}]})",
       "unknown_queue /steps/0/workflow in lost@1, /queue"},
      {R"({"queue":"a","steps":[{"id":"s","step":"t","catch":{"workflow":"via"}}]})",
       "nested_queue /steps/0/catch/workflow in via@1, /steps/0/workflow in in_b@1, /queue"},
      {R"({"queue":"b","steps":[{"id":"s","workflow":"via"}]})", "0 problems"},
      {R"({"steps":[{"id":"s","workflow":"in_a"},{"id":"u","workflow":"in_b"}]})", "0 problems"}};
  for (const auto& [job, problem] : rows) {
    INFO(job);
    CHECK_THAT(sole_problem(problems_at_submit(job)), Catch::StartsWith(problem));
  }
}

}  // namespace
}  // namespace stepd::engine
