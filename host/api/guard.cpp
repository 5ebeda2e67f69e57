#include "host/api/guard.hpp"

#include <Poco/Net/SocketImpl.h>
#include <sys/socket.h>

#include <optional>
#include <utility>

#include "base/encoding/utf8.hpp"
#include "host/api/dashboard/page.hpp"
#include "host/features/proxy/identity_headers.hpp"

namespace stepd::http {
namespace {

/// The file's permissions have let in its owner and root alone.
access::Caller user_at(const Poco::Net::StreamSocket& socket) {
  ucred peer{};
  socklen_t length = sizeof peer;
  const bool told =
      ::getsockopt(socket.impl()->sockfd(), SOL_SOCKET, SO_PEERCRED, &peer, &length) == 0;
  return {.actor = "uid:" + (told ? std::to_string(peer.uid) : "unknown"),
          .door = "unix",
          .role = access::Role::administer,
          .process = peer.pid};
}

/// Empty: none.
std::string_view token_of(const Head& head) {
  constexpr std::string_view scheme = "Bearer ";
  const std::string_view said = head.field("Authorization").value_or("");
  return same_name(said.substr(0, scheme.size()), scheme) ? said.substr(scheme.size()) : "";
}

}  // namespace

Guard::Guard(access::Access& access, const ListenAddress& address, Carries carries,
             const Poco::Net::StreamSocket& socket, const GuardSettings& settings)
    : access_(access),
      address_(address),
      carries_(carries),
      settings_(settings),
      peer_(peer_address(address, socket), settings.trusted_proxies),
      local_user_(address.is_unix() ? user_at(socket) : access::Caller{}) {}

access::Caller Guard::admit(const Head& head) const {
  if (is_local(head)) {
    if (!access::is_shaped_as_token(token_of(head))) return local_user_;
    access::Caller caller = by_token(head);
    caller.process = local_user_.process;
    return caller;
  }
  if (!address_.is_unix()) {
    demand_tls_or_proxy(head);
    keep_pages_out(head);
  }
  if (carries_ == Carries::no_tokens) {
    if (settings_.dtm.serves(head.path))
      return {.actor = "dtm", .door = door_of(head), .role = access::Role::operate};
    refuse(403, "dtm_only",
           "this port serves DTM's clients, below " + std::string(settings_.dtm.base) +
               "; all else is asked at the other addresses");
  }
  const bool is_open = head.path == "/v1/health" || page_file_at(head.path) != nullptr;
  if (is_open && !head.field("Authorization")) return {.door = door_of(head)};
  // DTM's interface makes changes by GET, so a link must not reach it with the proxy's cookie.
  if (!token_of(head).empty() || address_.is_unix() || settings_.dtm.serves(head.path)) {
    return by_token(head);
  }
  const auto sign_on = access_.sign_on();
  const bool is_of_user = sign_on && names_user(head, sign_on->settings());
  return is_of_user ? by_proxy(head, *sign_on) : by_token(head);
}

/// The user of a proxy that connects to the Unix socket does not vouch for its clients (X52).
/// Without the table `[proxy]`, the socket's permissions alone decide (X3).
bool Guard::is_local(const Head& head) const {
  if (!address_.is_unix()) return false;
  if (settings_.public_url.origin.empty() && settings_.trusted_proxies.empty()) return true;
  if (is_forwarded(head)) return false;
  const std::string_view host = head.host.value_or("");
  // The local clients send this name, even if the public URL has it too.
  return host == "localhost" || !settings_.public_url.is_named_by(host);
}

std::string Guard::door_of(const Head& head) const {
  return address_.is_unix() && !is_local(head) ? "unix-proxy" : peer_.client_address(head);
}

/// A probe comes from the platform instead of the proxy, and carries no secret (X51).
void Guard::demand_tls_or_proxy(const Head& head) const {
  if (carries_ == Carries::no_tokens || address_.has_tls || address_.is_loopback()) return;
  if (peer_.is_trusted_proxy()) return;
  if (head.path.starts_with("/v1/health") && !head.field("Authorization")) return;
  turn_away(head, {.why = "untrusted_proxy"},
            {403, "untrusted_proxy",
             "this port takes plain HTTP only from trusted proxies, and " + door_of(head) +
                 " is not one: connect through the proxy, or add this address to proxy.trusted"});
}

bool Guard::is_ours(std::string_view authority) const {
  const auto colon = authority.rfind(':');
  if (colon == std::string_view::npos) return false;
  if (authority.substr(colon + 1) != std::to_string(address_.port)) return false;
  const std::string_view host = authority.substr(0, colon);
  return host == "127.0.0.1" || host == "[::1]" || same_name(host, "localhost");
}

/// Under TLS any name will do: a browser has held it against the certificate.
void Guard::keep_pages_out(const Head& head) const {
  if (!head.host) refuse(400, "malformed_request", "the request has no Host");
  // The port without tokens is never the public address.
  const bool is_public =
      carries_ != Carries::no_tokens && settings_.public_url.is_named_by(*head.host);
  const std::string_view remedy =
      carries_ == Carries::no_tokens ? "" : "; behind a proxy, set proxy.public_url";
  if (!address_.has_tls && address_.is_loopback() && !is_ours(*head.host) && !is_public) {
    turn_away(head, {.why = "foreign_host"},
              {403, "foreign_host",
               "the request is for " + std::string(*head.host) + "; here answers localhost:" +
                   std::to_string(address_.port) + std::string(remedy)});
  }
  const auto origin = head.field("Origin");
  const auto is_own = [&](std::string_view page) {
    if (!page.empty() && same_name(page, settings_.public_url.origin)) return true;
    if (address_.has_tls) return same_name(page, "https://" + std::string(*head.host));
    constexpr std::string_view scheme = "http://";
    return page.starts_with(scheme) && is_ours(page.substr(scheme.size()));
  };
  // DTM's interface changes topics by GET, which a page sends without an Origin.
  const bool is_foreign = carries_ == Carries::no_tokens ? origin || head.field("Sec-Fetch-Site")
                                                         : origin && !is_own(*origin);
  if (!is_foreign) return;
  turn_away(head, {.why = "foreign_origin"},
            {403, "foreign_origin",
             "pages of " + std::string(origin.value_or("browsers")) +
                 " may not send requests here" + std::string(remedy)});
}

access::Caller Guard::by_token(const Head& head) const {
  const std::string_view token = token_of(head);
  if (token.empty() && address_.is_unix()) {
    turn_away(head, {.why = "no_token"},
              {401, "unauthorized",
               "a request that a proxy forwards to the Unix socket needs the header Authorization: "
               "Bearer TOKEN; let the proxy connect to a tcp: address instead"});
  }
  if (token.empty() && head.path == "/v1/workers:connect") {
    turn_away(head, {.why = "no_token"},
              {401, "unauthorized",
               "over TCP a worker needs a token of the role work: create one with `stepctl token "
               "add NAME --role work --steps PREFIX`"});
  }
  if (token.empty()) {
    turn_away(head, {.why = "no_token"},
              {401, "unauthorized",
               "over TCP every request needs the header Authorization: Bearer TOKEN (see: POST "
               "/v1/tokens)"});
  }
  auto found = access_.identify(token);
  if (const auto* known = std::get_if<access::Caller>(&found);
      known != nullptr && known->is_invited && head.path != "/v1/session") {
    found = access::Denial{known->actor, "code_misused"};
  }
  if (const auto* denial = std::get_if<access::Denial>(&found)) {
    turn_away(head, *denial,
              {401, "unauthorized",
               "the token of the request is wrong, has expired or was revoked: ask an "
               "administrator for another"});
  }
  access::Caller caller = std::get<access::Caller>(std::move(found));
  caller.door = door_of(head);
  if (!address_.is_unix()) {
    caller.origin =
        (address_.has_tls ? "https://" : "http://") + std::string(head.host.value_or(""));
  }
  return caller;
}

access::Caller Guard::by_proxy(const Head& head, const access::SignOn& sign_on) const {
  if (!peer_.is_trusted_proxy()) {
    turn_away(head, {.why = "untrusted_proxy"},
              {403, "untrusted_proxy",
               "only a trusted proxy may name a user, and " + door_of(head) +
                   " is not one: connect through the proxy, or add this address to proxy.trusted"});
  }
  const access::ProxyClaim claim = claim_in(head, sign_on.settings());
  std::optional<access::Caller> caller = sign_on.identify(claim);
  if (!caller) {
    turn_away(head, {.why = "proxy_secret_wrong"},
              {401, "unauthorized",
               "the header " + std::string(proxy_secret_header) +
                   " is missing or wrong: let the proxy send the secret in sso.secret_file"});
  }
  demand_own_page(head, caller->actor);
  if (caller->role == access::Role::none) {
    const std::string_view groups = head.field(sign_on.settings().groups_header).value_or("none");
    turn_away(
        head, {caller->actor, "user_not_mapped"},
        {403, "user_not_mapped",
         claim.user + " (groups: " + text::readable(groups, 1000) +
             ") has no role in stepd: ask an administrator to add the user or a group to [sso]"});
  }
  caller->door = door_of(head);
  return *std::move(caller);
}

/// Unlike a session, the proxy's cookie also comes with the requests of other sites' pages.
void Guard::demand_own_page(const Head& head, const std::string& actor) const {
  const std::string_view own = settings_.public_url.origin;
  const std::string_view site = head.field("Sec-Fetch-Site").value_or("none");
  const bool is_own_site = site == "same-origin" || site == "none";
  if (is_own_site && same_name(head.field("Origin").value_or(own), own)) return;
  turn_away(head, {actor, "foreign_origin"},
            {403, "foreign_origin",
             "single sign-on holds only for pages of " + std::string(own) +
                 ": open the dashboard there, or send a token"});
}

void Guard::turn_away(const Head& head, const access::Denial& denial, Problem told) const {
  const bool too_often =
      access_.turned_away({.actor = denial.actor,
                           .door = door_of(head),
                           .verb = "enter",
                           .details = std::string(head.method) + " " + std::string(head.path),
                           .outcome = denial.why});
  if (!too_often || told.status != 401) throw Refusal(std::move(told));
  refuse(429, "too_many_refusals",
         "too many requests without a valid token have come from this address: send a valid token");
}

}  // namespace stepd::http
