#include "tools/stepctl/views/submitted_jobs.hpp"

#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {

bool leave_out_bodies(Asked& asked) {
  if (!asked.text("body").empty()) return false;
  asked.set("body", "false");
  return true;
}

void note_hidden_bodies(const Session& session, const Asked& asked) {
  if (session.json || session.output.quiet()) return;
  Asked bodies(operations::operation("list_jobs"));
  bodies.given = asked.given;
  bodies.set("body", "true");
  bodies.set("limit", "1");
  // A filter by time bounds the number of jobs that the daemon examines (R2).
  if (bodies.text("since").empty()) bodies.set("since", "1971-01-01");
  const auto page = response_in<api::JobPage>(send(session.client, bodies));
  if (!page || page->jobs.empty()) return;
  session.output.note(
      "operations and other bodies of jobs are left out; to see them, add --with-bodies\n");
}

std::string summary_text(const api::Json& field) {
  const json::object summary = object_of(field);
  std::string text;
  for (const auto& each : summary) {
    text.append(text.empty() ? "" : " ").append(each.key()).append("=");
    text += text_at(summary, each.key());
  }
  return text;
}

std::string without_exception_code(const std::string& error) {
  constexpr std::string_view code = "exception:";
  const std::size_t rest = error.find_first_not_of(' ', code.size());
  return error.starts_with(code) && rest != std::string::npos ? error.substr(rest) : error;
}

}  // namespace stepd::stepctl
