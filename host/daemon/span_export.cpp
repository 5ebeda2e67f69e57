#include "host/daemon/span_export.hpp"

#include <Poco/Net/HTTPRequest.h>
#include <Poco/Net/HTTPResponse.h>
#include <Poco/Net/HTTPSClientSession.h>
#include <Poco/URI.h>

#include "host/daemon/log.hpp"
#include "host/daemon/otlp.hpp"

namespace stepd::daemon {
namespace {

namespace net = Poco::Net;

constexpr std::size_t spans_together = 512;
constexpr std::size_t spans_waiting_max = 32'768;

class Collector {
 public:
  explicit Collector(const std::string& endpoint) : address_(endpoint) {}

  struct Answer {
    std::string trouble{};  // empty: they are taken
    bool may_pass = false;  // as OTLP says of each status
  };
  [[nodiscard]] Answer send(const std::string& body) {
    try {
      const int status = post(body);
      if (status / 100 == 2) return {};
      return {"it answers " + std::to_string(status),
              status == 429 || (status >= 502 && status <= 504)};
    } catch (const Poco::Exception& error) {
      return {error.displayText(), true};
    }
  }

 private:
  [[nodiscard]] std::unique_ptr<net::HTTPClientSession> connect() {
    if (address_.getScheme() == "http") {
      return std::make_unique<net::HTTPClientSession>(address_.getHost(), address_.getPort());
    }
    constexpr int chain_max = 9;
    if (!tls_) {
      tls_ = new net::Context(net::Context::TLS_CLIENT_USE, "", net::Context::VERIFY_STRICT,
                              chain_max, true);
    }
    return std::make_unique<net::HTTPSClientSession>(address_.getHost(), address_.getPort(), tls_);
  }

  [[nodiscard]] int post(const std::string& body) {
    const auto session = connect();
    session->setTimeout(Poco::Timespan(3, 0));
    net::HTTPRequest request("POST", address_.getPathAndQuery(), net::HTTPMessage::HTTP_1_1);
    request.setContentType("application/json");
    request.setContentLength(static_cast<std::streamsize>(body.size()));
    session->sendRequest(request) << body;
    net::HTTPResponse response;
    session->receiveResponse(response).ignore(4096);
    return response.getStatus();
  }

  const Poco::URI address_;
  net::Context::Ptr tls_;
};

}  // namespace

SpanExport::SpanExport(TracesConfig config) : config_(std::move(config)) {
  if (config_.endpoint.empty()) return;
  thread_ = std::jthread([this](const std::stop_token& stop) { run(stop); });
}

void SpanExport::add(std::vector<engine::TraceSpan> spans) {
  const std::scoped_lock lock(mutex_);
  const bool was_empty = waiting_.empty();
  const std::size_t taken = std::min(spans.size(), spans_waiting_max - waiting_.size());
  dropped_ += spans.size() - taken;
  std::ranges::move(std::span(spans).first(taken), std::back_inserter(waiting_));
  if (was_empty || waiting_.size() >= spans_together) more_.notify_one();
}

/// Empty: it is over.
std::vector<engine::TraceSpan> SpanExport::next_batch(const std::stop_token& stop) {
  std::unique_lock lock(mutex_);
  more_.wait(lock, stop, [this] { return !waiting_.empty(); });
  more_.wait_for(lock, stop, std::chrono::seconds(1),
                 [this] { return waiting_.size() >= spans_together; });
  std::vector<engine::TraceSpan> batch;
  for (; !waiting_.empty() && batch.size() < spans_together; waiting_.pop_front()) {
    batch.push_back(std::move(waiting_.front()));
  }
  return batch;
}

void SpanExport::run(const std::stop_token& stop) {
  Collector collector(config_.endpoint);
  std::condition_variable_any pause;
  int batches_at_the_end = 4;
  for (auto batch = next_batch(stop); !batch.empty(); batch = next_batch(stop)) {
    const std::string body = otlp_of(batch, config_.service);
    Collector::Answer answer = collector.send(body);
    for (; answer.may_pass && !stop.stop_requested(); answer = collector.send(body)) {
      note(answer.trouble);
      std::unique_lock lock(mutex_);
      pause.wait_for(lock, stop, std::chrono::seconds(2), [] { return false; });
    }
    note(answer.trouble);
    if (!answer.trouble.empty()) dropped_ += batch.size();
    if (stop.stop_requested() && (answer.may_pass || --batches_at_the_end == 0)) return;
  }
}

void SpanExport::note(const std::string& trouble) {
  std::unique_lock lock(mutex_);
  if (std::exchange(trouble_, trouble).empty() == trouble.empty()) return;
  lock.unlock();
  if (trouble.empty()) return log::info("spans are taken again");
  log::warn("spans not taken" + log::field("endpoint", config_.endpoint) +
            log::field("reason", trouble));
}

std::string SpanExport::trouble() {
  const std::scoped_lock lock(mutex_);
  return trouble_;
}

}  // namespace stepd::daemon
