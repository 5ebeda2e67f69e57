#include "tools/stepctl/commands/job_source.hpp"

#include <utility>
#include <vector>

#include "tools/stepctl/client/yaml_reader.hpp"
#include "tools/stepctl/commands/job_input.hpp"
#include "tools/stepctl/terminal/problem.hpp"

namespace stepd::stepctl {
namespace {

/// On one line, so that the lines of a document that gets them stay as they are.
std::string arguments_of(const WorkflowChoice& workflow, Output& output) {
  if (workflow.args.starts_with('{')) {
    demand_json(workflow.args, "--args");
    return compact(workflow.args);
  }
  JobInput input(workflow.args, output, {.flag = "--args", .content = "the arguments"});
  JobReader reader(input.stream(), input.name());
  const std::optional<JobText> first = reader.next();
  if (!first) throw NotOneJob("--args: " + input.name() + " is empty: give an object, such as {}");
  return compact(only_job(reader, first, input.name()).text);
}

/// Of a file of definitions, the workflow of this name; for an empty name, its only one.
JobText workflow_among(JobReader& reader, std::optional<JobText> document, const std::string& file,
                       const std::string& name) {
  std::vector<JobText> found;
  for (; document; document = reader.next()) {
    if (!document->trouble.empty()) throw NotOneJob(file + ": " + document->trouble);
    demand_json(document->text, file, document->line);
    const bool is_meant =
        name.empty() || text::child(document->text, "name") == text::in_quotes(name);
    if (is_meant && is_workflow(*document)) found.push_back(*document);
  }
  if (found.size() == 1) return found.front();
  throw NotOneJob(file + " defines " +
                  counted(static_cast<std::int64_t>(found.size()), "workflow") +
                  (name.empty() ? "" : " named " + name) + ": choose one with --workflow NAME");
}

}  // namespace

JobSource named_job(const WorkflowChoice& workflow, Output& output) {
  std::string job = "{\"workflow\":" + text::in_quotes(workflow.name);
  if (!workflow.args.empty()) job += ",\"args\":" + arguments_of(workflow, output);
  return {.job = {job + "}", 1}};
}

JobSource step_job(const api::StepType& type, const WorkflowChoice& choice, Output& output) {
  const std::string& name = type.type;
  const std::string id = type.workflow_function == true ? name.substr(name.rfind('.') + 1) : "task";
  const std::string args = choice.args.empty() ? "{}" : arguments_of(choice, output);
  return {.job = {R"({"name":)" + text::in_quotes(name) + R"(,"steps":[{"id":)" +
                      text::in_quotes(id) + R"(,"step":)" + text::in_quotes(name) + R"(,"args":)" +
                      args + "}]}",
                  1}};
}

JobSource draft_job(const std::string& file, const WorkflowChoice& workflow, Output& output) {
  if (file.empty()) return named_job(workflow, output);
  JobInput input(file, output);
  JobReader reader(input.stream(), input.name());
  const std::optional<JobText> first = reader.next();
  const bool has_definitions =
      !workflow.name.empty() || (first && !text::child(first->text, "kind").empty());
  JobSource source{input.name(),
                   has_definitions ? workflow_among(reader, first, input.name(), workflow.name)
                                   : only_job(reader, first, input.name()),
                   reader.is_yaml()};
  source.job.text = with_expressions(std::move(source.job.text));
  if (workflow.args.empty()) return source;
  auto whole = with_member(source.job.text, {"args", arguments_of(workflow, output)});
  if (!whole) throw CannotRead(source.file + " has args already: leave out --args");
  source.job.text = *std::move(whole);
  return source;
}

bool is_workflow(const JobText& document) {
  return text::child(document.text, "kind") == "\"workflow\"";
}

std::string finding_line(const JobSource& source, std::string_view pointer,
                         const std::string& label, const std::string& message) {
  return printable(source.file) + ":" + std::to_string(line_at(source.job, pointer)) + ": " +
         label + ": " + (pointer.empty() ? "" : printable(pointer) + ": ") +
         printable(with_commands(message)) + "\n";
}

std::string placed_warnings(const std::vector<api::Remark>& warnings, const std::string& file,
                            const JobText& job, const Screen& screen) {
  std::string lines;
  for (const api::Remark& warning : warnings) {
    const std::string place =
        file.empty() ? "" : file + ":" + std::to_string(line_at(job, warning.pointer));
    lines += warning_line(warning, place, screen);
  }
  return lines;
}

ExitCode refuse_job(const Session& session, const Answer& answer, const JobSource& source,
                    const std::string& place) {
  const api::Problem problem = problem_in(answer);
  const auto errors = items_of(problem.errors);
  if (!source.is_yaml || errors.empty()) return refuse(session, answer, place);
  const std::string label = paint("error", Tone::bad, session.output.err());
  for (const api::Remark& error : errors) {
    session.output.say(finding_line(source, error.pointer, label, error.message));
  }
  return ExitCode::refused;
}

}  // namespace stepd::stepctl
