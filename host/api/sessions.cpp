#include "host/features/audited.hpp"
#include "host/features/routes.hpp"

/// How a browser gets in (X9). A full disk keeps nobody from looking at it, so these are noted in
/// the audit and not announced.
namespace stepd::http {
namespace {

/// Otherwise a session could last for ever, or outlast the sign-in at a proxy.
void refuse_session(const Scope& scope) {
  if (!scope.caller.is_in_browser()) return;
  refuse(409, "logged_in", "a session begins no other: ask with a token, or at the unix socket");
}

}  // namespace

/// The code stands behind the #: the page takes it from there, and browsers send it to nobody.
api::Dashboard show_dashboard(const Scope& scope, const api::ShowDashboardRequest& request) {
  refuse_session(scope);
  std::string address = to_text(scope.settings.public_url);
  if (address.empty()) address = scope.caller.origin;
  if (address.empty()) address = scope.settings.dashboard();
  if (address.empty()) {
    refuse(409, "no_tcp_address",
           "a browser cannot reach this stepd, which listens on no TCP address: put listen = "
           "[\"unix:PATH\", \"tcp:127.0.0.1:7711\"] into its configuration and start it again");
  }
  note(scope, deed_of(request), access::outcome_done);
  return {address + "/#code=" + scope.access.sessions.invite(scope.caller)};
}

api::Caller show_caller(const Scope& scope, const api::ShowCallerRequest&) {
  const access::Caller& caller = scope.caller;
  api::Caller response{.actor = caller.actor,
                       .role = std::string(name_of(caller.role)),
                       .tenants = unless_empty(caller.tenants)};
  if (!caller.claim) return response;
  auto& roles = response.tenant_roles.emplace();
  for (const auto& [tenant, role] : caller.tenant_roles) roles.emplace_back(tenant, name_of(role));
  const auto sign_on = scope.access.sign_on();
  response.sign_out_url = unless_empty(sign_on ? sign_on->settings().sign_out_url : "");
  return response;
}

api::Caller log_in(const Scope& scope, const api::LogInRequest& request) {
  refuse_session(scope);
  note(scope, deed_of(request), access::outcome_done);
  api::Caller caller = show_caller(scope, request);
  caller.secret = scope.access.sessions.begin(scope.caller);
  return caller;
}

api::Caller log_out(const Scope& scope, const api::LogOutRequest& request) {
  scope.access.sessions.end(scope.caller);
  note(scope, deed_of(request), access::outcome_done);
  return show_caller(scope, request);
}

}  // namespace stepd::http
