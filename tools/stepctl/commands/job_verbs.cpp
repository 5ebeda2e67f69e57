#include <algorithm>
#include <array>

#include "tools/stepctl/client/job_fields.hpp"
#include "tools/stepctl/commands/commands.hpp"
#include "tools/stepctl/commands/follow.hpp"
#include "tools/stepctl/commands/resume_preview.hpp"
#include "tools/stepctl/terminal/confirmation.hpp"
#include "tools/stepctl/terminal/problem.hpp"
#include "tools/stepctl/terminal/table.hpp"

namespace stepd::stepctl {
namespace {

void note_repeats(const Session& session, const api::VerbAnswer& told) {
  std::string effects = printable(comma_list(items_of(told.repeats)));
  if (or_empty(told.repeats_more)) effects = effects.empty() ? "its steps" : effects + " and more";
  if (effects.empty() && told.repeats) {
    return session.output.note(
        "the rerun has new idempotency keys; it redoes no standing effect\n");
  }
  session.output.note(
      "the rerun has new idempotency keys, so the steps that run again repeat their effects" +
      (effects.empty() ? "" : ": " + effects) + "\n");
}

/// Shows on stderr which jobs a bulk verb is about to reach (R15).
void note_causes(const Session& session, const api::ManyAnswers& count) {
  Table table({"JOBS", "STATE", "STEP TYPE", "ERROR"});
  std::int64_t examined = 0;
  for (const api::ManyAnswersCause& cause : items_of(count.causes)) {
    examined += cause.jobs;
    table.add({{std::to_string(cause.jobs)},
               {cause.state},
               {or_empty(cause.step_type)},
               {or_empty(cause.error)}});
  }
  if (examined == 0) return;
  const bool is_part = examined < count.matched;
  session.output.note((is_part ? "the newest " + counted(examined, "job") + ":\n" : "") +
                      table.text(session.output.err()));
}

/// The job that a rerun or an undo has made.
ExitCode tell_new_job(const Session& session, const ActOnJob& command, const Answer& answer,
                      const std::string& made) {
  if (!session.json) session.output.print(made + "\n");
  if (!command.wait.wanted) {
    if (session.json) session.output.print(indented(answer.body));
    session.output.note(command.verb() + " of job " + command.asked.text("id") + " is job " + made +
                        "\n");
    return ExitCode::done;
  }
  if (session.json) session.output.note("job " + made + "\n");
  return wait_for(session, made, command.wait.at_most);
}

/// Behind what was accepted and has changed nothing.
std::string_view so_already(std::string_view verb) {
  if (verb == "resume") return "; it was not paused, so nothing changed";
  if (verb == "pause") return "; it was paused already, so nothing changed";
  if (verb == "reschedule") return "; it had that start time already, so nothing changed";
  if (verb == "cancel") return "; it is already rolling back, so nothing changed";
  return "; it was already in that state, so nothing changed";
}

ExitCode act_on_one(const Session& session, const ActOnJob& command) {
  Answer answer = send(session.client, command.asked);
  if (const api::Problem problem = problem_in(answer); problem.code == "cleanup_has_run") {
    const std::string detail = printable(problem.detail);
    session.output.say(detail.substr(0, detail.find(';')) + "\n");
    if (!is_confirmed(session.output, {.fact = "a resume does not acquire that again",
                                       .what = "resume the job all the same"}))
      return ExitCode::refused;
    Asked confirmed = command.asked;
    confirmed.set("repeat_cleanups", "true");
    answer = send(session.client, confirmed, command.asked);
  }
  if (!answer.is_good()) return refuse(session, answer);
  const api::VerbAnswer told = or_empty(response_in<api::VerbAnswer>(answer));
  if (or_empty(told.new_keys)) note_repeats(session, told);
  if (told.job) return tell_new_job(session, command, answer, *told.job);
  const std::string state = or_empty(response_in<api::JobChecked>(answer)).state;
  if (session.json) {
    session.output.print(answer.body.empty() ? "{}\n" : indented(answer.body));
  } else if (!state.empty()) {
    session.output.print("job " + command.asked.text("id") + ": " + state + "\n");
  } else if (!session.output.quiet()) {
    const bool changed = told.changed.value_or(true);
    const std::string step = command.asked.text("step");
    session.output.print(command.verb() + " accepted: job " + command.asked.text("id") +
                         (step.empty() ? "" : ", step " + step) +
                         (changed ? "" : std::string(so_already(command.verb()))) + "\n");
  }
  return ExitCode::done;
}

bool is_confirmed(const Session& session, const ActOnJob& command, std::int64_t jobs) {
  return is_confirmed(
      session.output,
      {.fact = counted(jobs, "job") + (jobs == 1 ? " matches" : " match"),
       .what = (command.verb() == "priority" ? "set the priority of " : command.verb() + " ") +
               counted(jobs, "job"),
       .yes = command.yes});
}

void tell_left_out(const Session& session, const api::ManyAnswersLeftOut& left_out, bool resumes) {
  if (const std::int64_t bodies = left_out.bodies; bodies > 0) {
    session.output.note("left out: " + std::to_string(bodies) +
                        (bodies == 1 ? " body" : " bodies") +
                        "; an action on a job includes its bodies\n");
  }
  if (const std::int64_t jobs = left_out.already_rerun; jobs > 0) {
    session.output.note("left out: " + counted(jobs, "job") + " already rerun" +
                        (resumes ? "\n" : " (to include such jobs, add --even-if-rerun)\n"));
  }
}

ExitCode tell_many(const Session& session, const ActOnJob& command, const Answer& answer) {
  const std::string verb = command.verb();
  const auto told = response_in<api::ManyAnswers>(answer);
  if (!told) return refuse(session, answer);
  const std::int64_t refused = told->refused;
  const std::int64_t left = told->left;
  const ExitCode code = refused + left == 0 ? ExitCode::done : ExitCode::refused;
  if (session.json) {
    session.output.print(indented(answer.body));
    return code;
  }
  for (const api::ManyAnswersJob& job : told->jobs) {
    const std::string made = or_empty(job.job);
    if (!job.accepted) {
      session.output.say(error_line(with_commands(or_empty(job.detail)), session.output.err()));
    } else if (!made.empty()) {
      session.output.print(made + "\n");
    } else if (session.output.quiet()) {
      session.output.print(job.id + "\n");
    }
  }
  std::string sum = verb + " accepted: " + counted(told->accepted, "job");
  if (refused > 0) sum += ", " + counted(refused, "job") + " refused";
  if (left > 0) sum += ", " + counted(left, "job") + " not processed; repeat the command";
  session.output.note(sum + "\n");
  return code;
}

/// Those that the verb can apply to: where no state is named, others are not meant.
std::vector<std::string> states_for(const std::string& verb) {
  constexpr std::array<std::string_view, 5> settled{"succeeded", "compensated", "failed",
                                                    "cancelled", "discarded"};
  const bool is_for_settled = verb == "rerun" || verb == "undo" || verb == "delete";
  const operations::Member& state = *operations::operation("list_jobs").find("state");
  std::vector<std::string> states;
  for (const json::value& word : state.schema.at("items").at("enum").as_array()) {
    const std::string_view name = word.as_string();
    if ((std::ranges::find(settled, name) != settled.end()) == is_for_settled) {
      states.emplace_back(name);
    }
  }
  return states;
}

/// Counts first and asks, then says how many it expects: what came or went meanwhile is not hit.
ExitCode act_on_many(const Session& session, const ActOnJob& command) {
  // What the verb wants to know has the same names here.
  Asked many(operations::operation("act_on_jobs"));
  many.given = command.asked.given;
  many.set("verb", command.verb());
  Asked selection = command.selection;
  if (auto& states = selection.given["state"]; states.empty()) states = states_for(command.verb());
  many.set("filter", filter_of(selection));
  if (command.even_if_rerun) many.set("even_if_rerun", "true");
  sign(many);
  const Answer count = send(session.client, many, command.asked);
  const auto counted_jobs = response_in<api::ManyAnswers>(count);
  if (!counted_jobs) return refuse(session, count);
  const std::int64_t matched = counted_jobs->matched;
  if (!session.json) tell_left_out(session, counted_jobs->left_out, command.resumes());
  if (matched == 0 && !session.json) {
    session.output.note("no such jobs\n");
    return ExitCode::done;
  }
  if (!session.json) note_causes(session, *counted_jobs);
  if (matched > 0 && !is_confirmed(session, command, matched)) return ExitCode::refused;
  many.set("expect", std::to_string(matched));
  const Answer answer = send(session.client, many, command.asked);
  if (!answer.is_good()) return refuse(session, answer);
  return tell_many(session, command, answer);
}

}  // namespace

ExitCode run(const Session& session, const ActOnJob& command) {
  ActOnJob signed_command = command;
  sign(signed_command.asked);
  // For several jobs, --yes only confirms their number, unless the command asks for a resume.
  if (command.yes && (command.resumes() || (command.verb() == "rerun" && !command.is_on_many()))) {
    signed_command.asked.set("repeat_cleanups", "true");
  }
  if (command.resumes()) {
    auto& states = signed_command.selection.given["state"];
    if (command.is_on_many() && states.empty()) states = {"failed", "compensated"};
    if (command.is_on_many()) signed_command.selection.set("successful_undo", "false");
    if (command.dry_run) return preview_resume(session, signed_command);
  }
  return command.is_on_many() ? act_on_many(session, signed_command)
                              : act_on_one(session, signed_command);
}

}  // namespace stepd::stepctl
