#include "host/core/rules/resolution.hpp"

#include <algorithm>
#include <boost/json/monotonic_resource.hpp>
#include <boost/json/value.hpp>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "base/json/completed.hpp"
#include "base/json/json_cursor.hpp"
#include "base/json/json_value.hpp"
#include "base/schema/schema.hpp"
#include "host/core/definition/field_reader.hpp"
#include "host/core/definition/step_graph.hpp"
#include "host/core/rules/job_state.hpp"
#include "model/left_out.hpp"
#include "model/names.hpp"

namespace stepd::engine {
namespace {

namespace json = boost::json;

Resolution items_of(const ForEach& loop, const Document& document, std::size_t bytes_max) {
  Resolution items = loop.is_template ? resolve_template(loop.items, document, bytes_max)
                                      : evaluate(loop.items, document);
  if (std::holds_alternative<Error>(items)) return items;
  const std::string_view list = std::get<text::JsonText>(items).view();
  const std::string about = "the for_each expression " + text::in_quotes(loop.items);
  const auto large = parse_stand_in(list);
  const bool is_list = large ? large->kind == StandIn::Kind::list : list.starts_with('[');
  if (!is_list) return Error{"bad_arguments", about + " must yield a list"};
  if (whole_size(list) > bytes_max) {
    return Error{"too_large", about + " yields more than " + std::to_string(bytes_max) +
                                  " bytes, the limit; loop over ids or pages instead"};
  }
  return items;
}

/// Numbers from data obey the limits of written ones (G4).
std::variant<LoopNumbers, Error> numbers_of(const Branch& branch, const Document& document) {
  LoopNumbers numbers = numbers_in(branch, "");
  if (branch.numbers.empty()) return numbers;
  Resolution resolved = resolve_template(branch.numbers.view(), document);
  if (auto* error = std::get_if<Error>(&resolved)) return std::move(*error);
  const Sent all{.text = std::get<text::JsonText>(resolved).view(), .place = {}};
  FieldReader reader;
  if (const Sent most = all.member("parallel")) {
    numbers.parallel = reader.count(most, flow_limits::parallel_max);
  }
  if (const Sent most = all.member("times_max")) {
    numbers.times_max = reader.count(most, flow_limits::times_max);
  }
  if (const Sent pause = all.member("every")) {
    numbers.every = reader.span(pause).value_or(Duration::zero());
  }
  const std::vector<text::Problem> problems = reader.take_problems();
  if (problems.empty()) return numbers;
  const std::string name = problems.front().pointer.substr(1);
  return Error{.code = "bad_arguments",
               .message = name + " yields " + std::string(all.member(name).text.substr(0, 60)) +
                          ", but " + problems.front().message};
}

constexpr std::string_view fixed_at_field = "fixed_at_us";

/// Returns an object with the time at which the outcome is fixed, and with those parts of the
/// variable `outcome` that `finally` reads (G2).
text::JsonText outcome_for(const Body& body, const JobState& job, std::size_t bytes_max) {
  std::vector<ValuePath> reads = body.reads;
  std::erase_if(reads, [](const ValuePath& path) { return path.front() != "outcome"; });
  const SettledState state = end_state_of(job);
  const Resolution result = state == SettledState::succeeded
                                ? job_output(job, bytes_max)
                                : Resolution(job.cause.value_or(Cause{}).error);
  const auto* error = std::get_if<Error>(&result);
  // A cleanup that tests `outcome.error` must not take a large result for a failure (F4).
  if (state == SettledState::succeeded && error != nullptr && error->code == output_left_out_code) {
    error = nullptr;
  }
  const auto* output = std::get_if<text::JsonText>(&result);
  std::string outcome = R"({"state":)" + text::in_quotes(name_of(state));
  outcome.append(R"(,"error":)").append(error != nullptr ? error_json(*error) : "null");
  outcome.append(R"(,"output":)")
      .append(output == nullptr || output->empty() ? "null" : output->view()) += '}';
  Document document = document_of(job);
  document.variables.push_back({.name = "outcome", .value = outcome});
  std::string args = project(document, reads);
  const std::string time = std::to_string(job.last_at.time_since_epoch().count());
  args.insert(1, text::in_quotes(fixed_at_field) + ':' + time + (args.size() > 2 ? "," : ""));
  return text::JsonText(std::move(args));
}

/// What stepd.flow is called with: the values that are evaluated once (F4, G2, G4).
Resolution flow_args(const JobState& job, StepIndex step, std::size_t bytes_max, TimePoint now) {
  const StepDefinition& definition = job.definition->steps[step];
  const Branch& branch = definition.flow->branches[branch_of(job, step)];
  if (definition.is_finally) return outcome_for(branch.body, job, bytes_max);
  const Document document = document_of(job, now);
  auto numbers = numbers_of(branch, document);
  if (auto* error = std::get_if<Error>(&numbers)) return std::move(*error);
  Resolution items =
      branch.for_each ? items_of(*branch.for_each, document, bytes_max) : Resolution();
  if (std::holds_alternative<Error>(items)) return items;
  return loop_arguments(branch, std::get<LoopNumbers>(numbers),
                        std::get<text::JsonText>(items).view());
}

Error bad_arguments(const std::vector<text::Problem>& problems) {
  json::array details;
  for (const text::Problem& problem : problems) {
    details.push_back(
        {{"code", problem.code}, {"pointer", problem.pointer}, {"message", problem.message}});
  }
  const text::Problem& first = problems.front();
  const std::string more =
      problems.size() == 1 ? "" : " (and " + std::to_string(problems.size() - 1) + " more)";
  return {.code = "bad_arguments",
          .message = "the arguments do not fit the step type: " +
                     (first.pointer.empty() ? "they" : first.pointer) + " " + first.message + more,
          .details = text::JsonText(text::text_of(details))};
}

}  // namespace

/// A text with a secret fits as a secret does.
Resolution fitted_args(text::JsonText args, const text::StepSchema& schema,
                       const JobDefinition& job, StepIndex step) {
  json::monotonic_resource memory;
  json::value value = text::value_of(args.view(), &memory);
  text::SchemaCheck how{.stand_ins_fit = text::has_stand_in(args.view())};
  for (const SecretUse& use : job.secrets) {
    if (use.step != step) continue;
    how.secrets_fit = true;
    json::error_code absent;
    if (json::value* place = value.find_pointer(use.pointer, absent)) {
      place->emplace_object()["$secret"] = use.name;
    }
  }
  const text::SchemaVerdict verdict = text::check_and_complete(value, schema, how);
  if (!verdict.problems.empty()) return bad_arguments(verdict.problems);
  return verdict.completed ? text::JsonText(text::completed(args.view(), value)) : std::move(args);
}

Document document_of(const JobState& job, TimePoint now) {
  return {.job = *job.definition,
          .id = job.id,
          .output_of = [&job](StepIndex step) { return job.steps[step].output.view(); },
          .now = std::max(now, job.last_at)};
}

Resolution resolve_args(const JobState& job, StepIndex step, const text::StepSchema& args_schema,
                        std::size_t bytes_max, TimePoint now) {
  const StepDefinition& definition = job.definition->steps[step];
  if (definition.flow) return flow_args(job, step, bytes_max, now);
  Document document = document_of(job, now);
  document.names_secrets = std::ranges::count(job.definition->secrets, step, &SecretUse::step) > 0;
  if (job.definition->escapes_insertions) document.sites = syntax_sites(definition);
  Resolution args =
      definition.args_have_references
          ? resolve_template(definition.args.view(), document, bytes_max)
          : Resolution(definition.args.empty() ? text::JsonText("{}") : definition.args);
  if (args_schema.empty() || std::holds_alternative<Error>(args)) return args;
  return fitted_args(std::get<text::JsonText>(std::move(args)), args_schema, *job.definition, step);
}

bool has_effective_finally(const JobState& job) {
  const auto last = finally_of(*job.definition);
  if (!last) return false;
  const Body& body = job.definition->steps[*last].flow->branches.front().body;
  if (!body.job || body.job->steps.size() != 1 || !may_be_skipped(body.job->steps.front())) {
    return true;
  }
  const text::JsonText args = outcome_for(body, job, Limits{}.args_bytes_max);
  Document document = document_of(job);
  document.variables.push_back({.name = "outcome", .value = text::child(args.view(), "outcome")});
  document.now.reset();
  const Chosen chosen = choose(conditions_of(body.job->steps.front()), document);
  const auto* choice = std::get_if<Choice>(&chosen.result);
  return choice == nullptr || choice->branch.has_value();
}

Resolution job_output(const JobState& job, std::size_t bytes_max) {
  if (!job.definition->output.empty()) {
    Document document = document_of(job);
    const auto step = job.ending ? finally_of(*job.definition) : std::nullopt;
    const std::string time(step ? text::child(args_of(job, *step).view(), fixed_at_field) : "");
    if (!time.empty()) document.now = TimePoint(Duration(std::stoll(time)));
    return resolve_template(job.definition->output.view(), document, bytes_max);
  }
  const std::vector<StepIndex> last = last_steps(job.definition->steps);
  if (last.size() == 1 && job.steps[last.front()].is_output_left_out) return output_left_out();
  return last.size() == 1 ? job.steps[last.front()].output : text::JsonText();
}

}  // namespace stepd::engine
