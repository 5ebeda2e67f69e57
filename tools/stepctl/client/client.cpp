#include "tools/stepctl/client/client.hpp"

#include <Poco/Exception.h>
#include <Poco/Net/HTTPClientSession.h>
#include <Poco/Net/HTTPRequest.h>
#include <Poco/Net/HTTPResponse.h>
#include <Poco/Net/StreamSocket.h>
#include <Poco/Timespan.h>
#include <Poco/Timestamp.h>
#include <Poco/UUIDGenerator.h>
#include <sys/socket.h>

#include <array>
#include <condition_variable>
#include <deque>
#include <mutex>
#include <thread>

#include "base/encoding/url.hpp"
#include "base/endpoint/connect.hpp"

namespace stepd::stepctl {
namespace {

namespace net = Poco::Net;
using Poco::Net::HTTPMessage;
using Poco::Net::HTTPRequest;

constexpr std::size_t answer_bytes_max = std::size_t{1} << 30U;
const Poco::Timespan answer_time(120, 0);
constexpr long silence_seconds_max = 45;  // A stream has a comment every 15 s.
const Poco::Timespan without_end(0);

std::string current_token(const Client::Credentials& credentials) {
  return credentials.token ? credentials.token->read().value : "";
}

HTTPRequest request_for(const std::string& method, const std::string& path, const Address& address,
                        const Client::Credentials& credentials) {
  HTTPRequest request = endpoint::request_to(address, path, current_token(credentials));
  request.setMethod(method);
  request.setKeepAlive(false);
  if (!credentials.tenant.empty()) request.set("X-Stepd-Tenant", credentials.tenant);
  return request;
}

/// By the daemon's clock where it says so, else by this machine's, on which it mostly runs.
Instant date_of(const net::HTTPResponse& response) {
  Poco::Timestamp date;
  try {
    if (response.has("Date")) date = response.getDate();
  } catch (const Poco::SyntaxException&) {
    // No date after all.
  }
  return Instant(std::chrono::microseconds(date.epochMicroseconds()));
}

void read_body(std::istream& stream, const net::HTTPResponse& response, const Client::Take& take) {
  std::array<char, 65536> piece{};
  Poco::Int64 bytes = 0;
  for (; stream.read(piece.data(), piece.size()).gcount() > 0; bytes += stream.gcount()) {
    take({piece.data(), static_cast<std::size_t>(stream.gcount())});
  }
  const auto promised = response.getContentLength64();
  if (promised != HTTPMessage::UNKNOWN_CONTENT_LENGTH && bytes != promised) {
    throw ConnectionLost("the answer ended after " + std::to_string(bytes) + " of " +
                         std::to_string(promised) + " bytes");
  }
}

std::string body_of(std::istream& stream, const net::HTTPResponse& response) {
  std::string body;
  read_body(stream, response, [&body](std::string_view piece) {
    if (body.size() >= answer_bytes_max) throw ConnectionLost("the answer has more than 1 GiB");
    body += piece;
  });
  return body;
}

/// A proxy's 502 or 504 means the same as a broken connection. stepd's own is a problem document.
std::istream& receive(net::HTTPClientSession& session, net::HTTPResponse& response) {
  std::istream& stream = session.receiveResponse(response);
  const auto status = response.getStatus();
  const bool is_gateway_error = status == net::HTTPResponse::HTTP_BAD_GATEWAY ||
                                status == net::HTTPResponse::HTTP_GATEWAY_TIMEOUT;
  if (is_gateway_error && !response.getContentType().starts_with("application/problem+json")) {
    throw ConnectionLost("a proxy answered with status " + std::to_string(status) +
                         ", so stepd is down or took longer than the proxy waits");
  }
  return stream;
}

void send(net::HTTPClientSession& session, HTTPRequest& request, const std::string& body) {
  if (request.getMethod() == HTTPRequest::HTTP_POST) {
    request.setContentLength64(static_cast<Poco::Int64>(body.size()));
  }
  std::ostream& out = session.sendRequest(request);
  out.write(body.data(), static_cast<std::streamsize>(body.size()));
  out.flush();
}

Answer exchange(net::StreamSocket socket, HTTPRequest request, const std::string& body,
                const Poco::Timespan& patience, const Client::Take& take) {
  socket.setReceiveTimeout(patience);
  socket.setSendTimeout(answer_time);
  net::HTTPClientSession session(socket);
  try {
    send(session, request, body);
  } catch (const Poco::Exception&) {
    // A daemon that refuses early answers before it has read everything; hear what it says.
  }
  try {
    net::HTTPResponse response;
    std::istream& stream = receive(session, response);
    Answer answer;
    answer.status = response.getStatus();
    answer.at = date_of(response);
    if (take && answer.is_good()) {
      read_body(stream, response, take);
    } else {
      answer.body = body_of(stream, response);
    }
    return answer;
  } catch (const Poco::Exception& trouble) {
    throw ConnectionLost(trouble.displayText());
  }
}

class SocketFeed final : public EventFeed {
 public:
  explicit SocketFeed(net::StreamSocket socket)
      : socket_(std::move(socket)), session_(std::make_unique<net::HTTPClientSession>(socket_)) {}

  ~SocketFeed() override {
    reader_.request_stop();
    room_.notify_all();
    // Past TLS, whose state is the reader's.
    ::shutdown(socket_.impl()->sockfd(), SHUT_RDWR);
  }

  /// The answer's head; a body only when it is no stream.
  Answer open(HTTPRequest request) {
    try {
      send(*session_, request, "");
      net::HTTPResponse response;
      std::istream& stream = receive(*session_, response);
      Answer answer;
      answer.status = response.getStatus();
      answer.at = date_of(response);
      if (!answer.is_good()) {
        answer.body = body_of(stream, response);
        return answer;
      }
      socket_.setReceiveTimeout(Poco::Timespan(silence_seconds_max, 0));
      reader_ = std::jthread([this, &stream](std::stop_token stop) { read(stream, stop); });
      return answer;
    } catch (const Poco::Exception& trouble) {
      throw ConnectionLost(trouble.displayText());
    }
  }

  std::optional<News> next(std::chrono::milliseconds patience) override {
    std::unique_lock lock(mutex_);
    if (!news_.wait_for(lock, patience, [this] { return !mailbox_.empty(); })) {
      return std::nullopt;
    }
    News news = std::move(mailbox_.front());
    mailbox_.pop_front();
    lock.unlock();
    room_.notify_all();
    return news;
  }

 private:
  void read(std::istream& stream, std::stop_token stop) {
    EventParser parser;
    std::string line;
    // A stream turns an exception of its socket into an end of the text.
    while (!stop.stop_requested() && std::getline(stream, line)) {
      if (std::optional<StreamEvent> event = parser.add(line)) put(std::move(*event), stop);
    }
    put(StreamEnded{}, stop);
  }

  void put(News news, std::stop_token stop) {
    std::unique_lock lock(mutex_);
    room_.wait(lock, stop, [this] { return mailbox_.size() < mailbox_max; });
    mailbox_.push_back(std::move(news));
    lock.unlock();
    news_.notify_all();
  }

  static constexpr std::size_t mailbox_max = 256;

  net::StreamSocket socket_;
  std::unique_ptr<net::HTTPClientSession> session_;
  std::mutex mutex_;
  std::condition_variable_any news_;
  std::condition_variable_any room_;
  std::deque<News> mailbox_;
  std::jthread reader_;  // the last member: it ends before what it uses
};

struct PlannedRequest {
  std::string method{};
  std::string path{};
  std::string content_type{};
  Poco::Timespan patience = answer_time;
  Client::Take take{};
};

/// A request is sent once more if its token was refused and the file has another by now (X11).
Answer ask_server(const Address& address, const Client::Credentials& credentials,
                  const PlannedRequest& planned, const std::string& body = {}) {
  const auto attempt = [&] {
    HTTPRequest request = request_for(planned.method, planned.path, address, credentials);
    if (!planned.content_type.empty()) request.setContentType(planned.content_type);
    return exchange(connect(address, credentials.ca_file), request, body, planned.patience,
                    planned.take);
  };
  const std::string token = current_token(credentials);
  Answer answer = attempt();
  const bool is_refused = answer.status == net::HTTPResponse::HTTP_UNAUTHORIZED ||
                          answer.status == net::HTTPResponse::HTTP_FORBIDDEN;
  if (is_refused && current_token(credentials) != token) return attempt();
  return answer;
}

}  // namespace

Answer Client::get(const std::string& path) const {
  return ask_server(address_, credentials_, {"GET", path});
}

Answer Client::post(const std::string& path, const std::string& body,
                    const std::string& content_type) const {
  return ask_server(address_, credentials_, {"POST", path, content_type}, body);
}

Answer Client::post_patiently(const std::string& path, const std::string& body) const {
  return ask_server(address_, credentials_, {"POST", path, "application/json", without_end}, body);
}

Answer Client::get_patiently(const std::string& path) const { return get_in_pieces(path, {}); }

Answer Client::download(const std::string& path, const Take& take) const {
  return ask_server(address_, credentials_, {"POST", path, {}, without_end, take});
}

Answer Client::get_in_pieces(const std::string& path, const Take& take) const {
  return ask_server(address_, credentials_, {"GET", path, {}, without_end, take});
}

Answer Client::remove(const std::string& path) const {
  return ask_server(address_, credentials_, {"DELETE", path});
}

Client::Opened Client::open_events(const std::string& path) const {
  HTTPRequest request = request_for(HTTPRequest::HTTP_GET, path, address_, credentials_);
  request.set("Accept", "text/event-stream");
  net::StreamSocket socket = connect(address_, credentials_.ca_file);
  socket.setReceiveTimeout(answer_time);
  auto feed = std::make_unique<SocketFeed>(std::move(socket));
  Answer answer = feed->open(std::move(request));
  if (!answer.is_good()) return {nullptr, std::move(answer)};
  return {std::move(feed), std::move(answer)};
}

std::string encoded(const std::string& text) { return text::percent_encoded(text); }

std::string random_id() {
  return Poco::UUIDGenerator::defaultGenerator().createRandom().toString();
}

}  // namespace stepd::stepctl
