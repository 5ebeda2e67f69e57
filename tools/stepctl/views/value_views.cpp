#include "tools/stepctl/views/value_views.hpp"

#include "tools/stepctl/client/job_fields.hpp"

namespace stepd::stepctl {

std::string named_value_text(const json::key_value_pair& value) {
  return std::string(value.key()) + " = " + one_line(value.value());
}

void add_values(Table& table, const api::Job& job) {
  for (const auto& value : object_of(job.values)) {
    add_line(table, "value", named_value_text(value));
  }
}

void add_submitted_jobs(Table& table, const api::Job& job) {
  constexpr std::size_t shown_max = 10;
  std::size_t shown = 0;
  for (const api::JobSubmitted& other : items_of(job.submitted)) {
    if (shown++ == shown_max) {
      add_line(table, "detached",
               "and more (see: stepctl job list --tag submitted_by=job:" + job.id + ")");
      return;
    }
    add_line(table, "detached", other.id + " (" + other.state + ") " + other.name);
  }
}

ExitCode view_value(const Session& session, const Answered& answered) {
  session.output.print(compact(text::child(answered.answer.body, "value")) + "\n");
  return ExitCode::done;
}

}  // namespace stepd::stepctl
