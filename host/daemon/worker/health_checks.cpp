#include "host/daemon/worker/health_checks.hpp"

#include <functional>
#include <utility>

#include "host/config/log.hpp"
#include "host/core/runtime/clock.hpp"

namespace stepd::daemon {
namespace {

http::Handler health_handler(std::function<http::Reply(std::string_view)> reply_to) {
  http::RequestHandler answer = [reply = std::move(reply_to)](const http::Head& head,
                                                              http::Body&) -> http::Answer {
    return reply(head.path);
  };
  return {.connected = [answer](const auto&, http::Carries, const auto&) { return answer; },
          .lane_of = [](const http::Head&, auto) { return http::Lane::probe; },
          .now = [] { return runtime::SystemClock().now().wall; }};
}

}  // namespace

HealthChecks::HealthChecks(const std::string& address)
    : server_(health_handler(std::bind_front(&HealthChecks::reply_to, this)),
              {.listen = {"tcp:" + address},
               .carries = http::Carries::no_tokens,
               .connections_max = 64}) {
  server_.start();
  log::info("answering health checks" + log::field("on", server_.addresses().front()));
}

void HealthChecks::report(std::string unreadiness) {
  const std::scoped_lock lock(mutex_);
  unreadiness_ = std::move(unreadiness);
  reported_at_ = std::chrono::steady_clock::now();
}

/// A plugin may load for minutes, so the main loop counts only once it has begun.
http::Reply HealthChecks::reply_to(std::string_view path) const {
  const auto text = [](int status, const std::string& line) {
    return http::Reply{.status = status, .body = line + '\n', .content_type = "text/plain"};
  };
  if (path != "/live" && path != "/ready") return text(404, "use /live or /ready");
  const std::scoped_lock lock(mutex_);
  if (reported_at_ && std::chrono::steady_clock::now() - *reported_at_ > std::chrono::minutes(1))
    return text(503, "the worker has not responded for a minute: restart it");
  return path == "/live" || unreadiness_.empty() ? text(200, "ok") : text(503, unreadiness_);
}

}  // namespace stepd::daemon
