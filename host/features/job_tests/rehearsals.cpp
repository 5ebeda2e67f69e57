#include <algorithm>
#include <boost/json.hpp>
#include <map>
#include <utility>

#include "base/http/text.hpp"
#include "base/json/json_check.hpp"
#include "base/json/json_cursor.hpp"
#include "base/json/json_pointer.hpp"
#include "base/json/json_value.hpp"
#include "base/schema/schema.hpp"
#include "host/core/definition/job_parser.hpp"
#include "host/core/definition/queue_check.hpp"
#include "host/features/audited.hpp"
#include "host/features/definitions/named_jobs.hpp"
#include "host/features/job_refused.hpp"
#include "host/features/jobs/render.hpp"
#include "host/features/routes.hpp"
#include "host/testing/job_simulator/called_code.hpp"
#include "host/testing/job_simulator/example_outputs.hpp"
#include "host/testing/job_simulator/flow_paths.hpp"
#include "host/testing/job_simulator/rehearsal.hpp"
#include "model/names.hpp"

namespace stepd::http {
namespace {

/// Beyond that the paths alone would fill the memory.
constexpr std::size_t steps_rehearsed_max = 200;

using rehearsal::CalledCode;
using rehearsal::PathResult;
using rehearsal::Paths;
using rehearsal::RehearsalSetting;
using rehearsal::Rehearsed;
using rehearsal::Verdict;

[[noreturn]] void refuse_job(std::string code, std::string pointer, std::string message) {
  throw Refusal(job_refused({{std::move(code), std::move(pointer), std::move(message)}}));
}

struct Asked {
  std::string path;  // empty: all
  std::map<std::string, text::JsonText> outputs;
  bool real = false;
  bool only_count = false;
};

/// The steps' code, for one test.
class Entered {
 public:
  explicit Entered(CalledCode& code) : code_(code) {
    if (code_.enter()) return;
    refuse(409, "test_under_way",
           "another test has the steps' own code called, or a call of it has not returned: try "
           "again when it is over (a call that never returns ends with the daemon)");
  }
  ~Entered() { code_.leave(); }
  Entered(const Entered&) = delete;
  Entered& operator=(const Entered&) = delete;

 private:
  CalledCode& code_;
};

/// What stands in the body beside the job.
Asked asked_in(std::string_view body, std::size_t depth_max) {
  if (const auto fault = text::find_fault(body, depth_max)) {
    refuse(400, fault->code,
           "around the job (there can be one only) the body is no JSON: " + fault->message);
  }
  Asked asked;
  text::JsonCursor cursor(body);
  cursor.open();
  while (cursor.more()) {
    const std::string name = text::unquoted(cursor.key());
    const std::string_view value = cursor.take();
    const auto kind = text::JsonCursor(value).kind();
    if (name == "path" && kind == text::JsonCursor::Kind::string) {
      asked.path = text::unquoted(value);
    } else if (name == "outputs" && kind == text::JsonCursor::Kind::object) {
      text::JsonCursor outputs(value);
      outputs.open();
      while (outputs.more()) {
        std::string step = text::unquoted(outputs.key());
        asked.outputs[std::move(step)] = text::JsonText(std::string(outputs.take()));
      }
    } else if (name == "real" && kind == text::JsonCursor::Kind::boolean) {
      asked.real = value == "true";
    } else if (name == "only_count" && kind == text::JsonCursor::Kind::boolean) {
      asked.only_count = value == "true";
    } else if (name != "job") {
      refuse(422, "unknown_field",
             in_quotes(name) +
                 " is no member of a test, or of another type: it has job (a job), path (a text), "
                 "outputs (an object of outputs by step), real and only_count (true or false)");
    }
  }
  return asked;
}

engine::JobDefinition job_in(const Scope& scope, std::string_view body, const std::string& tenant,
                             const engine::Catalogue& catalogue,
                             std::vector<text::Problem>& warnings) {
  const bool is_object = text::JsonCursor(body).kind() == text::JsonCursor::Kind::object;
  const std::string_view job = is_object ? text::child(body, "job") : std::string_view{};
  if (job.empty()) {
    refuse(422, "missing_field", "a test is an object with the member job: the job to be tested");
  }
  engine::ParsedJob parsed = parse_draft(scope, tenant, job);
  if (!parsed.problems.empty()) throw Refusal(job_refused(std::move(parsed.problems)));
  if (parsed.definition.transaction) {
    refuse_job(
        "not_allowed", "/transaction",
        "must be left out of a test, which has no database that could answer; put an example "
        "where the job refers to /steps/transaction/output");
  }
  parsed.definition.tenant = tenant;
  if (parsed.definition.workflow && parsed.definition.args.empty()) {
    parsed.definition.args = text::JsonText("{}");
  }
  engine::Validated validated = validate_draft(scope, std::move(parsed), catalogue);
  if (!validated.problems.empty()) throw Refusal(job_refused(std::move(validated.problems)));
  for (const text::Problem& warning : validated.warnings) {
    if (warning.code != engine::unknown_step_type_code) continue;
    refuse_job(warning.code, warning.pointer,
               warning.message + "; what it does can only be played once it is loaded");
  }
  const std::size_t steps = rehearsal::steps_with_bodies(validated.definition);
  if (steps > steps_rehearsed_max) {
    refuse_job("too_many_steps", "/steps",
               "a job of " + std::to_string(steps) + " steps has too many paths: up to " +
                   std::to_string(steps_rehearsed_max) + " steps can be tested");
  }
  warnings = std::move(validated.warnings);
  return engine::without_admission(std::move(validated.definition));
}

[[noreturn]] void refuse_unknown_step(const std::string& id, std::string_view more = {}) {
  refuse_job("unknown_step", text::pointer_to("/outputs", id),
             "there is an output for step " + in_quotes(id) + ", and the job has no such step" +
                 std::string(more));
}

void check_output(const engine::StepType* type, const std::string& id,
                  const text::JsonText& given) {
  if (type == nullptr || type->output_schema.empty()) return;
  boost::json::value value = text::value_of(given.view());
  const text::SchemaVerdict verdict = text::check_and_complete(value, type->output_schema, {});
  if (verdict.problems.empty()) return;
  const text::Problem& problem = verdict.problems.front();
  refuse_job("output_does_not_fit", text::pointer_to("/outputs", id) + problem.pointer,
             "the output given for step " + in_quotes(id) + " does not fit the schema of " +
                 type->name + ": " + problem.message);
}

void take_output(RehearsalSetting& setting, const std::string& id, const text::JsonText& given) {
  const auto step = engine::find_step(*setting.job, id);
  if (!step) refuse_unknown_step(id);
  check_output(setting.catalogue->find(setting.job->steps[*step].type), id, given);
  setting.outputs[*step] = given;
}

/// An output is given for a step's address, or for all steps with one id; the address wins.
rehearsal::JsonByAddress outputs_by_address(const Asked& asked, const rehearsal::JobTree& tree,
                                            const engine::Catalogue& catalogue) {
  rehearsal::JsonByAddress outputs;
  for (const auto& [name, given] : asked.outputs) {
    bool is_known = false;
    for (const rehearsal::JobNode& node : tree.nodes()) {
      for (const engine::StepDefinition& step : node.job->steps) {
        const std::string address = rehearsal::step_address(node.address, step.id);
        if (step.flow || (name != address && name != step.id)) continue;
        is_known = true;
        if (name != address && asked.outputs.contains(address)) continue;
        check_output(catalogue.find(step.type), name, given);
        outputs[address] = given;
      }
    }
    if (!is_known) refuse_unknown_step(name, " with a step type; for a body, name a step in it");
  }
  return outputs;
}

api::PathResult shown_result(const PathResult& result, const StepIds& of_job) {
  api::PathResult shown{.path = result.path,
                        .verdict = std::string(rehearsal::name_of(result.verdict)),
                        .ended = std::string(engine::name_of(result.ended)),
                        .calls = result.calls,
                        .took = to_text(result.took),
                        .remarks = result.remarks};
  if (result.rows.empty()) return shown;
  const StepIds steps = result.steps.empty() ? of_job : StepIds{result.steps};
  auto& journal = shown.journal.emplace();
  for (const engine::JournalRow& row : result.rows) {
    journal.push_back(shown_row(row.number, row.at, row.entries, steps));
  }
  return shown;
}

Rehearsed rehearse(const RehearsalSetting& setting, const std::string& name) {
  if (name.empty()) return rehearsal::rehearse(setting);
  const Paths paths(*setting.job);
  const auto path = paths.parse(name);
  if (!path) {
    refuse(422, "unknown_path",
           in_quotes(name) +
               " is no path of this job: a path is STEP:MISHAP, or "
               "STEP:MISHAP,STEP.compensate:MISHAP, or all_well (without a path all are listed)");
  }
  const std::string why_not = paths.why_not(*path);
  if (!why_not.empty()) {
    refuse(422, "no_such_path", "there is no path " + in_quotes(name) + ": " + why_not);
  }
  return {.results = {rehearsal::rehearse(setting, paths, *path)}, .paths = 1};
}

/// A test has no workers and no slots, so it plays their types like those of a local plugin. It
/// plays a workflow function as one saga step, without its operations.
engine::Catalogue with_simulated_workers(engine::Catalogue catalogue) {
  catalogue.connectors.clear();  // No request of a simulated call outlives it (C8).
  for (auto& [name, type] : catalogue.types) {
    if (std::exchange(type.is_function, false)) {
      type.kind = engine::StepKind::saga;
      catalogue.earlier.erase(name);
    }
    if (!type.is_of_workers()) continue;
    type.workers.labels.clear();
    type.module = {~type.module.value};  // A pool's hash would make a crash wait for a lease (U6).
    type.elsewhere = false;
    catalogue.earlier.erase(name);
  }
  return catalogue;
}

/// The types remain those of workers until the job is validated, because it may have `runs_on`.
std::shared_ptr<const engine::Catalogue> without_pools(engine::Catalogue catalogue) {
  for (auto& [name, type] : catalogue.types) type.pool = engine::PoolState::none;
  return std::make_shared<const engine::Catalogue>(std::move(catalogue));
}

/// All steps are real, except workflow functions and those whose outputs were given. It is refused
/// where this daemon calls no real steps.
void make_real(const Scope& scope, const Asked& asked, RehearsalSetting& setting) {
  if (scope.settings.real_steps == nullptr) {
    refuse(403, "real_steps_not_allowed",
           "this daemon does not call real step code in tests, because the side effects are real: "
           "on a daemon meant for testing, set real_steps = true under [rehearsal] in its "
           "configuration, or start it with --real-steps");
  }
  const auto catalogue = scope.host.catalogue();
  for (engine::StepIndex step = 0; step < setting.job->steps.size(); ++step) {
    const engine::StepDefinition& definition = setting.job->steps[step];
    if (asked.outputs.contains(definition.id)) continue;
    const engine::StepType* type = catalogue->find(definition.type);
    if (type != nullptr && type->is_function) continue;
    if (type != nullptr && type->is_of_workers()) {
      refuse(409, "step_type_of_workers",
             "workers serve the step type " + definition.type +
                 ", and a test with real steps cannot call a worker: give the step's output, or "
                 "test the job with simulated steps");
    }
    if (type != nullptr && type->elsewhere) {
      refuse(409, "step_type_elsewhere",
             "only other hosts have the step type " + definition.type +
                 ", and real steps run on the host that is asked: ask one of those, or give the "
                 "step's output (see: GET /v1/hosts)");
    }
    setting.real.insert(step);
  }
  setting.now = [&scope] { return scope.host.now(); };
}

std::uint64_t code_calls_in(const Rehearsed& rehearsed) {
  std::uint64_t calls = 0;
  for (const PathResult& result : rehearsed.results) calls += result.code_calls;
  return calls;
}

Rehearsed rehearse_as_asked(const Scope& scope, const Asked& asked, RehearsalSetting& setting) {
  if (asked.only_count && !asked.real) {
    refuse(422, "nothing_to_count",
           "only_count counts the calls of the steps' own code: it goes with real");
  }
  if (asked.real) make_real(scope, asked, setting);
  if (!asked.real || asked.only_count) return rehearse(setting, asked.path);
  const access::Deed deed{
      .tenant = setting.job->tenant, .verb = "test_job", .object = setting.job->name};
  demand(scope, access::Role::operate, deed);
  const Entered entered(*scope.settings.real_steps);
  Announced announced(scope, deed);
  setting.code = scope.settings.real_steps;
  Rehearsed rehearsed = announced.unless_refused([&] { return rehearse(setting, asked.path); });
  announced.conclude({.outcome = access::outcome_done});
  scope.settings.note("steps called in a test job=" + in_quotes(setting.job->name) +
                      " paths=" + std::to_string(rehearsed.results.size()) +
                      " calls=" + std::to_string(code_calls_in(rehearsed)));
  return rehearsed;
}

api::JobTest shown_test(const engine::JobDefinition& job, const Rehearsed& rehearsed) {
  api::JobTest test{.name = job.name,
                    .steps = job.steps.size(),
                    .paths = rehearsed.paths,
                    .played = rehearsed.results.size(),
                    .cut_short = unless_empty(rehearsed.cut_short),
                    .plain_run = unless_empty(rehearsed.plain_run)};
  for (const Verdict verdict :
       {Verdict::ok, Verdict::parked, Verdict::waits, Verdict::starts_jobs, Verdict::effect_stays,
        Verdict::bad_arguments, Verdict::step_at_fault, Verdict::broken}) {
    test.verdicts.emplace_back(
        rehearsal::name_of(verdict),
        std::ranges::count(rehearsed.results, verdict, &PathResult::verdict));
  }
  const StepIds steps = step_ids(job);
  for (const PathResult& each : rehearsed.results)
    test.results.push_back(shown_result(each, steps));
  for (const Paths::Omitted& each : rehearsed.omitted)
    test.omitted.push_back({each.path, each.why});
  return test;
}

Rehearsed rehearse_flow(const Scope& scope, const Asked& asked, RehearsalSetting& setting) {
  const rehearsal::JobTree tree(*setting.job);
  const rehearsal::FlowExamples examples = rehearsal::flow_examples(
      tree, *setting.catalogue, outputs_by_address(asked, tree, *setting.catalogue));
  if (asked.real || asked.only_count) {
    for (const engine::StepDefinition& step : setting.job->steps) {
      if (step.flow || step.compensation || !step.condition.empty()) {
        refuse(422, "real_with_control_flow",
               "step " + in_quotes(step.id) +
                   " has control flow, which a test with real steps does not support: test this "
                   "job with simulated steps, and its steps with real in a job of their own");
      }
      setting.outputs.push_back(examples.outputs.at(step.id));
    }
    return rehearse_as_asked(scope, asked, setting);
  }
  const rehearsal::FlowPaths paths(setting, tree, examples);
  if (asked.path.empty()) {
    Rehearsed all = paths.play_all();
    const bool fails =
        std::ranges::count(all.results, Verdict::bad_arguments, &PathResult::verdict) != 0;
    if (fails && examples.has_guesses) {
      all.remarks.emplace_back(
          "fields that no output schema describes were guessed; if a guess is wrong, give the "
          "step's output");
    }
    return all;
  }
  if (auto result = paths.play(asked.path)) return {.results = {*std::move(result)}, .paths = 1};
  if (const std::string why = paths.why_omitted(asked.path); !why.empty()) {
    refuse(422, "no_such_path", "there is no path " + in_quotes(asked.path) + ": " + why);
  }
  refuse(422, "unknown_path",
         in_quotes(asked.path) +
             " is no path of this job: paths look like all_well, STEP[if], STEP[3_iterations], "
             "STEP[catch] or STEP/INNER:refused (without a path all are listed)");
}

/// On what was made up, where it was, and on real steps.
std::vector<std::string> test_remarks(const RehearsalSetting& setting, const Rehearsed& rehearsed,
                                      std::vector<std::string> made_up) {
  std::vector<std::string> remarks;
  if (setting.real.empty()) remarks = std::move(made_up);
  remarks.insert(remarks.end(), rehearsed.remarks.begin(), rehearsed.remarks.end());
  return remarks;
}

}  // namespace

api::JobTest test_job(const Scope& scope, const api::TestJobRequest& request) {
  const std::string_view body = request.body_text;
  std::vector<text::Problem> warnings;
  const engine::Catalogue simulated = with_simulated_workers(*scope.host.catalogue());
  RehearsalSetting setting{.catalogue = without_pools(simulated),
                           .defaults = scope.settings.defaults,
                           .limits = scope.settings.limits};
  setting.job = std::make_shared<const engine::JobDefinition>(
      job_in(scope, body, request.tenant, simulated, warnings));
  const Asked asked = asked_in(body, scope.settings.limits.json_depth_max + 2);
  const bool has_flow = engine::uses_control_flow(*setting.job);
  rehearsal::ExampleOutputs made;
  if (!has_flow) {
    made = rehearsal::example_outputs(*setting.job, *setting.catalogue);
    setting.outputs = std::move(made.outputs);
    for (const auto& [step, output] : asked.outputs) take_output(setting, step, output);
  }
  const Rehearsed rehearsed =
      has_flow ? rehearse_flow(scope, asked, setting) : rehearse_as_asked(scope, asked, setting);

  api::JobTest test = shown_test(*setting.job, rehearsed);
  if (asked.real) test.code_calls = code_calls_in(rehearsed);
  test.remarks = test_remarks(setting, rehearsed, std::move(made.remarks));
  test.warnings = remarks_of(warnings);
  return test;
}

}  // namespace stepd::http
