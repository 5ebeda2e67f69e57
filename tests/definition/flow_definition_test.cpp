#include <catch2/catch.hpp>
#include <map>
#include <string>
#include <vector>

#include "host/core/definition/document.hpp"
#include "host/core/definition/job_parser.hpp"
#include "model/flow.hpp"

namespace stepd::engine {
namespace {

std::optional<WorkflowText> stored_workflow(const WorkflowName& name) {
  const std::map<std::string, std::string> stored{
      {"one", R"({"name":"one","steps":[{"id":"a","step":"t"}]})"},
      {"typed", R"({"name":"typed","tags":{"who":{"$ref":"/args/who"}},
          "args_schema":{"type":"object","required":["who"],"properties":{"n":{"default":2}}},
          "steps":[{"id":"a","step":"t","args":{"n":{"$cel":"args.n + 1"}}}]})"},
      {"final", R"({"name":"final","steps":[{"id":"a","step":"t","pivot":true}]})"},
      {"tidy", R"({"name":"tidy","steps":[{"id":"a","step":"t"}],"finally":{"step":"t"}})"},
      {"nosy", R"({"name":"nosy","steps":[{"id":"b","output":{"$ref":"/steps/a/output"}}]})"},
      {"ping", R"({"name":"ping","steps":[{"id":"a","workflow":"pong"}]})"},
      {"pong", R"({"name":"pong","steps":[{"id":"a","workflow":"ping"}]})"}};
  const auto found = stored.find(name.name);
  if (found == stored.end() || name.version > 1) return std::nullopt;
  return WorkflowText{1, text::JsonText(found->second)};
}

Validated submitted(const std::string& job, const Limits& limits = {}) {
  ParsedJob parsed = parse_job(job, limits, stored_workflow);
  if (!parsed.problems.empty()) return {{}, std::move(parsed.problems), {}};
  Catalogue catalogue;
  catalogue.types["t"] = {.name = "t"};
  catalogue.types["function"] = {.name = "function", .is_function = true};
  return validate(std::move(parsed.definition), catalogue, {}, limits);
}

std::string job_with(const std::string& steps) {
  return R"({"expressions":true,"args":{"n":1},"steps":[)" + steps + "]}";
}

/// "CODE POINTER MESSAGE" of each, in lines.
std::string lines_of(const std::vector<text::Problem>& problems) {
  std::string lines;
  for (const auto& [code, pointer, message] : problems) {
    lines.append(code).append(" ").append(pointer).append(" ").append(message).append("\n");
  }
  return lines;
}

struct Expected {
  std::string input;
  std::string refusal{};  // how its only problem begins; empty: it is accepted
};

void check_jobs(const std::vector<Expected>& table) {
  for (const auto& [job, refusal] : table) {
    const Validated validated = submitted(job);
    INFO(job << "\n" << lines_of(validated.problems));
    CHECK(validated.problems.size() == (refusal.empty() ? 0U : 1U));
    CHECK(lines_of(validated.problems).starts_with(refusal));
  }
}

void check_steps(std::vector<Expected> table) {
  for (Expected& row : table) row.input = job_with(row.input);
  check_jobs(table);
}

/// Each input is the fields of a job's only step.
void check_fields(std::vector<Expected> table) {
  for (Expected& row : table) row.input = R"({"id":"a",)" + row.input + "}";
  check_steps(std::move(table));
}

std::string resolved(const JobDefinition& job, std::string_view json) {
  const Resolution result = resolve_template(json, {.job = job});
  const auto* error = std::get_if<Error>(&result);
  return error ? error->code : std::get<text::JsonText>(result).text();
}

std::string nested(int depth) {
  if (depth == 0) return R"({"id":"a","step":"t"})";
  return R"({"id":"a","steps":[)" + nested(depth - 1) + "]}";
}

TEST_CASE("F2: a malformed condition or body is refused where it stands") {
  check_fields({
      {R"("if":true,"step":"t","else":{"if":"args.n > 1","output":1,"else":{"workflow":"one"}})"},
      {R"("if":"","step":"t")", "bad_expression /steps/0/if must not be empty"},
      {R"("if":1,"step":"t")", "wrong_type /steps/0/if must be a string: an expression"},
      {R"("if":"args.n >","step":"t")",
       "bad_expression /steps/0/if is not a valid expression at position"},
      {R"-("if":"frobnicate(args.n) > 1","step":"t")-", "bad_expression /steps/0/if"},
      {R"("step":"t","if":"')" + std::string(4096, 'x') + R"(' == ''")",
       "bad_expression /steps/0/if"},
      {R"("if":"arg.n > 1","step":"t")",
       R"(bad_reference /steps/0/if refers to "arg.n", but the variables here are)"},
      {R"("if":"job.name == ''","step":"t")", "bad_reference /steps/0/if"},
      {R"("if":"steps.a.output","step":"t")", "not_before /steps/0/if"},
      {R"("step":"t","else":{"step":"t"})", "not_allowed /steps/0/else needs an if beside it"},
      {R"("if":true,"step":"t","else":{})", "missing_member /steps/0/else needs a body"},
      {R"("if":true,"step":"t","else":{"step":"t","pivot":true})",
       "unknown_member /steps/0/else/pivot is not a field of an else"},
      {R"("if":true,"step":"t","else":{"if":"(","step":"t"})", "bad_expression /steps/0/else/if"},
      {R"("step":"t","workflow":"one")", "not_allowed /steps/0/workflow is a second body"},
      {R"("workflow":"one","heartbeat":"1s")",
       "not_allowed /steps/0/heartbeat applies to one step"},
      {R"("output":1,"args":{})", "not_allowed /steps/0/args needs a step or a workflow"},
      {R"("steps":[])", "no_steps /steps/0/steps must hold at least one step"},
      {R"("fail":{"message":"m"})", "missing_member /steps/0/fail/code"},
      {R"("fail":{"code":7})", "wrong_type /steps/0/fail/code must be a string"},
      {R"("fail":{"code":"c"},"output":1)", "not_allowed /steps/0/output cannot be combined"},
  });
}

TEST_CASE("F2: a choice records the first true branch and at most 1 KiB of what it read") {
  std::string args = R"({"n":7,"long":")" + std::string(300, 'x') + '"';
  std::string many = "true";
  for (int count = 0; count < 40; ++count) {
    const std::string name = "field" + std::to_string(count);
    args.append(",\"").append(name).append("\":\"").append(50, 'y').append("\"");
    many.append(" && args.").append(name).append(" != ''");
  }
  const JobDefinition job{.args = text::JsonText(args + '}')};
  const auto choice = [&job](std::vector<std::string_view> conditions) {
    return std::get<Choice>(choose(conditions, {.job = job}).result);
  };

  CHECK(choice({"has(args.card)", "args.n > 5", "args.missing"}) ==
        Choice{1, text::JsonText(R"-({"has(args.card)":false,"args.n":7})-")});
  CHECK(choice({"args.long == ''"}) ==
        Choice{std::nullopt, text::JsonText(R"-({"args.long":"(302 bytes)"})-")});
  CHECK(choice({many}).values.view().size() <= 1024);
  CHECK(choice({many}).values.view().size() > 900);
  CHECK(std::holds_alternative<Error>(evaluate_condition("args.n", {.job = job})));
}

TEST_CASE("F3: a reference to a step that may be skipped needs a fallback or the same if") {
  const std::string maybe = R"({"id":"a","if":"args.n > 1","step":"t"},{"id":"b",)";
  const std::string use = R"("step":"t","args":{"x":{"$ref":"/steps/a/output"}})";
  check_steps({
      {maybe + use + "}", R"(may_be_skipped /steps/1/args/x refers to "/steps/a/output", but the )"
                          R"(step "a" may be skipped: add a "$default")"},
      {maybe + R"("output":{"$cel":"steps.a.output"}})",
       R"-(may_be_skipped /steps/1/output refers to "steps.a.output", but the step "a" may be )-"
       R"-(skipped: test it with has(steps.a.output))-"},
      {maybe + R"("output":{"$ref":"/steps/a/output","$default":0}})"},
      {maybe + R"-("output":{"$cel":"has(steps.a.output) ? steps.a.output : 0"}})-"},
      {maybe + R"("if":"args.n > 1",)" + use + "}"},
      {maybe + R"-("if":"has(steps.a.output)",)-" + use + "}"},
      {maybe + R"("if":"args.n > 2",)" + use + "}", "may_be_skipped /steps/1/args/x"},
      {maybe + R"("if":"args.n > 1","steps":[{"id":"c",)" + use + "}]}"},
      {maybe + R"("steps":[{"id":"c",)" + use + "}]}", "may_be_skipped /steps/1/steps/0/args/x"},
      {maybe + R"("if":"args.n > 1","output":0,"else":{)" + use + "}}",
       "may_be_skipped /steps/1/else/args/x"},
      {R"({"id":"a","if":"args.n > 1","step":"t","else":{"output":0}},{"id":"b",)" + use + "}"},
  });
}

TEST_CASE("F3: a missing argument is accepted only with a fallback or under if or else or catch") {
  const std::string use = R"("step":"t","args":{"x":{"$ref":"/args/card"}})";
  check_fields({
      {use, R"(bad_reference /steps/0/args/x refers to "/args/card", and the job's args hold no)"},
      {R"("for_each":"[1]",)" + use, "bad_reference /steps/0/args/x"},
      {R"("output":{"$ref":"/args/card","$default":null})"},
      {R"-("if":"has(args.card)",)-" + use},
      {R"("if":"args.n > 1","output":0,"else":{)" + use + "}"},
      {R"("step":"t","catch":{"steps":[{"id":"b",)" + use + "}]}"},
      {R"("output":{"$ref":"/args/n","$default":{"$ref":"/args/card"}})",
       "bad_reference /steps/0/output/$default"},
      {R"("output":{"$ref":"/args/n","other":1})", "bad_reference /steps/0/output"},
      {R"("step":"t","args":{"x":{"$ref":"/args/n","$default":{"$secret":"s"}}})",
       R"(bad_reference /steps/0/args/x "$default" cannot hold a secret)"},
  });
}

TEST_CASE("F3: a default replaces only a value that is missing") {
  const JobDefinition job{.args = text::JsonText(R"({"n":1,"nothing":null})")};

  CHECK(resolved(job, R"({"$ref":"/args/n","$default":2})") == "1");
  CHECK(resolved(job, R"({"$ref":"/args/nothing","$default":2})") == "null");
  CHECK(resolved(job, R"({"$default":[{"$ref":"/args/n"}],"$ref":"/args/m"})") == "[1]");
  CHECK(resolved(job, R"({"$default":2})") == R"({"$default":2})");
  CHECK(resolved(job, R"({"$ref":"/args/m"})") == "unresolved_reference");
}

TEST_CASE("F4 F5: a malformed loop is refused where it stands") {
  const std::string each = R"("step":"t","for_each":"[1]",)";
  const std::string until = R"("step":"t","until":"output == previous",)";
  check_fields({
      {each + R"("parallel":1000,"as":"line","args":{"x":{"$cel":"line + index"}})"},
      {each + R"("parallel":0)",
       "out_of_range /steps/0/parallel must be a whole number from 1 to 1000"},
      {each + R"("parallel":1001)", "out_of_range /steps/0/parallel"},
      {each + R"("parallel":1.5)", "out_of_range /steps/0/parallel"},
      {each + R"("parallel":"2")", "wrong_type /steps/0/parallel"},
      {each + R"("as":"args")", "bad_name /steps/0/as must be an identifier"},
      {each + R"("as":"a.b")", "bad_name /steps/0/as"},
      {each + R"("as":"line","args":{"x":{"$ref":"/item"}})", "bad_reference /steps/0/args/x"},
      {each + R"("if":"item > 0")", "bad_reference /steps/0/if"},
      {each + R"("until":"true","times_max":1)", "not_allowed /steps/0/until cannot be combined"},
      {R"("step":"t","for_each":"[item]")", "bad_reference /steps/0/for_each"},
      {R"("step":"t","parallel":2)", "not_allowed /steps/0/parallel needs a for_each beside it"},
      {until + R"("times_max":3,"every":"1s","initial":{"$ref":"/args/n"})"},
      {until + R"("every":"1s")", "missing_member /steps/0/times_max is required with until"},
      {until + R"("times_max":0)", "out_of_range /steps/0/times_max"},
      {until + R"("times_max":1,"every":"soon")", "bad_span /steps/0/every"},
      {until + R"("times_max":1,"initial":{"$ref":"/previous"})", "bad_reference /steps/0/initial"},
      {until + R"("times_max":1,"args":{"x":{"$ref":"/output"}})", "bad_reference /steps/0/args/x"},
      {R"("step":"t","every":"1s")", "not_allowed /steps/0/every needs an until beside it"},
  });
}

TEST_CASE("F6: a malformed catch is refused where it stands") {
  const std::string with = R"("step":"t","catch":)";
  check_fields({
      {with + R"({"codes":["no"],"in_doubt":true,"fail":{"$ref":"/error"}})"},
      {with + "1", "wrong_type /steps/0/catch must be an object"},
      {with + R"({"codes":["no"]})", "missing_member /steps/0/catch needs a body"},
      {with + R"({"codes":[],"output":0})", "not_allowed /steps/0/catch/codes must not be empty"},
      {with + R"({"codes":["no","deadline"],"output":0})",
       "not_allowed /steps/0/catch/codes/1 cannot be caught"},
      {with + R"({"codes":["cancelled"],"output":0})", "not_allowed /steps/0/catch/codes/0"},
      {with + R"({"if":true,"output":0})", "unknown_member /steps/0/catch/if"},
      {with + R"({"output":0},"args":{"x":{"$ref":"/error"}})", "bad_reference /steps/0/args/x"},
  });
}

TEST_CASE("F7: unknown and recursive and oversized bodies are refused") {
  check_fields({
      {R"("workflow":"one@1")"},
      {R"("workflow":"one@2")", R"(unknown_workflow /steps/0/workflow names the workflow "one@2")"},
      {R"("workflow":"one@")", "bad_name /steps/0/workflow"},
      {R"("workflow":"ping")",
       "recursion /steps/0/workflow in ping, /steps/0/workflow in pong, "
       "/steps/0/workflow makes the workflow ping run itself"},
      {R"("workflow":"one","args":{"key":{"$secret":"s"}})",
       "not_allowed /steps/0/args/key names a secret"},
      {R"("step":"t"},{"id":"b","workflow":"nosy")", "unknown_step /steps/1/workflow in nosy@1,"},
  });
  check_jobs({{job_with(nested(8))},
              {job_with(nested(9)), "too_deep /steps/0/steps/0/steps/0"},
              {R"({"workflow":"one","args":{"key":{"$secret":"s"}}})",
               "not_allowed /args/key names a secret"}});

  const std::string twice = job_with(R"({"id":"a","workflow":"one"},{"id":"b","workflow":"one"})");
  CHECK(lines_of(submitted(twice, {.expanded_bytes_max = twice.size() + 60}).problems)
            .starts_with("too_large /steps/1/workflow brings the job with its sub-workflows"));
  CHECK(lines_of(submitted(twice, {.steps_max = 3}).problems)
            .starts_with("too_many_steps /steps/1/workflow"));
}

TEST_CASE("F7: an inline body is given only the outer values that it reads") {
  const Validated validated = submitted(R"({"expressions":true,
      "args":{"user":{"name":"Ada","card":"4111"},"list":[1,2],"large":"x"},"steps":[
      {"id":"a","step":"t"},{"id":"b","step":"t"},{"id":"c","for_each":"args.list","steps":[
        {"id":"b","output":{"$text":"${args.user.name} ${item.sku} ${has(args.coupon)}"}},
        {"id":"d","for_each":"[steps.b.output]","step":"t",
         "args":{"x":{"$ref":"/steps/a/output/id"},"y":{"$ref":"/item/inner"}}}]}]})");
  REQUIRE(lines_of(validated.problems).empty());
  const JobDefinition& job = validated.definition;
  const Document document{.job = job,
                          .output_of = [](StepIndex) { return R"({"id":7,"rest":8})"; },
                          .variables = {{"item", R"({"sku":"S","inner":1})"}, {"index", "0"}}};

  CHECK(project(document, job.steps[2].flow->branches[0].body.reads) ==
        R"({"args":{"user":{"name":"Ada"}},"item":{"sku":"S"},"steps":{"a":{"output":{"id":7}}}})");
  CHECK(job.steps[0].output_is_used);
  CHECK_FALSE(job.steps[1].output_is_used);
}

TEST_CASE("F8: a body may contain a pivot only in the pivot or after one that cannot be skipped") {
  const std::string pivot = R"({"id":"p","step":"t","pivot":true)";
  const std::string body = R"({"id":"a","workflow":"final")";
  check_steps({
      {body + "}", "pivot_in_body /steps/0 contains a pivot, so the job could not roll it back"},
      {body + R"(,"pivot":true})"},
      {body + R"(,"pivot":true,"for_each":"[1]"})", "pivot_in_body /steps/0"},
      {body + R"(,"pivot":true,"until":"true","times_max":1})", "pivot_in_body /steps/0"},
      {body + "}," + pivot + "}", "pivot_in_body /steps/0"},
      {pivot + "}," + body + R"(,"for_each":"[1]"})"},
      {pivot + R"(},{"id":"b","steps":[)" + body + "}]}"},
      {pivot + R"(,"if":"args.n > 0"},)" + body + "}", "pivot_in_body /steps/1"},
      {pivot + R"(,"if":"args.n > 0","else":{"step":"t"}},)" + body + "}"},
      {R"({"id":"b","pivot":true,"steps":[)" + body + "}]}", "pivot_in_body /steps/0/steps/0"},
      {R"({"id":"b","step":"t","catch":{"workflow":"final"}})", "pivot_in_body /steps/0/catch"},
  });
}

TEST_CASE("F9: expressions are data with a warning unless the job or its workflow enables them") {
  const std::string args = R"({"x":{"$cel":"args.n + 1"},"y":{"$text":"n=${args.n}"}})";
  const std::string steps = R"({"id":"a","step":"t","args":)" + args + "}";

  const Validated off = submitted(R"({"args":{"n":1},"steps":[)" + steps + "]}");
  const Validated on = submitted(job_with(steps));

  REQUIRE(off.warnings.size() == 2);
  CHECK(lines_of(off.warnings).starts_with("expressions_off /steps/0/args/x is an expression"));
  CHECK_FALSE(off.definition.steps.at(0).args_have_references);
  CHECK(resolved(off.definition, args) == args);
  CHECK(on.warnings.empty());
  CHECK(resolved(on.definition, args) == R"({"x":2,"y":"n=1"})");
  CHECK(resolved(on.definition, R"({"$literal":{"$cel":"1"}})") == R"({"$cel":"1"})");
  CHECK(submitted(R"({"workflow":"one"})").definition.expressions);
  check_jobs(
      {{R"({"steps":[{"id":"a","step":"t","args":{"$cel":"(","other":{"$text":1}}}]})"},
       {R"({"steps":[{"id":"a","step":"t","if":"1 < 2"}]})"},
       {job_with(R"({"id":"a","output":{"$cel":"1","other":2}})"),
        R"(bad_reference /steps/0/output "$cel" must be a string and the only field)"},
       {job_with(R"({"id":"a","output":{"$text":"${"}})"), "bad_expression /steps/0/output"}});
}

TEST_CASE("G1: a malformed compensate is refused where it stands") {
  const std::string with = R"("step":"t","compensate":)";
  const std::string undo = R"({"step":"t"})";
  const std::string reads = R"("step":"t","args":{"x":{"$ref":"/output/id"}})";
  check_fields({
      {with + R"({"workflow":"tidy"},"for_each":[1],"catch":{)" + with + undo + "}"},
      {with + R"({"step":"t","args":{"x":{"$text":"${execute_key} ${args.n} ${job.id}"}}})"},
      {with + R"("t")", R"(wrong_type /steps/0/compensate must be an object: {"step")"},
      {with + "{}", "missing_member /steps/0/compensate needs a body: step, steps,"},
      {with + R"({"step":"t","pivot":true})", "unknown_member /steps/0/compensate/pivot"},
      {with + R"({"step":"t","only_if_done":1})", "wrong_type /steps/0/compensate/only_if_done"},
      {with + undo + R"(,"compensate_timeout":"1s")",
       "not_allowed /steps/0/compensate_timeout cannot be combined with compensate; set retry or"},
      {with + undo + R"(,"compensate_retry":{})", "not_allowed /steps/0/compensate_retry cannot"},
      {with + undo + R"(,"retry":{"attempts_max":"unlimited"})",
       "endless_saga_retry /steps/0/retry/attempts_max must be a number"},
      {R"("workflow":"one","compensate":)" + undo,
       "not_allowed /steps/0/compensate applies to one step type's calls; set it beside a step"},
      {R"("step":"function","compensate":)" + undo,
       "not_allowed /steps/0/compensate is beside a workflow function, which compensates its own "
       "operations; remove it"},
      {with + "{" + with + undo + "}",
       "not_allowed /steps/0/compensate contains a compensate, but a cleanup is never undone; "
       "remove the inner compensate"},
      {with + R"({"workflow":"final"})",
       "pivot_in_body /steps/0/compensate has a pivot, but a cleanup never rolls back; remove it"},
      {with + "{" + reads + "}",
       R"(may_lack_output /steps/0/compensate/args/x refers to "/output/id", but a call in doubt )"
       R"-(is compensated too, and has no output: add a "$default", test it with has(output.id))-"},
      {with + R"({"steps":[{"id":"b","output":{"$cel":"output.id"}}]},"catch":{"output":0})",
       "may_lack_output /steps/0/compensate/steps/0/output"},
      {with + R"-({"if":"has(output.other)",)-" + reads + "}", "may_lack_output"},
      {with + R"-({"if":"has(output.id)",)-" + reads + "}"},
      {with + R"({"only_if_done":true,)" + reads + "}"},
      {with + R"({"output":{"$ref":"/output/id","$default":0}})"},
      {with + R"-({"output":{"$cel":"has(output.id) ? output.id : 0"}})-"},
      {R"("step":"t","args":{"x":{"$ref":"/execute_key"}})", "bad_reference /steps/0/args/x"},
      {with + R"({"output":{"$ref":"/steps/b/output"}}},{"id":"b","step":"t")",
       "not_before /steps/0/compensate/output"},
      {with + R"({"output":{"$ref":"/steps/a/output"}})",
       R"(not_before /steps/0/compensate/output refers to "/steps/a/output", but in compensate)"},
  });
}

TEST_CASE("G2: a malformed finally is refused where it stands") {
  const auto job = [](const std::string& last, const std::string& more = "") {
    return R"({"expressions":true,"steps":[{"id":"a","step":"t"}],"finally":)" + last + more + "}";
  };
  const auto reading = [&job](const std::string& value) {
    return job(R"({"output":)" + value + "}");
  };
  check_jobs({
      {reading(R"({"$cel":"[outcome.state, outcome.error.code, outcome.output]"})")},
      {reading(R"({"$ref":"/steps/a/output","$default":0})")},
      {reading(R"({"$ref":"/steps/a/output"})"),
       R"(may_be_skipped /finally/output refers to "/steps/a/output", but finally also runs if )"
       R"(the step "a" has not succeeded: add a "$default")"},
      {reading(R"({"$cel":"outcome.status"})"),
       R"(bad_reference /finally/output refers to "outcome.status", but outcome has only the)"},
      {job("[]"), "wrong_type /finally must be an object"},
      {job("{}"), "missing_member /finally needs a body"},
      {job(R"({"id":"f","step":"t"})"), "unknown_member /finally/id is not a field of a finally"},
      {job(R"({"steps":[{"id":"p","step":"t","pivot":true}]})"),
       "pivot_in_body /finally has a pivot, but a cleanup never rolls back; remove it"},
      {job(R"({"step":"t","compensate":{"step":"t"}})"),
       "not_allowed /finally contains a compensate"},
      {job(R"({"step":"t"})", R"(,"output":{"$ref":"/steps/finally/output"})"),
       "not_before /output"},
      {R"({"steps":[{"id":"finally","step":"t"}]})"},
      {R"({"steps":[{"id":"finally","step":"t"}],"finally":{"step":"t"}})",
       R"(duplicate_step /finally runs as the step "finally", and another step has that id)"},
      {R"({"workflow":"tidy"})"},
      {R"({"workflow":"one","finally":{"step":"t"}})",
       "not_allowed /finally cannot be combined with workflow, which supplies it"},
  });
  check_fields({
      {R"("step":"t","finally":{"step":"t"})",
       "not_allowed /steps/0/finally needs steps beside it; put the body into steps"},
      {R"("steps":[{"id":"b","step":"t"}],"finally":{"output":{"$ref":"/item"}})",
       "bad_reference /steps/0/finally/output"},
      {R"("output":{"$ref":"/outcome/state"})", "bad_reference /steps/0/output"},
  });
  CHECK(lines_of(submitted(R"({"workflow":"tidy"})", {.steps_max = 1}).problems).empty());
}

TEST_CASE("G3: a malformed race is refused where it stands") {
  const auto against = [](const std::string& racer) {
    return R"("race":[{"id":"x","step":"t"},)" + racer + "]";
  };
  const std::string race = against(R"({"id":"y","workflow":"one","timeout":"1s"})");
  std::string crowd = R"({"id":"y","step":"t"})";
  for (int count = 3; count <= 100; ++count) {
    crowd.append(R"(,{"step":"t","id":"y)").append(std::to_string(count)).append("\"}");
  }
  check_fields({
      {race + R"(,"for_each":[1],"timeout":"1m","catch":{)" + race + "}"},
      {against(crowd)},
      {against(crowd + R"(,{"id":"z","step":"t"})"), "out_of_range /steps/0/race must hold from 2"},
      {R"("race":[{"id":"x","step":"t"}])", "out_of_range /steps/0/race must hold from 2 to 100"},
      {R"("race":{})", "wrong_type /steps/0/race must be a list of steps"},
      {against("1"), "wrong_type /steps/0/race/1 must be an object"},
      {against(R"({"step":"t"})"),
       "missing_member /steps/0/race/1/id is missing or empty; the win"},
      {against(R"({"id":"x","step":"t"})"),
       "duplicate_step /steps/0/race/1/id is the id of another step of this race; change one"},
      {against(R"({"id":"a b","step":"t"})"), "bad_name /steps/0/race/1/id may hold letters"},
      {against(R"({"id":"a b","steps":[{"id":"z","step":"t"}]})"), "bad_name /steps/0/race/1/id"},
      {against(R"({"id":"y","step":"t","after":["x"]})"), "unknown_member /steps/0/race/1/after"},
      {against(R"({"id":"y","output":{"$ref":"/steps/x/output"}})"),
       "unknown_step /steps/0/race/1/output"},
      {against(R"({"id":"y","step":"t","pivot":true})"),
       "pivot_in_body /steps/0/race/1/pivot is not allowed in a race, which rolls its losers back; "
       "put the pivot after the race"},
      {against(R"({"id":"y","workflow":"final"})"),
       "pivot_in_body /steps/0/race/1 has a pivot, but a race rolls its losers back; put it after"},
      {race + R"(,"pivot":true)", "pivot_in_body /steps/0/pivot is not allowed for a race"},
      {race + R"(,"pivot":true,"output":0)", "pivot_in_body /steps/0/pivot is not allowed"},
      {race + R"(,"step":"t")", "not_allowed /steps/0/race is a second body"},
      {race + R"(,"args":{})", "not_allowed /steps/0/args needs a step or a workflow"},
      {race + R"(,"retry":{})", "not_allowed /steps/0/retry applies to one step type's calls"},
  });
}

TEST_CASE("G4: a malformed timeout or list of catches or computed number is refused") {
  const std::string block = R"("workflow":"one","timeout":)";
  const std::string clauses = R"("step":"t","catch":[{"codes":["no"],"output":0},)";
  check_fields({
      {block + R"({"$ref":"/item"},"for_each":["1s",{"$text":"${args.n}s"}])"},
      {block + R"("0s")", "out_of_range /steps/0/timeout must be greater than zero"},
      {block + R"("soon")", "bad_span /steps/0/timeout"},
      {block + R"({"seconds":1})", "wrong_type /steps/0/timeout must be"},
      {block + R"({"$ref":"/args/missing"})", "bad_reference /steps/0/timeout"},
      {block + R"("1s","pivot":true)",
       "pivot_in_body /steps/0 has a pivot, but a timeout rolls the body back; put it after"},
      {R"("step":"t","pivot":true},{"id":"b","workflow":"final","timeout":"1s")",
       "pivot_in_body /steps/1 has a pivot, but a timeout"},
      {R"("output":1,"timeout":"1s")", "not_allowed /steps/0/timeout needs a step, steps, a"},
      {R"("step":"t","timeout":{"$ref":"/args/n"})",
       "wrong_type /steps/0/timeout must be a duration string beside step; for one from data, put"},
      {clauses + R"({"output":0},{"in_doubt":true,"fail":{"$ref":"/error"}}])"},
      {clauses + R"({"output":{"$ref":"/item"}}])", "bad_reference /steps/0/catch/1/output"},
      {clauses + "1]", "wrong_type /steps/0/catch/1 must be an object"},
      {clauses + R"({"in_doubt":true,"output":0},{"output":0}])",
       "not_allowed /steps/0/catch/2 never applies, because an earlier clause takes every error; "
       "put that one last"},
      {R"("step":"t","catch":[{"output":0},{"codes":["no"],"output":0}])",
       "not_allowed /steps/0/catch/1 never applies"},
      {R"("step":"t","catch":[])", "not_allowed /steps/0/catch must not be empty; leave it out"},
      {R"("step":"t","for_each":[{"$ref":"/item"}])", "bad_reference /steps/0/for_each/0"},
      {R"("step":"t","for_each":[{"$secret":"s"}])", "not_allowed /steps/0/for_each/0 names a"},
      {R"("step":"t","for_each":[1],"parallel":{"$ref":"/index"})",
       "bad_reference /steps/0/parallel"},
      {R"("step":"t","until":"true","times_max":{"$cel":"args.n"},"every":{"$cel":"("})",
       "bad_expression /steps/0/every"},
      {R"("step":"t","until":"true","times_max":{"n":1})", "wrong_type /steps/0/times_max"},
  });
}

TEST_CASE("R1: tags are resolved when the job is accepted and bad ones are refused") {
  const auto tagged = [](const std::string& tags) {
    return R"({"workflow":"typed","args":{"who":"Ada"},"tags":{)" + tags + "}}";
  };
  std::string many = R"("t":1)";
  for (int count = 0; count < 15; ++count) {
    many.append(",\"t").append(std::to_string(count)).append("\":1");
  }

  CHECK(submitted(tagged(R"("n":{"$ref":"/args/n"},"none":null)")).definition.tags.text() ==
        R"({"n":"2","who":"Ada"})");
  check_jobs({
      {tagged(R"("t":")" + std::string(600, 'x') + '"')},
      {tagged(R"("t":")" + std::string(601, 'x') + '"'), "bad_tag /tags/t must be a string or"},
      {tagged(R"("t":[1])"), "bad_tag /tags/t"},
      {tagged(R"("t":{"$ref":"/args/missing"})"), "bad_tag /tags/t"},
      {tagged(R"("t":{"$ref":"/steps/a/output"})"), "bad_reference /tags/t"},
      {tagged(R"("workflow":"w")"), "bad_name /tags/workflow is a tag that stepd sets itself"},
      {tagged(R"("a b":1)"), "bad_name /tags/a b is not a tag name"},
      {tagged(many), "too_many_tags /tags has more than 16 tags"},
  });
}

}  // namespace
}  // namespace stepd::engine
