#pragma once

#include <boost/describe.hpp>
#include <chrono>
#include <map>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>

#include "base/network/egress_guard.hpp"

/// Calls of gRPC methods that are known only when the program runs, with JSON for messages. The
/// library's own headers stay behind this one. (The namespace `grpc` is that library's.)
namespace rpc {

/// A server, and what is needed to speak to it. All texts are contents, not names of files.
struct Endpoint {
  std::string target;         // "host:port" or "unix:/path"
  bool is_safe = false;       // by TLS
  std::string authorities;    // PEM; empty: the system's
  std::string certificate;    // PEM, of the client; empty: it has none
  std::string key;            // PEM, of the client's certificate
  std::string descriptors{};  // a serialized FileDescriptorSet; empty: the server is asked
  const stepd::network::EgressGuard* egress = nullptr;  // borrowed; null: all is permitted
  friend bool operator==(const Endpoint&, const Endpoint&) = default;
};

struct Call {
  std::string method;                           // "shop.Orders/Place"
  std::string message;                          // JSON, by the rules of protobuf
  std::map<std::string, std::string> metadata;  // see is_metadata
  std::chrono::milliseconds timeout{};          // of all that the call takes
};

/// Whether a call may carry it: gRPC ends the process over what it cannot send.
[[nodiscard]] bool is_metadata(const std::string& name, const std::string& value);

/// By their numbers: https://grpc.github.io/grpc/core/md_doc_statuscodes.html
enum class Status {
  ok,
  cancelled,
  unknown,
  invalid_argument,
  deadline_exceeded,
  not_found,
  already_exists,
  permission_denied,
  resource_exhausted,
  failed_precondition,
  aborted,
  out_of_range,
  unimplemented,
  internal,
  unavailable,
  data_loss,
  unauthenticated
};
BOOST_DESCRIBE_ENUM(Status, ok, cancelled, unknown, invalid_argument, deadline_exceeded, not_found,
                    already_exists, permission_denied, resource_exhausted, failed_precondition,
                    aborted, out_of_range, unimplemented, internal, unavailable, data_loss,
                    unauthenticated)

/// There is no answer, or none that can be used.
class CallFailed : public std::runtime_error {
 public:
  enum class Cause {
    stopped,
    denied,          // the address is not permitted; nothing was called
    no_schema,       // nobody tells what the server's methods take; nothing was called
    unknown_method,  // nothing was called
    bad_message,     // nothing was called
    status,          // the server's, or what the library makes of a broken connection
    bad_answer       // the method has done its work, but the answer is too large or none
  };

  CallFailed(Cause cause, const std::string& message, Status status = Status::ok)
      : std::runtime_error{message}, cause_{cause}, status_{status} {}
  [[nodiscard]] Cause cause() const { return cause_; }
  [[nodiscard]] Status status() const { return status_; }

  /// When the server wants to be asked again (google.rpc.RetryInfo).
  std::optional<std::chrono::milliseconds> retry_after;
  /// `unavailable` because the connection broke during the call: the method may have run.
  bool is_connection_lost = false;
  /// `resource_exhausted` because a message exceeds the limit of the server or a proxy.
  bool is_too_large = false;
  /// The method was not called, because connecting or asking for its schema has failed.
  bool was_never_sent = false;

 private:
  Cause cause_;
  Status status_;
};

/// A connection that is made when it is needed, and again after it has broken. Any thread.
class Client final {
 public:
  /// Throws CallFailed (no_schema) when the descriptors are none.
  explicit Client(Endpoint endpoint);
  ~Client();
  Client(const Client&) = delete;
  Client& operator=(const Client&) = delete;

  [[nodiscard]] const Endpoint& endpoint() const { return endpoint_; }

  /// The answer as JSON, members with default values among it. Throws CallFailed. Once `stop_fd`
  /// is readable (-1: nobody will), the call is cancelled.
  [[nodiscard]] std::string call(const Call& call, int stop_fd) const;

 private:
  class Parts;

  Endpoint endpoint_;
  std::unique_ptr<Parts> parts_;
};

}  // namespace rpc
