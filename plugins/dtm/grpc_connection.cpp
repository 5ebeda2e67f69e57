#include "plugins/dtm/grpc_connection.hpp"

#include <Poco/Exception.h>
#include <Poco/Net/SocketImpl.h>
#include <arpa/inet.h>
#include <nghttp2/nghttp2.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <charconv>
#include <cstdint>
#include <new>
#include <optional>

#include "base/encoding/url.hpp"
#include "plugins/http/exchange.hpp"

namespace dtm {
namespace {

using Cause = http::ExchangeFailed::Cause;

/// Ends a call to a server that never stops sending.
constexpr std::size_t response_bytes_max = std::size_t{64} << 20U;

/// The value of `grpc-timeout`, which has at most eight digits.
[[nodiscard]] std::string timeout_text(std::chrono::milliseconds timeout) {
  constexpr std::int64_t largest = 99'999'999;
  const std::int64_t count = timeout.count();
  if (count <= largest) return std::to_string(count) + "m";
  return std::to_string(std::min(count / 1000, largest)) + "S";
}

/// A malformed `grpc-message` must be kept as it is.
[[nodiscard]] std::string decoded_message(const std::string& text) {
  return stepd::text::percent_decoded(text).value_or(text);
}

[[nodiscard]] nghttp2_nv header_of(std::pair<std::string, std::string>& field) {
  auto& [name, value] = field;
  return {reinterpret_cast<std::uint8_t*>(name.data()),
          reinterpret_cast<std::uint8_t*>(value.data()), name.size(), value.size(),
          NGHTTP2_NV_FLAG_NONE};
}

}  // namespace

struct GrpcConnection::State {
  struct Call {
    std::int32_t stream = 0;
    std::string body;  // the message with its prefix
    std::size_t body_sent = 0;
    std::size_t bytes_received = 0;
    std::string http_status;
    std::string grpc_status;
    std::string grpc_message;
    bool has_response = false;               // all of it
    std::optional<std::uint32_t> closed_by;  // an error code of HTTP/2
  };

  explicit State(const Poco::Net::StreamSocket& connected);

  [[nodiscard]] int descriptor() const { return socket.impl()->sockfd(); }
  void submit(const GrpcRequest& request);
  void send();
  void receive();
  [[nodiscard]] GrpcStatus status() const;

  static int on_header(nghttp2_session*, const nghttp2_frame* frame, const std::uint8_t* name,
                       std::size_t name_size, const std::uint8_t* value, std::size_t value_size,
                       std::uint8_t, void* state) noexcept;
  static int on_frame(nghttp2_session*, const nghttp2_frame* frame, void* state) noexcept;
  static int on_close(nghttp2_session*, std::int32_t stream, std::uint32_t error,
                      void* state) noexcept;
  static ssize_t on_body(nghttp2_session*, std::int32_t, std::uint8_t* buffer, std::size_t size,
                         std::uint32_t* flags, nghttp2_data_source*, void* state) noexcept;

  Poco::Net::StreamSocket socket;
  std::unique_ptr<nghttp2_session, void (*)(nghttp2_session*)> session{nullptr,
                                                                       nghttp2_session_del};
  std::string unsent;
  bool is_broken = false;
  Call call;
};

GrpcConnection::State::State(const Poco::Net::StreamSocket& connected) : socket(connected) {
  nghttp2_session_callbacks* callbacks = nullptr;
  nghttp2_option* options = nullptr;
  nghttp2_session* made = nullptr;
  if (nghttp2_session_callbacks_new(&callbacks) == 0 && nghttp2_option_new(&options) == 0) {
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);
    // gRPC servers send status messages that end with a space, which HTTP forbids.
    nghttp2_option_set_no_http_messaging(options, 1);
    if (nghttp2_session_client_new2(&made, callbacks, this, options) == 0) session.reset(made);
  }
  nghttp2_option_del(options);
  nghttp2_session_callbacks_del(callbacks);
  const nghttp2_settings_entry no_push{NGHTTP2_SETTINGS_ENABLE_PUSH, 0};
  if (!session || nghttp2_submit_settings(session.get(), NGHTTP2_FLAG_NONE, &no_push, 1) != 0) {
    throw std::bad_alloc{};
  }
}

int GrpcConnection::State::on_header(nghttp2_session*, const nghttp2_frame* frame,
                                     const std::uint8_t* name, std::size_t name_size,
                                     const std::uint8_t* value, std::size_t value_size,
                                     std::uint8_t, void* state) noexcept {
  Call& current = static_cast<State*>(state)->call;
  if (frame->hd.stream_id != current.stream) return 0;
  const std::string_view key{reinterpret_cast<const char*>(name), name_size};
  const std::string_view text{reinterpret_cast<const char*>(value), value_size};
  if (key == ":status") current.http_status = text;
  if (key == "grpc-status") current.grpc_status = text;
  if (key == "grpc-message") current.grpc_message = text;
  return 0;
}

int GrpcConnection::State::on_frame(nghttp2_session*, const nghttp2_frame* frame,
                                    void* state) noexcept {
  Call& current = static_cast<State*>(state)->call;
  const bool is_content = frame->hd.type == NGHTTP2_HEADERS || frame->hd.type == NGHTTP2_DATA;
  const bool is_last = (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0;
  if (is_content && is_last && frame->hd.stream_id == current.stream) current.has_response = true;
  return 0;
}

int GrpcConnection::State::on_close(nghttp2_session*, std::int32_t stream, std::uint32_t error,
                                    void* state) noexcept {
  Call& current = static_cast<State*>(state)->call;
  if (stream == current.stream) current.closed_by = error;
  return 0;
}

ssize_t GrpcConnection::State::on_body(nghttp2_session*, std::int32_t, std::uint8_t* buffer,
                                       std::size_t size, std::uint32_t* flags, nghttp2_data_source*,
                                       void* state) noexcept {
  Call& current = static_cast<State*>(state)->call;
  const std::size_t copied =
      current.body.copy(reinterpret_cast<char*>(buffer), size, current.body_sent);
  current.body_sent += copied;
  if (current.body_sent == current.body.size()) {
    *flags |= NGHTTP2_DATA_FLAG_EOF;
    std::string{}.swap(current.body);  // an idle connection keeps no payload
    current.body_sent = 0;
  }
  return static_cast<ssize_t>(copied);
}

void GrpcConnection::State::submit(const GrpcRequest& request) {
  std::vector<std::pair<std::string, std::string>> fields{
      {":method", "POST"},
      {":scheme", "http"},
      {":path", request.path},
      {":authority", request.authority},
      {"grpc-timeout", timeout_text(request.timeout)},
      {"content-type", "application/grpc"},
      {"te", "trailers"},
      {"user-agent", "stepd"}};
  fields.insert(fields.end(), request.metadata.begin(), request.metadata.end());
  std::vector<nghttp2_nv> headers(fields.size());
  std::ranges::transform(fields, headers.begin(), header_of);

  call = Call{};
  const std::uint32_t length = htonl(static_cast<std::uint32_t>(request.message.size()));
  call.body.assign(1, '\0');  // not compressed
  call.body.append(reinterpret_cast<const char*>(&length), sizeof length).append(request.message);
  const nghttp2_data_provider body{.source = {}, .read_callback = on_body};
  call.stream = nghttp2_submit_request(session.get(), nullptr, headers.data(), headers.size(),
                                       &body, nullptr);
  if (call.stream < 0) is_broken = true;
}

/// What the socket does not accept now stays in `unsent`.
void GrpcConnection::State::send() {
  while (!is_broken) {
    const std::uint8_t* bytes = nullptr;
    const ssize_t size = nghttp2_session_mem_send(session.get(), &bytes);
    if (size < 0) is_broken = true;
    if (size <= 0) break;
    unsent.append(reinterpret_cast<const char*>(bytes), static_cast<std::size_t>(size));
  }
  if (is_broken || unsent.empty()) return;
  const ssize_t sent =
      ::send(descriptor(), unsent.data(), unsent.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
  if (sent < 0 && errno != EAGAIN && errno != EINTR) is_broken = true;
  if (sent > 0) unsent.erase(0, static_cast<std::size_t>(sent));
  if (unsent.empty()) unsent.shrink_to_fit();
}

void GrpcConnection::State::receive() {
  std::array<std::uint8_t, 16'384> buffer;
  const ssize_t size = ::recv(descriptor(), buffer.data(), buffer.size(), MSG_DONTWAIT);
  if (size < 0 && (errno == EAGAIN || errno == EINTR)) return;
  if (size <= 0 ||
      nghttp2_session_mem_recv(session.get(), buffer.data(), static_cast<std::size_t>(size)) < 0) {
    is_broken = true;
    return;
  }
  call.bytes_received += static_cast<std::size_t>(size);
}

GrpcStatus GrpcConnection::State::status() const {
  if (!call.has_response) {
    const bool is_unanswered =
        call.http_status.empty() &&
        call.closed_by.value_or(NGHTTP2_REFUSED_STREAM) == NGHTTP2_REFUSED_STREAM;
    throw http::ExchangeFailed{
        is_unanswered ? Cause::unreachable : Cause::broken_answer,
        call.closed_by
            ? std::string{"the call was reset with "} + nghttp2_http2_strerror(*call.closed_by)
            : "the connection ended without a response; it must be a gRPC server without TLS"};
  }
  int code = 0;
  const char* const end = call.grpc_status.data() + call.grpc_status.size();
  const auto parsed = std::from_chars(call.grpc_status.data(), end, code);
  if (parsed.ec != std::errc{} || parsed.ptr != end) {
    throw http::ExchangeFailed{Cause::broken_answer, "the response has no gRPC status"};
  }
  return {.code = code, .message = decoded_message(call.grpc_message)};
}

GrpcConnection::GrpcConnection(const Poco::Net::StreamSocket& socket)
    : state_{std::make_unique<State>(socket)} {}

GrpcConnection::~GrpcConnection() = default;

GrpcStatus GrpcConnection::call(const GrpcRequest& request, http::Interruption& interruption) {
  State& state = *state_;
  state.submit(request);
  while (true) {
    state.send();
    if (state.is_broken || state.call.has_response || state.call.closed_by ||
        nghttp2_session_want_read(state.session.get()) == 0) {
      return state.status();
    }
    if (state.call.bytes_received > response_bytes_max) {
      throw http::ExchangeFailed{Cause::broken_answer, "the response is larger than 64 MiB"};
    }
    if (!state.unsent.empty()) {
      static_cast<void>(interruption.wait_writable({state.descriptor()}));
    } else if (interruption.wait_readable(state.descriptor())) {
      state.receive();
    }
    if (interruption.cause() == http::Interruption::Cause::stopped) {
      throw http::ExchangeFailed{Cause::stopped, "the call was cancelled"};
    }
    if (interruption.cause() == http::Interruption::Cause::timed_out) {
      throw http::ExchangeFailed{Cause::timed_out, "the deadline passed without a response"};
    }
  }
}

bool GrpcConnection::is_reusable() const {
  return !state_->is_broken && state_->unsent.empty() && state_->call.closed_by &&
         nghttp2_session_check_request_allowed(state_->session.get()) != 0;
}

bool GrpcConnection::poll() {
  state_->receive();
  state_->send();
  return is_reusable();
}

}  // namespace dtm
