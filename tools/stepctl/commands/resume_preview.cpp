#include "tools/stepctl/commands/resume_preview.hpp"

#include <string>

#include "tools/stepctl/client/job_fields.hpp"
#include "tools/stepctl/terminal/problem.hpp"

namespace stepd::stepctl {
namespace {

std::string joined_paths(const std::optional<std::vector<std::string>>& paths) {
  const std::string text = comma_list(items_of(paths));
  return (text.empty() ? "nothing" : printable(text)) + "\n";
}

std::string resume_plan_text(const api::RerunPlan& plan) {
  std::string text = "job " + plan.id + "\n";
  text += "  keeps               " + joined_paths(plan.kept);
  text += "  runs with old keys  " + joined_paths(plan.same_key);
  text += "  runs with new keys  " + joined_paths(plan.new_key);
  if (!items_of(plan.cleanups).empty())
    text += "  asks first about    " + joined_paths(plan.cleanups);
  return text;
}

Answer fetch_resume_plan(const Session& session, const ActOnJob& command, const std::string& job) {
  Asked asked(operations::operation("show_rerun_plan"));
  asked.set("id", job);
  if (command.asked.text("latest") == "true") asked.set("latest", "true");
  return session.client.get_patiently(target_of(asked));
}

ExitCode print_resume_plan(const Session& session, const Answer& answer) {
  const auto plan = response_in<api::RerunPlan>(answer);
  if (!plan) return refuse(session, answer);
  const std::string refusal = or_empty(plan->refusal);
  if (session.json) {
    session.output.print(indented(answer.body));
  } else if (refusal.empty()) {
    session.output.print(resume_plan_text(*plan));
  } else {
    session.output.say(error_line(refusal, session.output.err()));
  }
  return refusal.empty() ? ExitCode::done : ExitCode::refused;
}

}  // namespace

ExitCode preview_resume(const Session& session, const ActOnJob& command) {
  if (!command.is_on_many())
    return print_resume_plan(session,
                             fetch_resume_plan(session, command, command.asked.text("id")));
  Asked list = command.selection;
  list.set("body", "false");
  std::int64_t resumable = 0;
  ExitCode code = ExitCode::done;
  for (bool has_more = true; has_more;) {
    const Answer answer = send(session.client, list);
    const auto page = response_in<api::JobPage>(answer);
    if (!page) return refuse(session, answer);
    for (const api::JobLine& job : page->jobs) {
      if (job.rerun) continue;
      const Answer plan = fetch_resume_plan(session, command, job.id);
      if (or_empty(response_in<api::RerunPlan>(plan)).already_rerun == true) continue;
      if (print_resume_plan(session, plan) == ExitCode::done) {
        ++resumable;
      } else {
        code = ExitCode::refused;
      }
    }
    list.set("before", or_empty(page->next));
    has_more = !list.text("before").empty();
  }
  session.output.note(counted(resumable, "job") + " can be resumed; nothing was done\n");
  return code;
}

}  // namespace stepd::stepctl
