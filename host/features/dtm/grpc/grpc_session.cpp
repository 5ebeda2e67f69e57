#include "host/features/dtm/grpc/grpc_session.hpp"

#include <arpa/inet.h>
#include <nghttp2/nghttp2.h>
#include <sys/socket.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <map>
#include <new>
#include <optional>

#include "base/encoding/url.hpp"
#include "base/encoding/utf8.hpp"
#include "host/features/dtm/grpc/reflection.hpp"

namespace stepd::dtm_grpc {
namespace {

constexpr std::size_t memory_max = std::size_t{64} << 20U;
constexpr std::size_t message_bytes_max = std::size_t{4} << 20U;
constexpr std::size_t call_bytes = 2048;  // charged for each call
constexpr std::size_t short_response_bytes = 256;
constexpr std::size_t prefix_bytes = 5;  // a flag for compression, and the length
constexpr std::size_t header_bytes_max = 512;
constexpr std::size_t status_message_bytes_max = 2048;  // encoded, it fits in 8 KiB of metadata
constexpr std::size_t write_bytes = 65'536;
constexpr std::uint32_t streams_max = 1000;

constexpr std::string_view answer_to_http_1 =
    "HTTP/1.1 505 HTTP Version Not Supported\r\nContent-Type: text/plain\r\n"
    "Connection: close\r\n\r\n"
    "this port serves gRPC without TLS; DTM's HTTP clients use [dtm] listen_without_token\n";

Response too_busy() {
  return {Code::unavailable, "the calls under way hold too much memory: try again later"};
}

/// The value of `grpc-message`. Spaces are encoded too, because HTTP forbids them at either end.
std::string encoded_status(const std::string& message) {
  return text::percent_encoded(text::readable(message, status_message_bytes_max), "%");
}

/// Header fields for nghttp2, which copies them but takes only pointers to mutable bytes.
class HeaderList {
 public:
  HeaderList& add(std::string name, std::string value) {
    auto& [kept_name, kept_value] = texts_.at(size_) = {std::move(name), std::move(value)};
    fields_.at(size_++) = {reinterpret_cast<std::uint8_t*>(kept_name.data()),
                           reinterpret_cast<std::uint8_t*>(kept_value.data()), kept_name.size(),
                           kept_value.size(), NGHTTP2_NV_FLAG_NONE};
    return *this;
  }
  HeaderList& add_head(std::string status) {
    return add(":status", std::move(status)).add("content-type", "application/grpc");
  }
  HeaderList& add_status(const Response& response) {
    add("grpc-status", std::to_string(static_cast<int>(response.code)));
    if (response.code != Code::ok) add("grpc-message", encoded_status(response.content));
    return *this;
  }
  [[nodiscard]] const nghttp2_nv* data() const { return fields_.data(); }
  [[nodiscard]] std::size_t size() const { return size_; }

 private:
  std::array<std::pair<std::string, std::string>, 4> texts_;
  std::array<nghttp2_nv, 4> fields_{};
  std::size_t size_ = 0;
};

struct Call {
  enum class Phase : std::uint8_t { receiving, working, ending };

  explicit Call(std::atomic<std::size_t>& memory_used) : memory(memory_used) {}

  Reservation memory;
  Phase phase = Phase::receiving;
  Clock::time_point since = Clock::now();
  std::string path;
  std::string traceparent;
  std::string tracestate;
  bool is_post = false;
  bool is_grpc = false;
  std::string input;
  std::string output;
  std::size_t output_sent = 0;
  bool has_head = false;  // of the response
  Response status;        // for the trailers, in the phase `ending`
};

/// The length of the message that begins `input`; nothing while its prefix is incomplete.
std::optional<std::size_t> message_length(std::string_view input) {
  if (input.size() < prefix_bytes) return std::nullopt;
  std::uint32_t length = 0;
  std::memcpy(&length, input.data() + 1, sizeof length);
  return ntohl(length);
}

/// Why the message that begins `input` is not accepted, as soon as its prefix shows it.
std::optional<Response> refusal_of(std::string_view input) {
  const auto length = message_length(input);
  if (!length) return std::nullopt;
  if (input.front() != '\0') {
    return Response{Code::unimplemented, "the request is compressed: turn compression off"};
  }
  if (*length <= message_bytes_max) return std::nullopt;
  return Response{Code::resource_exhausted,
                  "the request has " + std::to_string(*length) + " bytes; the limit is " +
                      std::to_string(message_bytes_max) + ": send smaller payloads"};
}

Response not_one_message() {
  return {Code::internal, "the request must be exactly one complete gRPC message"};
}

}  // namespace

bool Reservation::grow(std::size_t bytes) {
  if (used_ + bytes > memory_max) return false;
  used_ += bytes;
  bytes_ += bytes;
  return true;
}

struct GrpcSession::State {
  State(int connected, std::atomic<std::size_t>& used);

  [[nodiscard]] Call* find(std::int32_t stream);
  void on_begin(const nghttp2_frame& frame);
  void on_header(const nghttp2_frame& frame, std::string_view name, std::string_view value);
  void on_frame(const nghttp2_frame& frame);
  void on_data(std::int32_t stream, std::string_view bytes);
  void on_sent(const nghttp2_frame& frame);
  void on_close(std::int32_t stream);
  ssize_t on_output(std::int32_t stream, char* buffer, std::size_t size, std::uint32_t& flags);

  void end_request(std::int32_t stream, Call& call);
  void reflect_on(std::int32_t stream, Call& call);
  void write_message(std::int32_t stream, Call& call, std::string_view message);
  void finish(std::int32_t stream, Call& call, Response status);
  void reset(std::int32_t stream, std::uint32_t error);
  void check(int result) { has_failed = has_failed || result < 0; }
  [[nodiscard]] nghttp2_session_callbacks* new_callbacks();

  /// Runs a callback of nghttp2, through which no exception may pass.
  template <class Work>
  static int guarded(void* state, const Work& work) noexcept {
    try {
      work(*static_cast<State*>(state));
      return 0;
    } catch (const std::exception&) {
      return NGHTTP2_ERR_CALLBACK_FAILURE;
    }
  }

  const int socket;
  std::atomic<std::size_t>& memory_used;
  std::map<std::int32_t, Call> calls;
  Events events;
  std::string unsent;
  Clock::time_point blocked_since;
  Clock::time_point last_call_at = Clock::now();
  bool has_received = false;  // nothing is sent before, because the client may speak HTTP/1
  bool has_failed = false;
  std::unique_ptr<nghttp2_session, void (*)(nghttp2_session*)> session{nullptr,
                                                                       nghttp2_session_del};
};

nghttp2_session_callbacks* GrpcSession::State::new_callbacks() {
  using Bytes = const std::uint8_t*;
  using Frame = const nghttp2_frame*;
  static constexpr auto view = [](Bytes bytes, std::size_t size) {
    return std::string_view(reinterpret_cast<const char*>(bytes), size);
  };
  nghttp2_session_callbacks* callbacks = nullptr;
  if (nghttp2_session_callbacks_new(&callbacks) != 0) throw std::bad_alloc();
  nghttp2_session_callbacks_set_on_begin_headers_callback(
      callbacks, [](nghttp2_session*, Frame frame, void* user) {
        return guarded(user, [&](State& state) { state.on_begin(*frame); });
      });
  nghttp2_session_callbacks_set_on_header_callback(
      callbacks, [](nghttp2_session*, Frame frame, Bytes name, std::size_t name_size, Bytes value,
                    std::size_t value_size, std::uint8_t, void* user) {
        return guarded(user, [&](State& state) {
          state.on_header(*frame, view(name, name_size), view(value, value_size));
        });
      });
  // gRPC allows metadata that HTTP forbids, such as a value that ends with a space.
  nghttp2_session_callbacks_set_on_invalid_header_callback(
      callbacks, [](nghttp2_session*, Frame, Bytes, std::size_t, Bytes, std::size_t, std::uint8_t,
                    void*) { return 0; });
  nghttp2_session_callbacks_set_on_frame_recv_callback(
      callbacks, [](nghttp2_session*, Frame frame, void* user) {
        return guarded(user, [&](State& state) { state.on_frame(*frame); });
      });
  nghttp2_session_callbacks_set_on_data_chunk_recv_callback(
      callbacks, [](nghttp2_session*, std::uint8_t, std::int32_t stream, Bytes bytes,
                    std::size_t size, void* user) {
        return guarded(user, [&](State& state) { state.on_data(stream, view(bytes, size)); });
      });
  nghttp2_session_callbacks_set_on_frame_send_callback(
      callbacks, [](nghttp2_session*, Frame frame, void* user) {
        return guarded(user, [&](State& state) { state.on_sent(*frame); });
      });
  nghttp2_session_callbacks_set_on_stream_close_callback(
      callbacks, [](nghttp2_session*, std::int32_t stream, std::uint32_t, void* user) {
        return guarded(user, [&](State& state) { state.on_close(stream); });
      });
  return callbacks;
}

GrpcSession::State::State(int connected, std::atomic<std::size_t>& used)
    : socket(connected), memory_used(used) {
  nghttp2_session_callbacks* const callbacks = new_callbacks();
  nghttp2_option* options = nullptr;
  nghttp2_session* made = nullptr;
  if (nghttp2_option_new(&options) == 0) {
    nghttp2_option_set_no_closed_streams(options, 1);
    if (nghttp2_session_server_new2(&made, callbacks, this, options) == 0) session.reset(made);
  }
  nghttp2_option_del(options);
  nghttp2_session_callbacks_del(callbacks);
  if (!session) throw std::bad_alloc();
  // Without priorities, nghttp2 keeps no state for streams that a client only mentions.
  const std::array<nghttp2_settings_entry, 2> settings{
      {{NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, streams_max},
       {NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1}}};
  check(nghttp2_submit_settings(made, NGHTTP2_FLAG_NONE, settings.data(), settings.size()));
}

Call* GrpcSession::State::find(std::int32_t stream) {
  const auto found = calls.find(stream);
  return found == calls.end() ? nullptr : &found->second;
}

void GrpcSession::State::on_begin(const nghttp2_frame& frame) {
  if (frame.hd.type != NGHTTP2_HEADERS || frame.headers.cat != NGHTTP2_HCAT_REQUEST) return;
  Call& call = calls.try_emplace(frame.hd.stream_id, memory_used).first->second;
  if (!call.memory.grow(call_bytes)) finish(frame.hd.stream_id, call, too_busy());
}

void GrpcSession::State::on_header(const nghttp2_frame& frame, std::string_view name,
                                   std::string_view value) {
  Call* const call = find(frame.hd.stream_id);
  if (call == nullptr) return;
  if (name == ":path") call->path = value.substr(0, header_bytes_max);
  if (name == "traceparent") call->traceparent = value.substr(0, header_bytes_max);
  if (name == "tracestate" && value.size() <= header_bytes_max) call->tracestate = value;
  if (name == ":method") call->is_post = value == "POST";
  if (name == "content-type") {
    call->is_grpc = value == "application/grpc" || value.starts_with("application/grpc+") ||
                    value.starts_with("application/grpc;");
  }
}

void GrpcSession::State::on_frame(const nghttp2_frame& frame) {
  if (frame.hd.type != NGHTTP2_HEADERS && frame.hd.type != NGHTTP2_DATA) return;
  const std::int32_t stream = frame.hd.stream_id;
  Call* const call = find(stream);
  if (call == nullptr || call->phase != Call::Phase::receiving) return;
  if (!call->is_post || !call->is_grpc) {
    finish(stream, *call,
           {Code::internal, "a gRPC call is a POST with the content type application/grpc"});
  } else if ((frame.hd.flags & NGHTTP2_FLAG_END_STREAM) != 0) {
    end_request(stream, *call);
  }
}

void GrpcSession::State::on_data(std::int32_t stream, std::string_view bytes) {
  Call* const call = find(stream);
  if (call == nullptr || call->phase != Call::Phase::receiving) return;
  if (!call->memory.grow(bytes.size())) return finish(stream, *call, too_busy());
  call->input += bytes;
  if (is_reflection(call->path)) return reflect_on(stream, *call);
  if (auto refusal = refusal_of(call->input)) return finish(stream, *call, std::move(*refusal));
  const auto length = message_length(call->input);
  if (length && call->input.size() > prefix_bytes + *length) {
    finish(stream, *call, not_one_message());
  }
}

void GrpcSession::State::reflect_on(std::int32_t stream, Call& call) {
  while (call.phase == Call::Phase::receiving) {
    if (auto refusal = refusal_of(call.input)) return finish(stream, call, std::move(*refusal));
    const auto length = message_length(call.input);
    if (!length || call.input.size() < prefix_bytes + *length) return;
    Response response = reflect(std::string_view(call.input).substr(prefix_bytes, *length));
    if (response.code != Code::ok) return finish(stream, call, std::move(response));
    if (!call.memory.grow(response.content.size())) return finish(stream, call, too_busy());
    call.input.erase(0, prefix_bytes + *length);
    write_message(stream, call, response.content);
  }
}

void GrpcSession::State::end_request(std::int32_t stream, Call& call) {
  if (is_reflection(call.path) && call.input.empty()) return finish(stream, call, {});
  const auto length = message_length(call.input);
  if (!length || call.input.size() != prefix_bytes + *length) {
    return finish(stream, call, not_one_message());
  }
  call.phase = Call::Phase::working;
  call.input.erase(0, prefix_bytes);
  events.requests.push_back({stream, call.path, call.traceparent, call.tracestate,
                             std::exchange(call.input, {}), std::move(call.memory)});
}

void GrpcSession::State::write_message(std::int32_t stream, Call& call, std::string_view message) {
  const std::uint32_t length = htonl(static_cast<std::uint32_t>(message.size()));
  call.output += '\0';
  call.output.append(reinterpret_cast<const char*>(&length), sizeof length).append(message);
  if (std::exchange(call.has_head, true)) {
    nghttp2_session_resume_data(session.get(), stream);  // fails if it was not waiting for data
    return;
  }
  const nghttp2_data_provider output{
      .source = {},
      .read_callback = [](nghttp2_session*, std::int32_t id, std::uint8_t* buffer, std::size_t size,
                          std::uint32_t* flags, nghttp2_data_source*, void* user) {
        ssize_t result = NGHTTP2_ERR_CALLBACK_FAILURE;
        guarded(user, [&](State& state) {
          result = state.on_output(id, reinterpret_cast<char*>(buffer), size, *flags);
        });
        return result;
      }};
  HeaderList head;
  head.add_head("200");
  check(nghttp2_submit_response(session.get(), stream, head.data(), head.size(), &output));
}

void GrpcSession::State::finish(std::int32_t stream, Call& call, Response status) {
  call.phase = Call::Phase::ending;
  call.since = Clock::now();
  std::string().swap(call.input);
  if (call.has_head) {
    call.status = std::move(status);
    nghttp2_session_resume_data(session.get(), stream);  // fails if it was not waiting for data
    return;
  }
  HeaderList head;
  head.add_head(call.path.empty() || call.is_grpc ? "200" : "415").add_status(status);
  check(nghttp2_submit_response(session.get(), stream, head.data(), head.size(), nullptr));
}

ssize_t GrpcSession::State::on_output(std::int32_t stream, char* buffer, std::size_t size,
                                      std::uint32_t& flags) {
  Call& call = calls.at(stream);
  const std::size_t copied = call.output.copy(buffer, size, call.output_sent);
  call.output_sent += copied;
  if (call.output_sent == call.output.size() && call.phase == Call::Phase::ending) {
    flags |= NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
    HeaderList trailers;
    trailers.add_status(call.status);
    check(nghttp2_submit_trailer(session.get(), stream, trailers.data(), trailers.size()));
  } else if (copied == 0) {
    return NGHTTP2_ERR_DEFERRED;
  }
  return static_cast<ssize_t>(copied);
}

/// A client that is still sending a refused request is told to stop (RFC 9113, 8.1).
void GrpcSession::State::on_sent(const nghttp2_frame& frame) {
  if (frame.hd.type == NGHTTP2_HEADERS && (frame.hd.flags & NGHTTP2_FLAG_END_STREAM) != 0 &&
      nghttp2_session_get_stream_remote_close(session.get(), frame.hd.stream_id) == 0) {
    reset(frame.hd.stream_id, NGHTTP2_NO_ERROR);
  }
}

void GrpcSession::State::on_close(std::int32_t stream) {
  const Call* const call = find(stream);
  if (call == nullptr) return;
  if (call->phase == Call::Phase::working) events.abandoned.push_back(stream);
  calls.erase(stream);
  last_call_at = Clock::now();
}

void GrpcSession::State::reset(std::int32_t stream, std::uint32_t error) {
  check(nghttp2_submit_rst_stream(session.get(), NGHTTP2_FLAG_NONE, stream, error));
}

GrpcSession::GrpcSession(int socket, std::atomic<std::size_t>& memory_used)
    : state_(std::make_unique<State>(socket, memory_used)) {}

GrpcSession::~GrpcSession() = default;

void GrpcSession::receive() {
  State& state = *state_;
  std::array<std::uint8_t, 32'768> buffer;
  const ssize_t size = ::recv(state.socket, buffer.data(), buffer.size(), MSG_DONTWAIT);
  if (size < 0 && (errno == EAGAIN || errno == EINTR)) return;
  const ssize_t result = size <= 0 ? ssize_t{NGHTTP2_ERR_EOF}
                                   : nghttp2_session_mem_recv(state.session.get(), buffer.data(),
                                                              static_cast<std::size_t>(size));
  if (result == NGHTTP2_ERR_BAD_CLIENT_MAGIC) {
    ::send(state.socket, answer_to_http_1.data(), answer_to_http_1.size(),
           MSG_NOSIGNAL | MSG_DONTWAIT);
  }
  if (result < 0) state.has_failed = true;
  state.has_received = true;
}

void GrpcSession::send() {
  State& state = *state_;
  while (state.has_received && !state.has_failed) {
    const bool was_blocked = is_blocked();
    while (state.unsent.size() < write_bytes) {
      const std::uint8_t* bytes = nullptr;
      const ssize_t size = nghttp2_session_mem_send(state.session.get(), &bytes);
      if (size < 0) state.has_failed = true;
      if (size <= 0) break;
      state.unsent.append(reinterpret_cast<const char*>(bytes), static_cast<std::size_t>(size));
    }
    if (state.unsent.empty()) return;
    const ssize_t sent =
        ::send(state.socket, state.unsent.data(), state.unsent.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
    if (sent < 0 && errno != EAGAIN && errno != EINTR) state.has_failed = true;
    if (sent > 0) state.unsent.erase(0, static_cast<std::size_t>(sent));
    if (!is_blocked()) continue;
    if (!was_blocked) state.blocked_since = Clock::now();
    return;
  }
}

GrpcSession::Events GrpcSession::take_events() { return std::exchange(state_->events, {}); }

void GrpcSession::respond(std::int32_t stream, const Response& response) {
  Call* const call = state_->find(stream);
  if (call == nullptr || call->phase != Call::Phase::working) return;
  if (response.code != Code::ok) return state_->finish(stream, *call, response);
  // A short response is never refused: it may acknowledge a commit.
  const bool fits = call->memory.grow(call_bytes + response.content.size());
  if (!fits && response.content.size() > short_response_bytes) {
    return state_->finish(stream, *call, too_busy());
  }
  state_->write_message(stream, *call, response.content);
  state_->finish(stream, *call, {});
}

void GrpcSession::expire(Clock::time_point limit) {
  if (is_blocked() && state_->blocked_since < limit) state_->has_failed = true;
  for (auto& [stream, call] : state_->calls) {
    if (call.phase == Call::Phase::working || call.since >= limit) continue;
    call.phase = Call::Phase::ending;
    state_->reset(stream, NGHTTP2_CANCEL);
  }
}

void GrpcSession::shut_down() {
  if (!state_->has_received) state_->has_failed = true;
  nghttp2_session* const session = state_->session.get();
  state_->check(nghttp2_submit_goaway(session, NGHTTP2_FLAG_NONE,
                                      nghttp2_session_get_last_proc_stream_id(session),
                                      NGHTTP2_NO_ERROR, nullptr, 0));
  for (auto& [stream, call] : state_->calls) {
    if (call.phase != Call::Phase::receiving) continue;
    state_->finish(stream, call, {Code::unavailable, "stepd is stopping: try again later"});
  }
}

bool GrpcSession::is_blocked() const { return !state_->unsent.empty(); }

bool GrpcSession::has_ended() const {
  nghttp2_session* const session = state_->session.get();
  return state_->has_failed || (!is_blocked() && nghttp2_session_want_read(session) == 0 &&
                                nghttp2_session_want_write(session) == 0);
}

Clock::time_point GrpcSession::idle_since() const {
  return state_->calls.empty() ? state_->last_call_at : Clock::time_point::max();
}

}  // namespace stepd::dtm_grpc
