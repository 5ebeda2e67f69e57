#include <algorithm>
#include <array>
#include <chrono>
#include <sstream>
#include <utility>

#include "base/encoding/utf8.hpp"
#include "base/text/whole_text.hpp"
#include "tools/stepctl/client/job_reader.hpp"
#include "tools/stepctl/client/yaml_reader.hpp"
#include "tools/stepctl/commands/follow.hpp"
#include "tools/stepctl/commands/job_input.hpp"
#include "tools/stepctl/views/definition_lists.hpp"
#include "tools/stepctl/views/plugin_views.hpp"
#include "tools/stepctl/views/quota_views.hpp"
#include "tools/stepctl/views/submitted_jobs.hpp"
#include "tools/stepctl/views/value_views.hpp"
#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {
namespace {

/// A member that stands in a file goes as it is written there.
void read_files(const Session& session, Asked& asked) {
  constexpr std::size_t bytes_max = std::size_t{64} << 20U;
  for (const auto& [name, file] : asked.files) {
    if (file.empty()) continue;
    JobInput input(file, session.output, {.content = "a JSON object"});
    const std::string whole = text::whole_text(input.stream(), input.name(), bytes_max);
    std::string text(text::without_mark(whole));
    if (has_yaml_name(file) || (!file.ends_with(".json") && starts_like_yaml(text))) {
      std::istringstream yaml(text);
      JobReader reader(yaml, input.name());
      text = only_job(reader, reader.next(), input.name()).text;
    }
    demand_json(text, input.name());
    asked.set(name, std::move(text));
  }
}

/// Goes on waiting when stepd restarts or a proxy ends the request. After a failure it asks without
/// a wait, which tells a proxy's idle timeout from an outage.
Answer await_value(const Client& client, Asked asked) {
  using Clock = std::chrono::steady_clock;
  const auto deadline = Clock::now() + parse_span(asked.text("wait")).value_or(Span{});
  Patience patience;
  for (bool is_first = true;; is_first = false) {
    Span wait{};
    try {
      Answer answer = send(client, asked);
      const bool is_unset = problem_in(answer).code == "value_not_set";
      if ((!is_unset && answer.status != 503) || Clock::now() >= deadline || !patience.wait_again())
        return answer;
      if (is_unset) {
        patience.renew();
        wait = std::chrono::ceil<std::chrono::milliseconds>(deadline - Clock::now());
      }
    } catch (const Unreachable&) {
      if (is_first || Clock::now() >= deadline || !patience.wait_again()) throw;
    } catch (const ConnectionLost&) {
      if (Clock::now() >= deadline || !patience.wait_again()) throw;
    }
    asked.set("wait", text::to_text(std::max(wait, Span(std::chrono::milliseconds(1)))));
  }
}

using View = ExitCode (*)(const Session&, const Answered&);

constexpr auto operation_views = std::to_array<std::pair<std::string_view, View>>({
    {"show_why", view_why},
    {"count_jobs", view_job_counts},
    {"show_job_history", view_job_history},
    {"list_failures", view_failures},
    {"show_job_message", view_job_message},
    {"show_value", view_value},
    {"show_reply", view_value},
    {"send_to_instance", view_sent_to_instance},
    {"replay_letters", view_letters_replayed},
    {"discard_letters", view_letters_replayed},
    {"list_brokers", view_brokers},
    {"rewind_source", view_source_rewound},
    {"list_connections", view_connections},
    {"send_event", view_sent_event},
    {"list_events", view_events},
    {"publish_message", view_published},
    {"list_messages", view_messages},
    {"show_message", view_message},
    {"list_dead_letters", view_dead_letters},
    {"replay_letter", view_letter_answer},
    {"discard_letter", view_letter_answer},
    {"list_sagas", view_sagas},
    {"show_saga", view_saga},
    {"set_instance_state", view_instance_state_changed},
    {"delete_instance_state", view_instance_state_changed},
    {"reset_instance", view_instance_reset},
    {"list_subscriptions", view_subscriptions},
    {"add_subscription", view_added},
    {"list_workflows", view_workflows},
    {"show_workflow", view_workflow},
    {"delete_workflow", view_definition_changes},
    {"list_queues", view_queues},
    {"list_limits", view_limits},
    {"list_schedules", view_schedules},
    {"show_queue", view_semaphore},
    {"show_limit", view_semaphore},
    {"show_schedule", view_schedule},
    {"delete_queue", view_definition_changes},
    {"delete_limit", view_definition_changes},
    {"delete_schedule", view_definition_changes},
    {"pause_queue", view_pause},
    {"pause_limit", view_pause},
    {"pause_schedule", view_pause},
    {"resume_queue", view_pause},
    {"resume_limit", view_pause},
    {"resume_schedule", view_pause},
    {"try_limit", view_limit_tried},
    {"run_schedule", view_schedule_run},
    {"backfill_schedule", view_backfill},
    {"list_webhooks", view_webhooks},
    {"show_webhook", view_webhook},
    {"delete_webhook", view_definition_changes},
    {"list_databases", view_databases},
    {"test_database", view_database_test},
    {"show_database_table", view_database_table},
    {"tidy_database", view_database_tidied},
    {"end_subscription", view_ended},
    {"list_plugins", view_plugins},
    {"reinstate_plugin", view_reinstated},
    {"restart_plugin", view_restarted},
    {"list_step_types", view_step_types},
    {"show_step_type", view_step_type},
    {"show_status", view_status},
    {"show_dashboard", view_dashboard},
    {"add_token", view_new_token},
    {"list_tokens", view_tokens},
    {"list_tenants", view_tenants},
    {"list_quotas", view_quotas},
    {"revoke_token", view_revoked},
    {"list_audit", view_audit},
    {"verify_audit", view_audit_verdict},
    {"examine_host", view_findings},
    {"reload_config", view_config_reload},
    {"list_workers", view_workers},
    {"resume_worker", view_worker_resumed},
    {"bury_worker", view_worker_buried},
    {"list_hosts", view_hosts},
    {"show_host", view_host},
    {"resume_host", view_host_resumed},
    {"bury_host", view_burial},
});

/// Null: the operation has no view.
View view_of(std::string_view operation) {
  for (const auto& [id, view] : operation_views) {
    if (id == operation) return view;
  }
  return nullptr;
}

/// A body shares its failure with its job, and a job with its rerun, so `job failures` leaves them
/// out as the dashboard does (B3).
void count_failures_once(Asked& asked) {
  if (!asked.text("retrying").empty()) return;
  if (asked.text("body").empty()) asked.set("body", "false");
  if (asked.text("has_rerun").empty() && asked.text("attention").empty()) {
    asked.set("has_rerun", "false");
  }
}

Answer answer_to(const Session& session, const Asked& asked) {
  const std::string& id = asked.operation->id;
  if (id == "show_value" || id == "show_reply") return await_value(session.client, asked);
  return send(session.client, asked);
}

/// The value may be any JSON, and is printed as it arrives.
ExitCode print_part(const Session& session, const Asked& asked) {
  const Answer answer = session.client.get_in_pieces(
      target_of(asked), [&](std::string_view piece) { session.output.print(piece); });
  if (!answer.is_good()) return refuse(session, answer);
  session.output.print("\n");
  return ExitCode::done;
}

}  // namespace

/// An operation that has no view is answered with its JSON.
ExitCode run(const Session& session, const Ask& command) {
  Asked asked = command.asked;
  read_files(session, asked);
  sign(asked);
  if (asked.operation->id == "show_part") return print_part(session, asked);
  if (asked.operation->id == "list_failures") {
    count_failures_once(asked);
    if (!session.json) asked.set("by_class", "true");
  }
  const bool hides_bodies = counts_jobs(asked) && !command.with_bodies && leave_out_bodies(asked);
  const Answer answer = answer_to(session, asked);
  if (!answer.is_good() && asked.operation->id == "backfill_schedule") {
    return refuse_backfill(session, answer);
  }
  if (!answer.is_good() || !parse_object(answer.body)) return refuse(session, answer);
  const View view = view_of(asked.operation->id);
  if (!session.json && view != nullptr) {
    const ExitCode code = view(session, {asked, answer});
    if (hides_bodies) note_hidden_bodies(session, asked);
    return code;
  }
  session.output.print(indented(answer.body));
  if (view == view_letters_replayed) {
    const auto replayed = api::from_json<api::LettersReplayed>(answer.body);
    if (replayed.refused + replayed.left > 0) return ExitCode::refused;
  }
  return tells_of_fault({asked, answer}) ? ExitCode::refused : ExitCode::done;
}

}  // namespace stepd::stepctl
