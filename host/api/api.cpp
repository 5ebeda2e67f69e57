#include "host/api/api.hpp"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "host/api/dashboard/page.hpp"
#include "host/features/audited.hpp"
#include "host/features/damage.hpp"
#include "host/features/functions.hpp"
#include "host/features/hosts/probes.hpp"
#include "host/features/plugins/plugin_control.hpp"
#include "host/features/proxy/identity_headers.hpp"
#include "host/features/quotas/quota_checks.hpp"
#include "host/features/values/large_bodies.hpp"
#include "host/features/values/whole_answers.hpp"
#include "model/name_check.hpp"

namespace stepd::http {
namespace {

/// HEAD is answered as GET; the connection keeps the body to itself.
bool serves(const Route& route, std::string_view method) {
  const std::string_view own = route.operation.method;
  return own == method || (method == "HEAD" && own == "GET");
}

std::string allowed_methods(std::string_view path) {
  std::string methods;
  for (const Route& route : routes()) {
    if (!operations::subject_in(path, route.operation)) continue;
    if (!methods.empty()) methods += ", ";
    methods += route.operation.method;
    if (route.operation.method == "GET") methods += ", HEAD";
  }
  return methods;
}

Reply not_served(const Head& head) {
  const std::string methods = allowed_methods(head.path);
  if (methods.empty()) {
    return reply_to({.status = 404,
                     .code = "no_such_path",
                     .detail = "there is nothing at " + std::string(head.path) +
                               " (see: GET /v1/openapi.json)"});
  }
  Reply reply = reply_to({.status = 405,
                          .code = "method_not_allowed",
                          .detail = std::string(head.method) + " does not apply to " +
                                    std::string(head.path) + "; " + methods + " does"});
  reply.fields = "Allow: " + methods + "\r\n";
  return reply;
}

/// Tenants are plain words, so that they can stand in a path or a metric as they are.
/// A token of a single tenant needs not name it, nor does a request for all of a token's tenants.
std::string tenant_of(const Scope& scope, const Head& head, const Query& query) {
  const auto value = head.field("X-Stepd-Tenant");
  const std::vector<std::string>& own = scope.caller.tenants;
  const bool is_implied =
      own.size() == 1 || (!own.empty() && query.truth("all_tenants").value_or(false));
  if (!value) return is_implied ? own.front() : "default";
  const std::size_t bytes_max = scope.settings.limits.name_bytes_max;
  if (value->size() > bytes_max || !engine::is_word(*value)) {
    refuse(400, "bad_tenant",
           "X-Stepd-Tenant is not a tenant name: 1 to " + std::to_string(bytes_max) +
               " letters, digits, dots, dashes and underscores");
  }
  return std::string(*value);
}

void authorize(const Scope& scope, const Request& request) {
  const operations::Operation& operation = request.operation;
  if (scope.caller.role >= operation.role && scope.caller.tenants.empty()) return;
  const access::Deed deed{.tenant = operation.of_a_tenant ? request.tenant : "",
                          .verb = operation.id,
                          .object = request.subject};
  demand(scope, operation.role, deed);
  if (!operation.of_all_tenants) return;
  deny(scope, deed,
       {403, "all_tenants_needed",
        "this operation covers all tenants, but " + scope.caller.actor +
            " is limited to some: ask an administrator for access"});
}

/// What programs submit, send and publish comes by the thousand a second; what a person does in a
/// browser does not.
bool is_audited(const Scope& scope, const operations::Operation& operation) {
  return operation.audited && (operation.role > access::Role::submit ||
                               scope.settings.audits_submits || scope.caller.is_in_browser());
}

Answer run_route(const Scope& scope, const Route& route, Request& request) {
  // Damage that these meet is not of the jobs' store.
  if (route.operation.role == access::Role::administer) return route.answer(scope, request);
  return ending_with([&] { return route.answer(scope, request); },
                     {.recover = [&host = scope.host] { return rethrow_telling_of_damage(host); }});
}

Answer carry_out(const Scope& scope, const Route& route, Request& request) {
  if (!is_audited(scope, route.operation) || only_counts(scope, request)) {
    return run_route(scope, route, request);
  }
  // Shared by the two ways in which the request may end.
  const auto announced = std::make_shared<Announced>(scope, deed_of(scope, request));
  const auto finish = [announced](Reply reply) {
    announced->conclude_by(reply);
    return reply;
  };
  const auto recover = [announced] { return announced->unless_refused([]() -> Reply { throw; }); };
  return ending_with([&] { return run_route(scope, route, request); }, {finish, recover});
}

/// Only reads answer with a job's values. A submit that waits and an export fill in their own (Z5).
Answer carry_out_read(const Scope& scope, const Route& route, Request& request) {
  const WholeAnswers whole{.reader = scope.host.reader(),
                           .tenant = request.tenant,
                           .is_summary = request.query.truth("summary").value_or(false)};
  const auto finish = [whole, &host = scope.host](Reply reply) {
    return telling_of_damage(host, [&] { return whole(std::move(reply)); });
  };
  Answer answer = ending_with([&] { return carry_out(scope, route, request); }, {finish});
  if (auto* stream = std::get_if<Stream>(&answer)) stream->source = whole(stream->source);
  return answer;
}

/// Ends a stream or download within a second of the end of its token or session (X7).
class AdmittedSource final : public Source {
 public:
  AdmittedSource(const Scope& scope, std::shared_ptr<Source> source)
      : scope_(scope), source_(std::move(source)) {}

  Next produce(std::string& out, const Turn& turn) override {
    const bool is_admitted = is_surely_admitted();
    const Next next = telling_of_damage(scope_->host, [&] {
      return source_->produce(out, {.wake = turn.wake, .is_last = turn.is_last || !is_admitted});
    });
    if (is_admitted) return next;
    out.clear();
    return Next::end;
  }

  [[nodiscard]] std::chrono::milliseconds patience() const override {
    if (scope_->caller.actor.starts_with("uid:") && scope_->caller.session.empty())
      return source_->patience();
    return std::min(source_->patience(), scope_->access.recheck_interval());
  }

 private:
  /// A stream has no status left to send. Its client connects again, and then gets the reason.
  [[nodiscard]] bool is_surely_admitted() const try {
    return scope_->access.still_admits(scope_->caller);
  } catch (const storage::StoreError&) {
    return false;
  }

  const KeptScope scope_;
  const std::shared_ptr<Source> source_;
};

Answer answer_by(const Scope& scope, const Route& route, const Head& head, Body& body) {
  Query query(head.query, route.operation);
  std::string subject =
      percent_decoded(operations::subject_in(head.path, route.operation).value_or(""));
  Request request{{route.operation, {}, std::move(subject)}, head, body, std::move(query)};
  request.tenant = tenant_of(scope, head, request.query);
  request.names_tenant = head.field("X-Stepd-Tenant").has_value();
  // Who finds a token lying about revokes it whole, and the audit is not to have it.
  if (route.operation.id == "revoke_token") {
    request.subject = std::string(access::id_of_token(request.subject));
  }
  authorize(scope, request);
  const auto work = [&] {
    if (route.operation.method == "GET" && route.operation.of_a_tenant) {
      return carry_out_read(scope, route, request);
    }
    return with_body_admitted(scope, request, [&route](const Scope& kept, Request& admitted) {
      return carry_out(kept, route, admitted);
    });
  };
  Answer answer = is_under_connection_quota(scope, request)
                      ? within_connection_quota(scope, request.tenant, work)
                      : work();
  if (auto* download = std::get_if<Download>(&answer)) {
    download->source = std::make_shared<AdmittedSource>(scope, download->source);
  } else if (auto* stream = std::get_if<Stream>(&answer)) {
    stream->source = std::make_shared<AdmittedSource>(scope, stream->source);
  }
  return answer;
}

}  // namespace

const std::vector<Route>& routes() {
  static const std::vector<Route> all = [] {
    std::vector<Route> made;
    for (const Served& each : served_operations()) {
      made.push_back({operations::operation(each.operation), each.answer});
    }
    return made;
  }();
  return all;
}

Answer Api::answer(const Head& head, Body& body, const access::Caller& caller,
                   ConnectionSeat* seat) const {
  Scope scope{host_, access_, settings_, requests_, caller, std::nullopt, news_, seat};
  if (settings_.traces) scope.trace = trace_in(head);
  if (settings_.rescans_plugins && head.method == "POST") settings_.plugins->rescan();
  if (settings_.dtm.serves(head.path)) return settings_.dtm.answer(scope, head, body);
  if (const PageFile* file = page_file_at(head.path)) {
    const auto sign_on = access_.sign_on();
    return page_reply(*file, head,
                      {.prefix = settings_.public_url.prefix,
                       .has_proxy_user = sign_on && names_user(head, sign_on->settings())});
  }
  const auto route = std::ranges::find_if(routes(), [&head](const Route& each) {
    return serves(each, head.method) && operations::subject_in(head.path, each.operation);
  });
  if (route == routes().end()) return not_served(head);
  const auto count =
      [&counts = requests_[static_cast<std::size_t>(route - routes().begin())]](int status) {
        counts.at(static_cast<std::size_t>(status / 100)).fetch_add(1, std::memory_order_relaxed);
      };
  const auto finish = [count](Reply reply) {
    count(reply.status);
    return reply;
  };
  const auto recover = [count]() -> Reply {
    try {
      throw;
    } catch (const Refusal& refusal) {
      count(refusal.problem.status);
      throw;
    } catch (const std::exception&) {
      count(500);
      throw;
    }
  };
  Answer answer =
      ending_with([&] { return answer_by(scope, *route, head, body); }, {finish, recover});
  if (std::holds_alternative<Stream>(answer) || std::holds_alternative<Download>(answer)) {
    count(200);
  }
  if (std::holds_alternative<Upgrade>(answer)) count(101);
  return answer;
}

/// A submit reads the store only for workflows, queues and quotas. A wrong guess costs a few
/// milliseconds.
Lane Api::lane_of(const Head& head, std::optional<std::string_view> body) const {
  if (is_probe(head.path)) return Lane::probe;
  if (head.path == "/v1/health") return head.field("Authorization") ? Lane::monitor : Lane::probe;
  if (head.path == "/metrics") return Lane::monitor;
  const bool is_plain_submit = head.method == "POST" && head.path == "/v1/jobs" && body &&
                               !settings_.audits_submits && !counts_unsettled_jobs(settings_) &&
                               body->find("\"workflow\"") == std::string_view::npos &&
                               body->find("\"queue\"") == std::string_view::npos &&
                               !may_exceed_priority_quota(settings_, *body);
  return is_plain_submit && !settings_.rescans_plugins ? Lane::quick : Lane::request;
}

}  // namespace stepd::http
