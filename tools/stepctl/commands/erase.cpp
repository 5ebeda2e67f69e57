#include "tools/stepctl/client/json_text.hpp"
#include "tools/stepctl/commands/commands.hpp"
#include "tools/stepctl/terminal/confirmation.hpp"
#include "tools/stepctl/terminal/screen.hpp"
#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {
namespace {

std::string erased_text(const api::DataErased& result) {
  const std::int64_t states = result.states;
  return counted(result.jobs, "job") + ", " +
         (states == 0 ? "" : counted(states, "instance state") + ", ") +
         counted(result.messages, "message") + ", " + counted(result.events, "event") + " and " +
         counted(result.dead_letters, "dead letter");
}

std::string left_records_text(const api::RecordsLeft& left, std::string_view why) {
  const std::int64_t count = left.count;
  if (count == 0) return {};
  std::string lines = "left: " + counted(count, "record").append(why) + "\n";
  for (const auto& record : left.records) {
    lines += "  " + printable(record.kind + " " + record.id) + "\n";
  }
  const std::int64_t more = count - std::ssize(left.records);
  return more == 0 ? lines : lines + "  and " + std::to_string(more) + " more\n";
}

std::string left_records_text(const api::DataErased& result) {
  return left_records_text(result.unsettled,
                           " of unsettled work; cancel it or let it end, and erase again") +
         left_records_text(result.shared,
                           " shared with others; check each, as a later erase may not list it");
}

std::string remains_text(const api::DataErased& result, const Asked& asked) {
  std::string lines = "kept until they expire, or repeats would run again: " +
                      counted(result.keys_kept, "job key") + ", " +
                      counted(result.messages, "message id") + ", " +
                      counted(result.events, "event id") +
                      " and the correlation ids of ended sagas\n"
                      "not changed: definitions, the keys of queues and limits, the audit log, "
                      "log files, earlier backups and exports\n";
  if (asked.text("all").empty()) {
    lines +=
        "not searched: messages and events without a link to these records; give their "
        "correlation id or event key to --correlation\n";
  }
  if (!result.unmarked_backups.empty()) {
    lines += "stepd cannot write to the backups in " +
             printable(comma_list(result.unmarked_backups)) +
             ": make a backup there now, so that a restore repeats this erasure\n";
  }
  if (result.files_wiped) return lines;
  return lines +
         "free space in the store's files may still hold the data: to wipe it, stop stepd and run "
         "stepd --compact, or VACUUM FULL on PostgreSQL\n";
}

}  // namespace

/// It also erases if nothing matches, because an interrupted erasure may have left bodies or bytes.
ExitCode run(const Session& session, const EraseData& command) {
  Asked asked = command.asked;
  sign(asked);
  const Answer count = send(session.client, asked);
  const auto plan = response_in<api::DataErased>(count);
  if (!plan) return refuse(session, count);
  const std::int64_t matched = plan->matched;
  if (matched > 0 && !command.yes) {
    session.output.say(left_records_text(*plan));
    const Question question{.fact = counted(matched, "record") + " can be erased",
                            .what = "erase " + erased_text(*plan)};
    if (!is_confirmed(session.output, question)) return ExitCode::refused;
  }
  asked.set("expect", std::to_string(matched));
  const Answer answer = send(session.client, asked);
  const auto result = response_in<api::DataErased>(answer);
  if (!result) return refuse(session, answer);
  const std::string left = left_records_text(*result);
  if (session.json) {
    session.output.print(indented(answer.body));
  } else if (session.output.quiet()) {
    session.output.print(left);
  } else {
    session.output.print("erased " + erased_text(*result) + "\n" + left +
                         remains_text(*result, asked));
  }
  return left.empty() ? ExitCode::done : ExitCode::refused;
}

}  // namespace stepd::stepctl
