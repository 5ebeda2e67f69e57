#include "host/features/access/render_access.hpp"
#include "host/features/audited.hpp"
#include "host/features/routes.hpp"

/// How a browser gets in (X9). A full disk keeps nobody from looking at it, so these are noted in
/// the audit and not announced.
namespace stepd::http {
namespace {

void write_sign_on(JsonWriter& json, const Scope& scope) {
  const auto sign_on = scope.access.sign_on();
  json.key("tenant_roles");
  json.begin_object();
  for (const auto& [tenant, role] : scope.caller.tenant_roles) json.member(tenant, name_of(role));
  json.end_object();
  json.member_or_null("sign_out_url", sign_on ? sign_on->settings().sign_out_url : "");
}

Reply caller_reply(const Scope& scope, const std::string& secret = {}) {
  const access::Caller& caller = scope.caller;
  Reply reply{.status = secret.empty() ? 200 : 201};
  JsonWriter json(reply.body);
  json.begin_object();
  json.member("actor", caller.actor);
  json.member("role", name_of(caller.role));
  write_tenants(json, caller.tenants);
  if (caller.claim) write_sign_on(json, scope);
  if (!secret.empty()) json.member("secret", secret);
  json.end_object();
  return reply;
}

/// Otherwise a session could last for ever, or outlast the sign-in at a proxy.
void refuse_session(const Scope& scope) {
  if (!scope.caller.is_in_browser()) return;
  refuse(409, "logged_in", "a session begins no other: ask with a token, or at the unix socket");
}

}  // namespace

/// The code stands behind the #: the page takes it from there, and browsers send it to nobody.
Answer show_dashboard(const Scope& scope, Request& request) {
  refuse_session(scope);
  std::string address = to_text(scope.settings.public_url);
  if (address.empty()) address = scope.caller.origin;
  if (address.empty()) address = scope.settings.dashboard();
  if (address.empty()) {
    refuse(409, "no_tcp_address",
           "a browser cannot reach this stepd, which listens on no TCP address: put listen = "
           "[\"unix:PATH\", \"tcp:127.0.0.1:7711\"] into its configuration and start it again");
  }
  note(scope, request, access::outcome_done);
  Reply reply;
  JsonWriter json(reply.body);
  json.begin_object();
  json.member("address", address + "/#code=" + scope.access.sessions.invite(scope.caller));
  json.end_object();
  return reply;
}

Answer log_in(const Scope& scope, Request& request) {
  refuse_session(scope);
  note(scope, request, access::outcome_done);
  return caller_reply(scope, scope.access.sessions.begin(scope.caller));
}

Answer show_caller(const Scope& scope, Request&) { return caller_reply(scope); }

Answer log_out(const Scope& scope, Request& request) {
  scope.access.sessions.end(scope.caller);
  note(scope, request, access::outcome_done);
  return caller_reply(scope);
}

}  // namespace stepd::http
