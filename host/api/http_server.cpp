#include "host/api/http_server.hpp"

#include <chrono>
#include <condition_variable>
#include <memory>
#include <mutex>

#include "base/http/connection.hpp"
#include "host/api/dashboard/page.hpp"
#include "host/api/guard.hpp"
#include "host/features/hosts/probes.hpp"
#include "host/features/posting.hpp"
#include "host/features/quotas/tenant_connections.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"
#include "storage/store.hpp"

namespace stepd::http {
namespace {

Problem broken(const storage::StoreError& error) {
  if (error.kind == storage::StoreError::Kind::away) {
    return store_away(std::string("the database is not available; try again later: ") +
                      error.what());
  }
  const bool full = error.kind == storage::StoreError::Kind::full;
  return {.status = full ? 507 : 503,
          .code = full ? "storage_full" : "storage",
          .detail = std::string("the storage cannot be used now: ") + error.what()};
}

Problem unreadable(const engine::UnreadableRecord& error) {
  if (dynamic_cast<const engine::DamagedRecord*>(&error) != nullptr) {
    return {.status = 500, .code = "record_unreadable", .detail = error.what()};
  }
  return {.status = 500,
          .code = "record_unreadable",
          .detail = std::string("the record of this job cannot be read: ") + error.what() +
                    "; run the stepd that wrote it, or restore a backup of the state folder; "
                    "`stepctl job why` says more of a damaged job"};
}

/// Inside a catch block; rethrows what is not the store's.
Reply reply_to_store(const Head& head, const std::function<void(const std::string&)>& report) {
  try {
    throw;
  } catch (const storage::StoreError& error) {
    // The host logs an outage once; each request would log it again.
    if (error.kind != storage::StoreError::Kind::away) report(failure(head, error));
    return reply_to(broken(error));
  } catch (const engine::UnreadableRecord& error) {
    report(failure(head, error));
    return reply_to(unreadable(error));
  }
}

Handler handler_of(const Api& api, access::Access& access, const HttpSettings& settings) {
  const GuardSettings guarded{.dtm = settings.api.dtm,
                              .public_url = settings.api.public_url,
                              .trusted_proxies = settings.trusted_proxies};
  const auto connected = [&api, &access, report = settings.report, guarded](
                             const ListenAddress& address, Carries carries,
                             const Poco::Net::StreamSocket& socket) {
    return [&api, &report, carries, guard = Guard(access, address, carries, socket, guarded),
            seat = std::make_shared<ConnectionSeat>()](const Head& head, Body& body) -> Answer {
      if (carries != Carries::no_tokens && is_probe(head.path)) return api.answer(head, body, {});
      return ending_with([&] { return api.answer(head, body, guard.admit(head), seat.get()); },
                         {.recover = [&report, &head] { return reply_to_store(head, report); }});
    };
  };
  return {
      .connected = connected,
      .lane_of = [&api](const Head& head,
                        std::optional<std::string_view> body) { return api.lane_of(head, body); },
      .now = [&api] { return api.now().wall; },
      .route_path =
          [url = guarded.public_url](std::string_view path) { return route_path(url, path); }};
}

bool is_served(std::string_view path) {
  return path.starts_with("/v1/") || path.starts_with("/api/") || path == "/metrics" ||
         page_file_at(path) != nullptr;
}

}  // namespace

/// A prefix may equal the start of one of stepd's own paths, as /jobs does. It is therefore removed
/// only if stepd serves what remains.
std::string_view route_path(const PublicUrl& url, std::string_view path) {
  if (url.prefix.empty() || !path.starts_with(url.prefix)) return path;
  const std::string_view rest = path.substr(url.prefix.size());
  if (rest.empty()) return "/";
  return is_served(rest) ? rest : path;
}

HttpServer::HttpServer(runtime::Host& host, access::Access& access, const HttpSettings& settings)
    : host_(host),
      api_(host, access, with_own(settings.api)),
      server_(handler_of(api_, access, settings), static_cast<const ServerSettings&>(settings)) {}

ApiSettings HttpServer::with_own(ApiSettings own) {
  own.dashboard = [this] { return server_.dashboard(); };
  own.connections = [this] { return server_.connections(); };
  own.recent_calls = [this] { return recent_calls_.minutes(host_.now().wall, host_.step_loads()); };
  return own;
}

void HttpServer::count_calls(const std::stop_token& stop) {
  std::mutex mutex;
  std::condition_variable_any stopped;
  std::unique_lock lock(mutex);
  while (!stopped.wait_for(lock, stop, std::chrono::minutes(1),
                           [&stop] { return stop.stop_requested(); })) {
    recent_calls_.note(host_.now().wall, host_.step_loads());
  }
}

void HttpServer::start() {
  server_.start();
  counter_ = std::jthread([this](const std::stop_token& stop) { count_calls(stop); });
}

void HttpServer::stop() {
  counter_ = std::jthread();
  server_.stop();
}

}  // namespace stepd::http
