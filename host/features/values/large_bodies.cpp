#include "host/features/values/large_bodies.hpp"

#include <algorithm>
#include <format>
#include <memory>
#include <utility>

#include "host/core/values/large_values.hpp"
#include "host/features/job_wait.hpp"
#include "model/large_value.hpp"

namespace stepd::http {
namespace {

/// A chunked body does not say its length. One slow client gets at most half of the budget.
std::size_t bytes_to_lease(const Head& head, std::uint64_t bytes_max) {
  constexpr std::uint64_t share_max = std::uint64_t{32} << 20U;
  return std::min({head.chunked ? bytes_max : head.length, bytes_max, share_max});
}

/// After the last turn nothing more arrives, so the rest of the body needs no lease.
bool may_read(Body& body, AwaitedLease& lease, std::size_t bytes, const Turn& turn) {
  if (turn.is_last || lease.is_held(bytes, turn.wake)) return true;
  body.pause();
  return false;
}

class AdmittedRequest final : public Pending {
 public:
  AdmittedRequest(const Scope& scope, Request request, std::uint64_t bytes_max,
                  std::function<Answer(const Scope&, Request&)> route)
      : scope_(scope),
        request_(std::move(request)),
        leased_bytes_(bytes_to_lease(request_.head, bytes_max)),
        route_(std::move(route)),
        lease_(scope.host.large_values().uploads()) {}

  std::optional<Answer> poll(const Turn& turn) override {
    if (pending_) return pending_->poll(turn);
    Body& body = request_.body;
    const bool is_large =
        !request_.head.chunked || body.gathered_bytes() > engine::readable_bytes_max;
    if ((is_large && !may_read(body, lease_, leased_bytes_, turn)) || !body.gather()) return {};
    require_access(*scope_);  // The token may have been revoked meanwhile (X7).
    Answer answer = route_(*scope_, request_);
    body.forget();
    const auto* later = std::get_if<Later>(&answer);
    if (later == nullptr) return answer;
    pending_ = later->pending;
    return pending_->poll(turn);
  }

  [[nodiscard]] std::chrono::milliseconds patience() const override {
    return pending_ ? pending_->patience() : Pending::patience();
  }
  [[nodiscard]] Lane lane() const override { return Lane::request; }

 private:
  const KeptScope scope_;
  Request request_;
  const std::size_t leased_bytes_;
  const std::function<Answer(const Scope&, Request&)> route_;
  AwaitedLease lease_;
  std::shared_ptr<Pending> pending_;  // The route has answered with it, and shares it no more.
};

}  // namespace

std::optional<std::uint64_t> large_body_max(const ApiSettings& settings,
                                            const operations::Operation& operation) {
  const std::string_view id = operation.id;
  if (id == "submit_job" || id == "plan_job" || id == "test_job") return settings.job_bytes_max;
  if (id != "resolve_step" && id != "skip_step") return std::nullopt;
  return settings.limits.output_bytes_max + other_fields_bytes_max;
}

Answer with_body_admitted(const Scope& scope, Request& request,
                          const std::function<Answer(const Scope&, Request&)>& route) {
  const Head& head = request.head;
  const bool may_be_large = head.chunked || head.length > engine::readable_bytes_max;
  const auto bytes_max =
      may_be_large ? large_body_max(scope.settings, request.operation) : std::nullopt;
  if (!bytes_max) return route(scope, request);
  if (head.length > *bytes_max) {
    refuse(413, "body_too_large",
           std::format("the body has {} bytes; at most {} are taken: store large content "
                       "elsewhere, and pass a reference to it",
                       head.length, *bytes_max));
  }
  request.body.limit(*bytes_max);
  return Later{std::make_shared<AdmittedRequest>(scope, request, *bytes_max, route)};
}

AdmittedLines::AdmittedLines(const Scope& scope, const Request& request, std::size_t line_bytes_max)
    : body_(request.body),
      lines_(request.body, line_bytes_max),
      leased_bytes_(bytes_to_lease(request.head, line_bytes_max)),
      lease_(scope.host.large_values().uploads()) {}

/// One call takes in at most one read from the socket, so a line cannot outgrow this check.
std::optional<BodyLines::Line> AdmittedLines::next(const Turn& turn) {
  if (lines_.unfinished_bytes() <= engine::readable_bytes_max) {
    lease_.end();
  } else if (!may_read(body_, lease_, leased_bytes_, turn)) {
    return std::nullopt;
  }
  return lines_.next();
}

}  // namespace stepd::http
