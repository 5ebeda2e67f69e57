#include "tools/stepctl/terminal/problem.hpp"
#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {
namespace {

std::string time_or_never(const json::object& object, std::string_view name) {
  const auto instant = parse_instant(text_at(object, name));
  return instant ? local_text(*instant) : "never";
}

std::string token_role_text(const json::object& token) {
  const std::string prefixes = comma_list(list_at(token, "steps"));
  return text_at(token, "role") + (prefixes.empty() ? "" : " (" + prefixes + ")");
}

std::string who_did(const json::object& deed) {
  std::string who = text_at(deed, "actor");
  if (who.empty()) who = "nobody";
  const std::string claimed = text_at(deed, "on_behalf_of");
  const std::string door = text_at(deed, "door");
  if (!door.empty() && door != "unix") who += " at " + door;
  return claimed.empty() ? who : who + " for " + cut(claimed, 24, false);
}

std::string what_about(const json::object& deed) {
  const std::string tenant = text_at(deed, "tenant");
  const std::string reason = text_at(deed, "reason");
  std::string about;
  for (const std::string& part :
       {text_at(deed, "object"), tenant.empty() || tenant == "default" ? "" : "tenant=" + tenant,
        text_at(deed, "details"), reason.empty() ? "" : "(" + reason + ")"}) {
    if (!part.empty()) about += (about.empty() ? "" : " ") + part;
  }
  return about;
}

}  // namespace

/// Alone on stdout, to be put into a file.
ExitCode view_new_token(const Session& session, const Answered& answered) {
  const json::object& token = answered.document;
  session.output.print(printable(text_at(token, "token")) + "\n");
  session.output.note(printable("token " + text_at(token, "id") + " has the role " +
                                token_role_text(token) + " for " +
                                tenants_text(token, "all tenants") +
                                "; expires: " + time_or_never(token, "expires_at")) +
                      "; it is not shown again\n");
  return ExitCode::done;
}

ExitCode view_tokens(const Session& session, const Answered& answered) {
  Table table({"ID", "NAME", "ROLE", "STATE", "EXPIRES", "USED", "TENANTS"});
  std::string ids;
  for (const json::value& entry : list_at(answered.document, "tokens")) {
    if (!entry.is_object()) continue;
    const json::object& token = entry.get_object();
    const std::string state = text_at(token, "state");
    const std::string used = text_at(token, "used_on");
    ids += text_at(token, "id") + "\n";
    table.add({{text_at(token, "id")},
               {text_at(token, "name")},
               {token_role_text(token)},
               {state, state == "active" ? Tone::good : Tone::dim},
               {time_or_never(token, "expires_at")},
               {used.empty() ? "never" : used},
               {tenants_text(token, "all")}});
  }
  if (ids.empty()) session.output.note("no tokens (see: stepctl token add --help)\n");
  session.output.print(ids.empty() || session.output.quiet() ? ids
                                                             : table.text(session.output.out()));
  return ExitCode::done;
}

ExitCode view_tenants(const Session& session, const Answered& answered) {
  Table table({"TENANT", "NEED ATTENTION", "DEAD LETTERS", "EARLY LETTERS"});
  std::string names;
  for (const json::value& entry : list_at(answered.document, "tenants")) {
    if (!entry.is_object()) continue;
    const json::object& tenant = entry.get_object();
    const auto count = [&tenant](std::string_view name, Tone tone) {
      return Cell{text_at(tenant, name), number_at(tenant, name) > 0 ? tone : Tone::dim};
    };
    names += text_at(tenant, "name") + "\n";
    table.add({{text_at(tenant, "name")},
               count("attention", Tone::bad),
               count("dead_letters", Tone::bad),
               count("early_letters", Tone::warn)});
  }
  session.output.print(session.output.quiet() ? names : table.text(session.output.out()));
  const std::string next = text_at(answered.document, "next");
  if (!next.empty()) session.output.note("there are more: --limit N, or --after " + next + "\n");
  return ExitCode::done;
}

ExitCode view_revoked(const Session& session, const Answered& answered) {
  session.output.note(printable("token " + text_at(answered.document, "id") + " of " +
                                text_at(answered.document, "name")) +
                      " is revoked\n");
  return ExitCode::done;
}

ExitCode view_audit(const Session& session, const Answered& answered) {
  if (list_at(answered.document, "audit").empty()) {
    session.output.note("no matching audit entries (see: stepctl audit list --help)\n");
    return ExitCode::done;
  }
  Table table({"WHEN", "WHO", "VERB", "OUTCOME", "ABOUT"});
  for (const json::value& entry : list_at(answered.document, "audit")) {
    if (!entry.is_object()) continue;
    const json::object& deed = entry.get_object();
    const std::string outcome = text_at(deed, "outcome");
    table.add({{time_or_never(deed, "at")},
               {who_did(deed)},
               {text_at(deed, "verb")},
               {outcome, outcome == "done" || outcome == "loaded" ? Tone::plain : Tone::warn},
               {what_about(deed)}});
  }
  session.output.print(table.text(session.output.out()));
  const std::string next = text_at(answered.document, "next");
  if (!next.empty()) session.output.note("there are more: --before " + printable(next) + "\n");
  return ExitCode::done;
}

ExitCode view_audit_verdict(const Session& session, const Answered& answered) {
  const json::object& verdict = answered.document;
  if (tells_of_fault(verdict)) {
    session.output.say(error_line("the audit log was altered: " + text_at(verdict, "fault"),
                                  session.output.err()));
    return ExitCode::refused;
  }
  session.output.print("the hash chain is intact: " + counted(number_at(verdict, "rows"), "row") +
                       " since " + time_or_never(verdict, "since") + "; the latest hash is\n" +
                       printable(text_at(verdict, "head")) + "\n");
  return ExitCode::done;
}

}  // namespace stepd::stepctl
