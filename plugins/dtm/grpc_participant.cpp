#include "plugins/dtm/grpc_participant.hpp"

#include <Poco/Exception.h>
#include <Poco/String.h>
#include <nghttp2/nghttp2.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <optional>
#include <stepd/outcome.hpp>
#include <string_view>

#include "base/encoding/base64.hpp"
#include "plugins/dtm/grpc_pool.hpp"
#include "plugins/http/connection.hpp"
#include "plugins/http/exchange.hpp"

namespace dtm {
namespace {

constexpr auto status_names = std::to_array<std::string_view>(
    {"OK", "CANCELLED", "UNKNOWN", "INVALID_ARGUMENT", "DEADLINE_EXCEEDED", "NOT_FOUND",
     "ALREADY_EXISTS", "PERMISSION_DENIED", "RESOURCE_EXHAUSTED", "FAILED_PRECONDITION", "ABORTED",
     "OUT_OF_RANGE", "UNIMPLEMENTED", "INTERNAL", "UNAVAILABLE", "DATA_LOSS", "UNAUTHENTICATED"});

/// Branch headers with these names are left out, because gRPC sets them or HTTP/2 forbids them.
constexpr auto reserved_headers = std::to_array<std::string_view>(
    {"connection", "content-length", "content-type", "grpc-encoding", "grpc-message", "grpc-status",
     "grpc-timeout", "host", "keep-alive", "proxy-connection", "te", "transfer-encoding", "upgrade",
     "user-agent"});

struct GrpcTarget {
  std::string authority;
  std::string host;
  std::uint16_t port = 0;
  std::string path;
};

/// An empty host is this machine, as in Go.
[[nodiscard]] std::optional<GrpcTarget> grpc_target_in(const std::string& url) {
  const auto slash = url.find('/');
  const auto colon = url.rfind(':', slash);
  if (slash == std::string::npos || colon == std::string::npos) return std::nullopt;
  GrpcTarget target{
      .authority = url.substr(0, slash), .host = url.substr(0, colon), .path = url.substr(slash)};
  const auto port = std::from_chars(url.data() + colon + 1, url.data() + slash, target.port);
  if (port.ec != std::errc{} || port.ptr != url.data() + slash) return std::nullopt;
  if (target.host.starts_with('[') && target.host.ends_with(']')) {
    target.host = target.host.substr(1, target.host.size() - 2);
  } else if (target.host.empty()) {
    target.host = "localhost";
    target.authority.insert(0, target.host);
  }
  return target;
}

/// How gRPC sends the value of a name that ends with "-bin".
[[nodiscard]] std::string binary_metadata(const std::string& bytes) {
  const std::string padded = stepd::text::base64(bytes);
  return padded.substr(0, padded.find('='));
}

/// Throws Poco::SyntaxException.
void add_metadata(GrpcRequest& request, std::string name, std::string value) {
  const auto bytes = [](const std::string& text) {
    return reinterpret_cast<const std::uint8_t*>(text.data());
  };
  if (name.ends_with("-bin")) value = binary_metadata(value);
  if (name.starts_with(':') || nghttp2_check_header_name(bytes(name), name.size()) == 0 ||
      nghttp2_check_header_value(bytes(value), value.size()) == 0) {
    throw Poco::SyntaxException{"the metadata \"" + name + "\" has characters that gRPC forbids"};
  }
  request.metadata.emplace_back(std::move(name), std::move(value));
}

[[nodiscard]] GrpcRequest grpc_request_of(const stepd::Context& context, const Question& question,
                                          const GrpcTarget& target) {
  GrpcRequest request{.authority = target.authority,
                      .path = target.path,
                      .metadata = {},
                      .message = question.payload,
                      .timeout = question.timeout};
  add_metadata(request, "dtm-gid", question.gid);
  add_metadata(request, "dtm-trans_type", question.trans_type);
  add_metadata(request, "dtm-branch_id", question.branch_id);
  add_metadata(request, "dtm-op", question.op);
  add_metadata(request, "dtm-dtm", "");
  std::map<std::string, std::string> headers;
  for (const auto& [name, value] : question.headers) headers.emplace(Poco::toLower(name), value);
  headers.emplace("idempotency-key", question.idempotency_key.empty() ? context.idempotency_key()
                                                                      : question.idempotency_key);
  context.facts().add_traceparent(headers);
  for (const auto& [name, value] : headers) {
    if (std::ranges::count(reserved_headers, name) == 0) add_metadata(request, name, value);
  }
  return request;
}

/// Throws http::ExchangeFailed, network::AddressDenied and Poco::Exception.
[[nodiscard]] GrpcStatus call_grpc(const GrpcTarget& target, const GrpcRequest& request,
                                   http::Interruption& interruption) {
  static GrpcPool pool;
  const auto call_on = [&](std::unique_ptr<GrpcConnection> connection) {
    GrpcStatus status = connection->call(request, interruption);
    pool.keep(target.authority, std::move(connection));
    return status;
  };
  if (auto kept = pool.take(target.authority)) {
    try {
      return call_on(std::move(kept));
    } catch (const http::ExchangeFailed& failed) {
      // The server has closed the idle connection, so a new one is tried.
      if (failed.cause() != http::ExchangeFailed::Cause::unreachable) throw;
    }
  }
  const auto addresses = http::permitted_addresses(target.host, target.port, participant_egress());
  return call_on(
      std::make_unique<GrpcConnection>(http::connect(addresses, target.port, interruption)));
}

[[nodiscard]] std::string name_of_status(int code) {
  const auto index = static_cast<std::size_t>(code);
  return index < status_names.size() ? std::string{status_names.at(index)} : std::to_string(code);
}

/// Clients older than DTM 1.10 report ONGOING with the status ABORTED.
[[nodiscard]] Verdict verdict_of_status(const GrpcStatus& status) {
  constexpr int failed_precondition = 9;
  constexpr int aborted = 10;
  if (status.code == 0) return Verdict::success;
  if (status.code == failed_precondition) return Verdict::ongoing;
  if (status.code != aborted) return Verdict::error;
  return status.message == "ONGOING" ? Verdict::ongoing : Verdict::failure;
}

}  // namespace

Reply ask_grpc(const stepd::Context& context, const Question& question) {
  context.throw_if_stop_requested();
  const auto about = [&](const std::string& what) {
    return question.op + " of branch " + question.branch_id + ": " + subject_of(question.url) +
           what;
  };
  const auto target = grpc_target_in(question.url);
  if (!target) {
    return {.words = about(" is not of the form HOST:PORT/package.Service/Method; stepd has no "
                           "service discovery")};
  }
  http::Interruption interruption{context.stop_fd(), question.timeout};
  try {
    const GrpcStatus status =
        call_grpc(*target, grpc_request_of(context, question, *target), interruption);
    return {.verdict = verdict_of_status(status),
            .words = about(" answered " + name_of_status(status.code) + " " + status.message),
            .text = status.message};
  } catch (const http::ExchangeFailed& failed) {
    if (interruption.cause() == http::Interruption::Cause::stopped) throw stepd::Cancelled{};
    return {.words = about(std::string{": "} + failed.what())};
  } catch (const stepd::network::AddressDenied& denied) {
    return {.words = about(std::string{": "} + denied.what()), .denied = Denied::before_sending};
  } catch (const Poco::Exception& error) {
    return {.words = about(": " + error.displayText())};
  }
}

}  // namespace dtm
