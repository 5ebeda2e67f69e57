#include "tools/stepctl/commands/resume_preview.hpp"

#include <string>

#include "tools/stepctl/client/json_text.hpp"
#include "tools/stepctl/terminal/problem.hpp"
#include "tools/stepctl/terminal/table.hpp"
#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {
namespace {

std::string joined_paths(const json::array& paths) {
  std::string text;
  for (const json::value& path : paths) {
    if (path.is_string()) text.append(text.empty() ? "" : ", ") += path.get_string();
  }
  return (text.empty() ? "nothing" : printable(text)) + "\n";
}

std::string resume_plan_text(const json::object& plan) {
  std::string text = "job " + text_at(plan, "id") + "\n";
  text += "  keeps               " + joined_paths(list_at(plan, "kept"));
  text += "  runs with old keys  " + joined_paths(list_at(plan, "same_key"));
  text += "  runs with new keys  " + joined_paths(list_at(plan, "new_key"));
  const json::array& cleanups = list_at(plan, "cleanups");
  if (!cleanups.empty()) text += "  asks first about    " + joined_paths(cleanups);
  return text;
}

Answer fetch_resume_plan(const Session& session, const ActOnJob& command, const std::string& job) {
  Asked asked(operations::operation("show_rerun_plan"));
  asked.set("id", job);
  if (command.asked.text("latest") == "true") asked.set("latest", "true");
  return session.client.get_patiently(target_of(asked));
}

ExitCode print_resume_plan(const Session& session, const Answer& answer) {
  const std::optional<json::object> plan = parse_object(answer.body);
  if (!answer.is_good() || !plan) return refuse(session, answer);
  const std::string refusal = text_at(*plan, "refusal");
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

std::string repeated_effects(const json::object& answer) {
  std::string named = printable(comma_list(list_at(answer, "repeats")));
  if (!true_at(answer, "repeats_more")) return named;
  return named.empty() ? "its steps" : named + " and more";
}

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
    const std::optional<json::object> page = parse_object(answer.body);
    if (!answer.is_good() || !page) return refuse(session, answer);
    for (const json::value& job : list_at(*page, "jobs")) {
      if (!job.is_object() || !object_at(job.get_object(), "rerun").empty()) continue;
      const Answer plan = fetch_resume_plan(session, command, text_at(job.get_object(), "id"));
      if (true_at(parse_object(plan.body).value_or(json::object()), "already_rerun")) continue;
      if (print_resume_plan(session, plan) == ExitCode::done) {
        ++resumable;
      } else {
        code = ExitCode::refused;
      }
    }
    list.set("before", text_at(*page, "next"));
    has_more = !list.text("before").empty();
  }
  session.output.note(counted(resumable, "job") + " can be resumed; nothing was done\n");
  return code;
}

}  // namespace stepd::stepctl
