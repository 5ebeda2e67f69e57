#pragma once

#include <string>
#include <string_view>

#include "tools/stepctl/client/job_reader.hpp"
#include "tools/stepctl/client/response.hpp"
#include "tools/stepctl/commands/commands.hpp"

namespace stepd::stepctl {

/// A job or a definition, and where it was read.
struct JobSource {
  std::string file{};  // empty: it was made from flags
  JobText job{};
  bool is_yaml = false;
};

/// The job that runs a stored workflow.
[[nodiscard]] JobSource named_job(const WorkflowChoice& workflow, Output& output);

/// Returns the job that a package would make from this step type, which the daemon has described.
[[nodiscard]] JobSource step_job(const api::StepType& type, const WorkflowChoice& choice,
                                 Output& output);

/// What `job plan` and `job test` send: the file's job or workflow, or without a file `named_job`.
[[nodiscard]] JobSource draft_job(const std::string& file, const WorkflowChoice& workflow,
                                  Output& output);

/// It has `kind: workflow`.
[[nodiscard]] bool is_workflow(const JobText& document);

/// "FILE:LINE: error: POINTER: MESSAGE"; `label` is the painted word.
[[nodiscard]] std::string finding_line(const JobSource& source, std::string_view pointer,
                                       const std::string& label, const std::string& message);

/// Returns the warnings, each after its file and line. `file` may be empty.
[[nodiscard]] std::string placed_warnings(const std::vector<api::Remark>& warnings,
                                          const std::string& file, const JobText& job,
                                          const Screen& screen);

/// As `refuse`, but for YAML with the line of each error.
ExitCode refuse_job(const Session& session, const Answer& answer, const JobSource& source,
                    const std::string& place = {});

}  // namespace stepd::stepctl
