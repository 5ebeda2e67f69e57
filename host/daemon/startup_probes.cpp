#include "host/daemon/startup_probes.hpp"

#include <chrono>
#include <condition_variable>
#include <exception>
#include <mutex>
#include <utility>

#include "host/api/http_server.hpp"
#include "host/config/config.hpp"
#include "host/config/log.hpp"
#include "host/features/hosts/probes.hpp"
#include "host/features/proxy/proxy_config.hpp"

namespace stepd::daemon {
namespace {

http::Handler startup_handler(const runtime::Clock& clock, const http::PublicUrl& url) {
  const auto connected = [](const http::ListenAddress&, http::Carries,
                            const Poco::Net::StreamSocket&) -> http::RequestHandler {
    return [](const http::Head& head, http::Body&) -> http::Answer {
      return http::reply_while_starting(head.path);
    };
  };
  const auto lane_of = [](const http::Head&, std::optional<std::string_view>) {
    return http::Lane::probe;
  };
  return {.connected = connected,
          .lane_of = lane_of,
          .now = [&clock] { return clock.now().wall; },
          .route_path = [&url](std::string_view path) { return http::route_path(url, path); }};
}

}  // namespace

StartupProbes::StartupProbes(const Config& config)
    : certificate_files_(config.tls),
      public_url_(public_url(config.proxy)),
      carries_(api_carries(config.proxy)),
      unbound_(config.listen) {
  std::erase_if(unbound_, [](const std::string& address) { return address.starts_with("unix:"); });
  thread_ = std::jthread([this](const std::stop_token& stop) {
    constexpr std::chrono::seconds between_tries(3);
    std::mutex mutex;
    std::condition_variable_any stopped;
    std::unique_lock lock(mutex);
    while (!unbound_.empty() && !stopped.wait_for(lock, stop, between_tries,
                                                  [&stop] { return stop.stop_requested(); })) {
      std::erase_if(unbound_, [this](const std::string& address) { return try_address(address); });
    }
  });
}

void StartupProbes::stop() {
  thread_ = std::jthread();
  servers_.clear();
}

/// Each address has its own server, so that one that is taken does not keep the others closed.
bool StartupProbes::try_address(const std::string& address) try {
  constexpr std::size_t connections_max = 128;
  if (address.starts_with("tls:") && !certificate_) {
    certificate_ = std::make_unique<http::Certificate>(certificate_files_, [](const auto&) {});
  }
  http::ServerSettings settings{.listen = {address},
                                .certificate = certificate_.get(),
                                .carries = carries_,
                                .connections_max = connections_max};
  auto server =
      std::make_unique<http::Server>(startup_handler(clock_, public_url_), std::move(settings));
  server->start();
  log::info("still starting, answering probes" + log::field("on", server->addresses().front()));
  servers_.push_back(std::move(server));
  return true;
} catch (const std::exception& error) {
  log::warn("probes not answered" + log::field("reason", error.what()));
  return false;
}

}  // namespace stepd::daemon
