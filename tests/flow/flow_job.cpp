#include <stdexcept>
#include <utility>

#include "host/core/definition/job_parser.hpp"
#include "tests/flow/flow_run.hpp"

namespace stepd::flow_tests {

using namespace engine;

Catalogue scripted_types() {
  Catalogue catalogue;
  catalogue.types["saga"] = {.name = "saga", .kind = StepKind::saga};
  catalogue.types["plain"] = {.name = "plain"};
  catalogue.types["pivot"] = {.name = "pivot"};
  catalogue.types["bare"] = {.name = "bare"};
  catalogue.types["replaced"] = {.name = "replaced", .kind = StepKind::saga};
  catalogue.types["undo"] = {.name = "undo"};
  return catalogue;
}

std::shared_ptr<const JobDefinition> accepted(const std::string& job,
                                              const std::map<std::string, std::string>& workflows) {
  const auto require_none = [&job](const std::vector<text::Problem>& problems) {
    if (problems.empty()) return;
    throw std::invalid_argument(problems[0].pointer + " " + problems[0].message + "\nin " + job);
  };
  ParsedJob parsed = parse_job(job, {}, [&workflows](const WorkflowName& name) {
    return std::optional(WorkflowText{1, text::JsonText(workflows.at(name.name))});
  });
  require_none(parsed.problems);
  Validated validated = validate(std::move(parsed.definition), scripted_types(), {}, {});
  require_none(validated.problems);
  return std::make_shared<const JobDefinition>(std::move(validated.definition));
}

}  // namespace stepd::flow_tests
