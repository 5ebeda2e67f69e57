#include "host/features/monitoring/span_export.hpp"

#include <Poco/DateTimeFormat.h>
#include <Poco/DateTimeParser.h>
#include <Poco/Net/HTTPRequest.h>
#include <Poco/Net/HTTPResponse.h>
#include <Poco/Net/HTTPSClientSession.h>
#include <Poco/NumberParser.h>
#include <Poco/URI.h>

#include <algorithm>

#include "host/config/log.hpp"
#include "host/features/monitoring/otlp.hpp"
#include "model/codec.hpp"

namespace stepd::daemon {
namespace {

namespace net = Poco::Net;

constexpr std::size_t spans_together = 512;
constexpr std::size_t spans_waiting_max = 32'768;

constexpr std::chrono::milliseconds export_backoff_initial = std::chrono::seconds(1);
constexpr std::chrono::milliseconds export_backoff_max = std::chrono::seconds(30);

/// The delay that Retry-After asks for, in seconds or as a date (RFC 9110, 10.2.3); an hour at
/// most, and zero if there is none.
std::chrono::seconds retry_delay(const net::HTTPResponse& response) {
  const std::string header = response.get("Retry-After", "");
  Poco::Int64 seconds = 0;
  Poco::DateTime date;
  int zone = 0;
  if (!Poco::NumberParser::tryParse64(header, seconds) && header.ends_with(" GMT") &&
      Poco::DateTimeParser::tryParse(Poco::DateTimeFormat::HTTP_FORMAT, header, date, zone)) {
    seconds = -date.timestamp().elapsed() / Poco::Timestamp::resolution() + 1;
  }
  return std::chrono::seconds(std::clamp<Poco::Int64>(seconds, 0, 3600));
}

/// Adds up to a quarter, so that several daemons do not retry at the same moment.
std::chrono::milliseconds jittered(std::chrono::milliseconds backoff, const std::string& body) {
  return backoff + backoff * static_cast<int>(std::hash<std::string>{}(body) % 26) / 100;
}

class Collector {
 public:
  explicit Collector(const std::string& endpoint) : address_(endpoint) {}

  struct Answer {
    std::string trouble{};  // empty: they are taken
    bool may_pass = false;  // as OTLP says of each status
    std::chrono::seconds retry_after{};
    std::optional<std::uint64_t> rejected{};  // of a partial success
  };
  [[nodiscard]] Answer send(const std::string& body) {
    try {
      net::HTTPResponse response;
      const std::string text = post(body, response);
      const int status = response.getStatus();
      if (status / 100 == 2) {
        const RejectedSpans rejected = rejected_spans_in(text);
        if (rejected.count == 0) return {};
        return {.trouble =
                    "it rejects " + std::to_string(rejected.count) + " of them: " + rejected.reason,
                .rejected = rejected.count};
      }
      return {"it answers " + std::to_string(status),
              status == 429 || (status >= 502 && status <= 504), retry_delay(response)};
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

  /// Returns the first 64 KiB of the response's body.
  [[nodiscard]] std::string post(const std::string& body, net::HTTPResponse& response) {
    const auto session = connect();
    session->setTimeout(Poco::Timespan(3, 0));
    net::HTTPRequest request("POST", address_.getPathAndQuery(), net::HTTPMessage::HTTP_1_1);
    request.setContentType("application/json");
    request.setContentLength(static_cast<std::streamsize>(body.size()));
    session->sendRequest(request) << body;
    std::string text(std::size_t{64} * 1024, '\0');
    std::istream& stream = session->receiveResponse(response);
    stream.read(text.data(), static_cast<std::streamsize>(text.size()));
    text.resize(static_cast<std::size_t>(stream.gcount()));
    return text;
  }

  const Poco::URI address_;
  net::Context::Ptr tls_;
};

}  // namespace

SpanExport::SpanExport(TracesConfig config, storage::Reader& reader)
    : config_(std::move(config)), reader_(reader) {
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

std::vector<engine::TraceSpan> SpanExport::with_flow_steps(std::vector<engine::TraceSpan> batch) {
  std::vector<engine::TraceSpan> spans;
  for (engine::TraceSpan& span : batch) {
    if (span.flow_trace) {
      std::ranges::move(flow_steps_of(span.job, *span.flow_trace), std::back_inserter(spans));
    }
    if (span.is_exported) spans.push_back(std::move(span));
  }
  return spans;
}

/// A job that is gone or cannot be read counts as one dropped span.
std::vector<engine::TraceSpan> SpanExport::flow_steps_of(engine::JobId job,
                                                         const engine::JobTrace& trace) {
  try {
    if (const auto loaded = reader_.find(job)) return engine::spans_of_flow_steps(*loaded, trace);
    ++dropped_;
  } catch (const storage::StoreError&) {
    ++dropped_;
  } catch (const engine::UnreadableRecord&) {
    ++dropped_;
  }
  return {};
}

void SpanExport::run(const std::stop_token& stop) {
  Collector collector(config_.endpoint);
  std::condition_variable_any pause;
  int batches_at_the_end = 4;
  for (auto batch = next_batch(stop); !batch.empty(); batch = next_batch(stop)) {
    batch = with_flow_steps(std::move(batch));
    if (batch.empty()) continue;
    const std::string body = otlp_of(batch, config_.service);
    Collector::Answer answer = collector.send(body);
    auto backoff = export_backoff_initial;
    for (; answer.may_pass && !stop.stop_requested(); answer = collector.send(body)) {
      note(answer.trouble);
      std::unique_lock lock(mutex_);
      const auto delay =
          std::max<std::chrono::milliseconds>(jittered(backoff, body), answer.retry_after);
      pause.wait_for(lock, stop, delay, [] { return false; });
      backoff = std::min(backoff * 2, export_backoff_max);
    }
    note(answer.trouble);
    if (!answer.trouble.empty())
      dropped_ += std::min<std::uint64_t>(answer.rejected.value_or(batch.size()), batch.size());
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
