#pragma once

#include <functional>

#include "host/operations/types.hpp"
#include "tools/stepctl/client/job_fields.hpp"
#include "tools/stepctl/client/json_text.hpp"
#include "tools/stepctl/client/response.hpp"
#include "tools/stepctl/commands/commands.hpp"
#include "tools/stepctl/terminal/table.hpp"

namespace stepd::stepctl {

/// An answer as people, or with --quiet programs, get to see it.
struct Answered {
  const Asked& asked;
  const Answer& answer;

  template <class Response>
  [[nodiscard]] Response as() const {
    return api::from_json<Response>(answer.body);
  }
};

/// When something was or will be, by the clock and from here; as it came where it is no time.
[[nodiscard]] std::string moment(const std::optional<std::string>& time,
                                 std::optional<Instant> now);

/// Returns "code: message", or nothing if there is no error.
[[nodiscard]] std::string error_text(const std::optional<api::Error>& error);

/// Parses a field without a schema, such as a definition. Anything but an object is empty.
[[nodiscard]] inline json::object object_of(const api::Json& field) {
  return parse_object(field.view()).value_or(json::object{});
}

/// Returns the `states` of a count of jobs by name, so that those of a newer daemon are shown too.
[[nodiscard]] api::Map<api::Integer> states_in(const Answer& count);

/// A line for each of the `reasons` why a job is where it is.
[[nodiscard]] std::string reasons_text(const Session& session, const api::Why& why,
                                       std::optional<Instant> now);

/// A table whose first column is the tenant if the command had --all-tenants.
class TenantTable {
 public:
  TenantTable(const Answered& answered, std::vector<std::string> headings);
  void add(const std::string& tenant, std::vector<Cell> cells);
  [[nodiscard]] std::string text(const Screen& screen) const { return table_.text(screen); }

 private:
  bool has_tenants_;
  Table table_;
};

/// The state of a letter as a cell, and why it is dead; empty where it is not.
[[nodiscard]] Cell letter_state(const api::Letter& letter);
[[nodiscard]] std::string why_dead(const api::Letter& letter);

/// Returns "3m ago" or "in 2h", or nothing if there is no time.
[[nodiscard]] std::string distance_text(const std::optional<std::string>& time,
                                        std::optional<Instant> now);

/// Prints what `line_of` makes of each item on a line of its own, for --quiet.
[[nodiscard]] ExitCode print_lines(const Session& session, const auto& items, const auto& line_of) {
  std::string lines;
  for (const auto& item : items) lines += escaped(std::invoke(line_of, item)) + "\n";
  session.output.print(lines);
  return ExitCode::done;
}

/// Says how to get the next page of a list whose lines have numbers, if there is one.
void note_more_before(const Session& session, std::optional<std::int64_t> next);

/// "3 jobs held, 1 call running", of a host.
[[nodiscard]] std::string host_work_text(const api::Host& host);
/// "worker-2 (epoch 17)", and for how long it has been silent, if it is.
[[nodiscard]] std::string host_text(const std::string& name, std::int64_t epoch,
                                    const std::optional<std::string>& silent_for = {});

[[nodiscard]] ExitCode view_why(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_job_counts(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_job_history(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_failures(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_job_message(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_letters_replayed(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_source_rewound(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_brokers(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_connections(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_sent_to_instance(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_sent_event(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_events(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_published(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_messages(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_message(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_dead_letters(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_letter_answer(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_sagas(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_saga(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_instance_state_changed(const Session& session,
                                                   const Answered& answered);
[[nodiscard]] ExitCode view_instance_reset(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_subscriptions(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_definition_changes(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_workflows(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_workflow(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_queues(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_limits(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_semaphore(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_schedules(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_schedule(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_schedule_run(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_webhooks(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_webhook(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_backfill(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_pause(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_databases(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_database_test(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_database_tidied(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_database_table(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_added(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_ended(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_plugins(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_step_types(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_step_type(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_status(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_workers(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_worker_buried(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_worker_resumed(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_hosts(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_host(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_host_resumed(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_burial(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_dashboard(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_new_token(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_tokens(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_tenants(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_revoked(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_audit(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_audit_verdict(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_findings(const Session& session, const Answered& answered);
[[nodiscard]] ExitCode view_config_reload(const Session& session, const Answered& answered);

/// Whether the doctor, or a look at the audit, has found one: that shows in the exit code.
[[nodiscard]] bool tells_of_fault(const Answered& answered);

}  // namespace stepd::stepctl
