#include "tools/stepctl/terminal/problem.hpp"
#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {
namespace {

std::string time_or_never(const std::optional<std::string>& time) {
  const auto instant = parse_instant(time.value_or(""));
  return instant ? local_text(*instant) : "never";
}

std::string token_role_text(const api::Token& token) {
  const std::string prefixes = comma_list(items_of(token.steps));
  return token.role + (prefixes.empty() ? "" : " (" + prefixes + ")");
}

std::string who_did(const api::AuditPageAudit& deed) {
  std::string who = deed.actor.value_or("nobody");
  if (deed.door && deed.door != "unix") who += " at " + *deed.door;
  return deed.on_behalf_of ? who + " for " + cut(*deed.on_behalf_of, 24, false) : who;
}

std::string what_about(const api::AuditPageAudit& deed) {
  const std::string tenant = deed.tenant.value_or("default");
  std::string about;
  for (const std::string& part :
       {deed.object.value_or(""), tenant == "default" ? "" : "tenant=" + tenant,
        deed.details.value_or(""), deed.reason ? "(" + *deed.reason + ")" : ""}) {
    if (!part.empty()) about += (about.empty() ? "" : " ") + part;
  }
  return about;
}

}  // namespace

/// Alone on stdout, to be put into a file.
ExitCode view_new_token(const Session& session, const Answered& answered) {
  const auto token = answered.as<api::Token>();
  session.output.print(printable(token.token.value_or("")) + "\n");
  session.output.note(printable("token " + token.id + " has the role " + token_role_text(token) +
                                " for " +
                                (token.tenants ? comma_list(*token.tenants) : "all tenants") +
                                "; expires: " + time_or_never(token.expires_at)) +
                      "; it is not shown again\n");
  return ExitCode::done;
}

ExitCode view_tokens(const Session& session, const Answered& answered) {
  Table table({"ID", "NAME", "ROLE", "STATE", "EXPIRES", "USED", "TENANTS"});
  std::string ids;
  for (const api::Token& token : answered.as<api::Tokens>().tokens) {
    ids += token.id + "\n";
    table.add({{token.id},
               {token.name},
               {token_role_text(token)},
               {token.state, token.state == "active" ? Tone::good : Tone::dim},
               {time_or_never(token.expires_at)},
               {token.used_on.value_or("never")},
               {token.tenants ? comma_list(*token.tenants) : "all"}});
  }
  if (ids.empty()) session.output.note("no tokens (see: stepctl token add --help)\n");
  session.output.print(ids.empty() || session.output.quiet() ? ids
                                                             : table.text(session.output.out()));
  return ExitCode::done;
}

ExitCode view_tenants(const Session& session, const Answered& answered) {
  const auto page = answered.as<api::TenantPage>();
  const auto count = [](std::int64_t number, Tone tone) {
    return Cell{std::to_string(number), number > 0 ? tone : Tone::dim};
  };
  Table table({"TENANT", "NEED ATTENTION", "DEAD LETTERS", "EARLY LETTERS"});
  std::string names;
  for (const auto& tenant : page.tenants) {
    names += tenant.name + "\n";
    table.add({{tenant.name},
               count(tenant.attention, Tone::bad),
               count(tenant.dead_letters, Tone::bad),
               count(tenant.early_letters, Tone::warn)});
  }
  session.output.print(session.output.quiet() ? names : table.text(session.output.out()));
  if (page.next) session.output.note("there are more: --limit N, or --after " + *page.next + "\n");
  return ExitCode::done;
}

ExitCode view_revoked(const Session& session, const Answered& answered) {
  const auto token = answered.as<api::Token>();
  session.output.note(printable("token " + token.id + " of " + token.name) + " is revoked\n");
  return ExitCode::done;
}

ExitCode view_audit(const Session& session, const Answered& answered) {
  const auto page = answered.as<api::AuditPage>();
  if (page.audit.empty()) {
    session.output.note("no matching audit entries (see: stepctl audit list --help)\n");
    return ExitCode::done;
  }
  Table table({"WHEN", "WHO", "VERB", "OUTCOME", "ABOUT"});
  for (const auto& deed : page.audit) {
    const bool is_good = deed.outcome == "done" || deed.outcome == "loaded";
    table.add({{time_or_never(deed.at)},
               {who_did(deed)},
               {deed.verb},
               {deed.outcome, is_good ? Tone::plain : Tone::warn},
               {what_about(deed)}});
  }
  session.output.print(table.text(session.output.out()));
  if (page.next)
    session.output.note("there are more: --before " + std::to_string(*page.next) + "\n");
  return ExitCode::done;
}

ExitCode view_audit_verdict(const Session& session, const Answered& answered) {
  const auto verdict = answered.as<api::AuditVerdict>();
  if (verdict.fault) {
    session.output.say(
        error_line("the audit log was altered: " + *verdict.fault, session.output.err()));
    return ExitCode::refused;
  }
  session.output.print("the hash chain is intact: " + counted(verdict.rows, "row") + " since " +
                       time_or_never(verdict.since) + "; the latest hash is\n" +
                       printable(verdict.head.value_or("")) + "\n");
  return ExitCode::done;
}

}  // namespace stepd::stepctl
