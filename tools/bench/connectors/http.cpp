#include <Poco/Exception.h>
#include <Poco/Net/HTTPClientSession.h>
#include <Poco/Net/HTTPRequest.h>
#include <Poco/Net/HTTPRequestHandler.h>
#include <Poco/Net/HTTPResponse.h>
#include <Poco/Net/HTTPServer.h>
#include <Poco/Net/HTTPServerRequest.h>
#include <Poco/Net/HTTPServerResponse.h>
#include <Poco/URI.h>
#include <unistd.h>

#include <istream>
#include <iterator>

#include "tools/bench/connectors/bare.hpp"

namespace stepd::bench {
namespace {

namespace net = Poco::Net;

[[nodiscard]] std::string all_of(std::istream& stream) {
  return {std::istreambuf_iterator<char>{stream}, {}};
}

class Success final : public net::HTTPRequestHandler {
  void handleRequest(net::HTTPServerRequest& request, net::HTTPServerResponse& response) override {
    constexpr std::string_view body = R"({"dtm_result":"SUCCESS"})";
    static_cast<void>(all_of(request.stream()));
    response.setContentType("application/json");
    response.sendBuffer(body.data(), body.size());
  }
};

class Successes final : public net::HTTPRequestHandlerFactory {
  net::HTTPRequestHandler* createRequestHandler(const net::HTTPServerRequest&) override {
    return new Success;
  }
};

void post(net::HTTPClientSession& session, const std::string& path, std::string body) {
  constexpr std::string_view gid = "GID";
  const std::string key = fresh_key();
  if (const auto at = body.find(gid); at != std::string::npos) body.replace(at, gid.size(), key);
  net::HTTPRequest request{"POST", path, net::HTTPMessage::HTTP_1_1};
  request.set("Idempotency-Key", key);
  request.setContentType("application/json");
  request.setContentLength(std::ssize(body));
  session.sendRequest(request) << body;
  net::HTTPResponse response;
  const std::string answer = all_of(session.receiveResponse(response));
  demand(response.getStatus() == net::HTTPResponse::HTTP_OK, answer);
}

}  // namespace

void post_http(Load& load) {
  const Poco::URI url{load.address};
  side_by_side([&] {
    try {
      net::HTTPClientSession session{url.getHost(), url.getPort()};
      session.setKeepAlive(true);
      while (load.begin_call()) post(session, url.getPath(), load.body);
    } catch (const Poco::Exception& error) {
      demand(false, error.displayText());
    }
  });
}

void serve_http(const std::string& port) {
  constexpr int connections_max = 10 * in_flight;  // an idle one holds its thread
  Poco::ThreadPool threads{in_flight, connections_max};
  net::HTTPServerParams::Ptr limits{new net::HTTPServerParams};
  limits->setMaxQueued(connections_max);
  const net::ServerSocket socket{net::SocketAddress{loopback, port}, connections_max};
  net::HTTPServer server{new Successes, threads, socket, limits};
  server.start();
  ::pause();
}

}  // namespace stepd::bench
