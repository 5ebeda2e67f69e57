#pragma once

#include <Poco/URI.h>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

#include "base/network/egress_guard.hpp"
#include "plugins/files/files.hpp"
#include "plugins/http/headers.hpp"
#include "plugins/http/kept_connections.hpp"
#include "plugins/http/proxy.hpp"
#include "plugins/http/tls.hpp"

namespace http {

/// A file within the body of a request, and the text that follows it.
struct BodyFile {
  files::Upload file;
  std::string suffix{};
};

/// A request. Unless `headers` has a Host, it is `url.getAuthority()`.
struct Outgoing {
  std::string method;  // "GET"
  Poco::URI url;       // http or https, with a host
  std::string target;  // path and query, as they are sent
  Headers headers;
  std::string body;
  std::string socket{};           // the path of a UNIX socket, in place of the URL's host and port
  std::vector<BodyFile> files{};  // The body continues with these.
  std::optional<ClientCertificate> certificate{};
};

/// Passes the whole body with its files to `take`, block by block. Throws FileError.
void read_body(const Outgoing& outgoing, const std::function<void(std::string_view)>& take);

struct Bounds {
  // Of all but looking up the host's name: the resolver has its own time, see resolv.conf(5).
  std::chrono::milliseconds timeout{};
  std::size_t body_bytes_max = 0;
  int stop_fd = -1;      // once readable, the exchange ends at the next wait; -1: none
  bool is_each = false;  // the timeout: of connecting, of sending and of the answer each
  files::Download* download = nullptr;  // It takes the body of a 2xx response, up to its own limit.
  bool accepts_unreadable = false;  // A malformed response is returned, instead of being a failure.
};

/// What an exchange needs of its surroundings.
struct Surroundings {
  Authorities tls;  // for https alone
  ProxyVariables proxies;
  // Borrowed: connections go there and come from there; null: each exchange has one of its own.
  KeptConnections* kept = nullptr;
  // It checks each new connection, so `kept` must not be shared with another guard.
  stepd::network::EgressGuard egress{};
};

/// The status line and headers of a final response.
struct Head {
  int status = 0;
  std::string reason;
  Headers headers;   // names in lower case; repeated ones with ", "
  bool cut = false;  // It exceeded head_bytes_max, or one line exceeded libcurl's 100 KiB.
};
inline constexpr std::size_t head_bytes_max = std::size_t{256} * 1024;

struct Incoming {
  Head head;
  std::string body;
  bool body_cut = false;     // it was longer than its limit; of a cut head it is not read
  bool is_encoded = false;   // The body is as it came, although it is declared as compressed.
  std::string unreadable{};  // This says why the body, and perhaps some headers, are missing.
};

/// No answer, or half of one. Whether the server acted on a request that was sent is not known.
class ExchangeFailed : public std::runtime_error {
 public:
  enum class Cause { unreachable, tls, timed_out, stopped, broken_answer };
  enum class Sent : std::uint8_t { never, possibly };

  ExchangeFailed(Cause cause, const std::string& message, Sent sent = Sent::possibly)
      : std::runtime_error{message}, cause_{cause}, sent_{sent} {}
  [[nodiscard]] Cause cause() const { return cause_; }
  /// The exchange failed before the first byte of the request was written.
  [[nodiscard]] bool was_never_sent() const { return sent_ == Sent::never; }

 private:
  Cause cause_;
  Sent sent_;
};

/// Sends one request with libcurl, once, and reads and decompresses the response. A redirect is a
/// response like any other. Throws ExchangeFailed, FileError, or network::AddressDenied before it
/// connects. Any thread.
[[nodiscard]] Incoming exchange(const Outgoing& outgoing, const Bounds& bounds,
                                const Surroundings& surroundings);

}  // namespace http
