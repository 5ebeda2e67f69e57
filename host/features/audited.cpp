#include "host/features/audited.hpp"

#include <Poco/Exception.h>
#include <Poco/URI.h>

#include <utility>

#include "base/json/json_check.hpp"
#include "base/json/json_cursor.hpp"
#include "host/features/values/large_bodies.hpp"

namespace stepd::http {
namespace {

/// A text without its quotes, all else as JSON; empty: there is none.
std::string plain_member(std::string_view object, std::string_view name) {
  const std::string_view value = object.empty() ? object : text::child(object, name);
  if (value == "null") return {};
  return value.starts_with('"') ? text::unquoted(value) : text::without_blanks(value);
}

/// Empty where it is no JSON, which the operation will say.
std::string_view body_for_audit(const Scope& scope, Request& request) {
  if (request.operation.body.is_null()) return {};
  const engine::Limits& limits = scope.settings.limits;
  const std::string_view body = request.body.all(
      large_body_max(scope.settings, request.operation)
          .value_or(scope.settings.document_bytes_max + limits.inline_output_max()));
  return text::find_syntax_fault(body, limits.json_depth_max) ? "" : body;
}

/// The rest of an address may be a secret.
std::string host_in(const std::string& address) {
  try {
    return Poco::URI(address).getHost();
  } catch (const Poco::Exception&) {
    return {};  // the operation will say so
  }
}

}  // namespace

access::Deed by_caller(const Scope& scope, access::Deed deed) {
  deed.actor = scope.caller.actor;
  deed.door = scope.caller.door;
  return deed;
}

access::Deed deed_of(const api::Target& request) {
  const bool has_tenant = request.operation.of_a_tenant || request.names_tenant;
  return {.tenant = has_tenant ? request.tenant : "",
          .verb = request.operation.id,
          .object = request.subject};
}

access::Deed deed_of(const Scope& scope, Request& request) {
  const std::string_view body = body_for_audit(scope, request);
  const auto said = [&](std::string_view name) {
    return request.query.one(name).value_or(plain_member(body, name));
  };
  access::Deed deed = deed_of(request);
  if (deed.object.empty()) deed.object = said("job");
  deed.on_behalf_of = said("actor");
  deed.request = said("request_id");
  deed.reason = said("reason");
  // A letter's number is gone with the letter, so the answer names its message as the object.
  if (deed.verb == "discard_letter" || deed.verb == "replay_letter") {
    deed.details = "letter=" + std::exchange(deed.object, {});
  }
  if (deed.verb == "erase_data") return deed;  // The audit must not keep the erased value (D15).
  for (const char* name : {"verb",        "filter", "expect",
                           "step",        "from",   "to",
                           "force",       "truth",  "priority",
                           "type",        "key",    "subscriber",
                           "name",        "role",   "tenants",
                           "expires",     "latest", "prune",
                           "correlation", "early",  "steps",
                           "run_at",      "delay",  "error",
                           "since",       "until",  "even_if_cancelled",
                           "every",       "source", "version"}) {
    const std::string value = said(name);
    if (!value.empty()) deed.details += (deed.details.empty() ? "" : " ") + (name + ('=' + value));
  }
  if (const std::string to = host_in(said("post")); !to.empty()) deed.details += " post=" + to;
  return deed;
}

bool only_counts(const Scope& scope, Request& request) {
  return request.operation.find("expect") != nullptr &&
         plain_member(body_for_audit(scope, request), "expect").empty();
}

void note(const Scope& scope, access::Deed deed, std::string outcome) {
  deed.outcome = std::move(outcome);
  scope.access.audit.note(by_caller(scope, std::move(deed)));
}

void deny(const Scope& scope, access::Deed deed, Problem problem) {
  deed.outcome = problem.code;
  scope.access.audit.note_refusal(by_caller(scope, std::move(deed)));
  throw Refusal(std::move(problem));
}

void demand(const Scope& scope, access::Role role, const access::Deed& deed) {
  if (const access::Role own = scope.caller.role_in(deed.tenant); own < role) {
    deny(scope, deed,
         {403, "role_needed",
          "this needs the role " + std::string(name_of(role)) + ", and " + scope.caller.actor +
              " has " + std::string(name_of(own)) + ": ask an administrator for another"});
  }
  if (deed.tenant.empty() || scope.caller.has_tenant(deed.tenant)) return;
  deny(scope, deed,
       {404, "no_such_tenant",
        scope.caller.actor + " has no tenant " + deed.tenant +
            "; choose one of its tenants, such as " + scope.caller.tenants.front()});
}

Announced::Announced(const Scope& scope, access::Deed deed) : audit_(scope.access.audit) {
  try {
    number_ = audit_.announce(by_caller(scope, std::move(deed)));
  } catch (const storage::StoreError& error) {
    if (error.kind == storage::StoreError::Kind::away) throw;
    refuse(507, "not_stored",
           std::string("not recorded: no change is made while the audit log cannot be written: ") +
               error.what());
  }
}

void Announced::conclude(access::Deed result) { audit_.conclude(number_, std::move(result)); }

void Announced::conclude_by(const Reply& reply) {
  const std::string_view said =
      reply.content_type == "application/x-ndjson" ? std::string_view() : reply.body;
  const bool has_counted = plain_member(said, "carried_out") == "false";
  const std::string made = plain_member(said, "job");
  const std::string message = plain_member(said, "message");
  std::string details = made.empty() ? plain_member(said, "summary") : "job=" + made;
  if (!message.empty()) {
    details.append(details.empty() ? "" : " ") += "subscriber=" + plain_member(said, "subscriber");
  }
  conclude({.object = message.empty() ? plain_member(said, "id") : message,
            .details = std::move(details),
            .request = plain_member(said, "request_id"),
            .outcome = reply.status >= 400 ? plain_member(said, "code")
                       : has_counted       ? "only_counted"
                                           : access::outcome_done});
}

}  // namespace stepd::http
