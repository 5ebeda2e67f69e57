#include "plugins/grpc/wire.hpp"

#include <grpcpp/create_channel.h>
#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/security/credentials.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <mutex>
#include <optional>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

#include "plugins/grpc/checked_target.hpp"
#include "plugins/grpc/retry_delay.hpp"

namespace rpc {
namespace {

using Cause = CallFailed::Cause;

/// After a failure the library waits longer and longer before it connects again, and calls fail
/// meanwhile; whoever calls has a retry policy of its own.
constexpr int reconnect_ms_first = 100;
constexpr int reconnect_ms_max = 1000;

/// With keepalive on, the library closes a connection whose data stays unacknowledged for 20 s, and
/// so leaves a server that has vanished. Servers reject pings less than five minutes apart.
constexpr int keepalive_ms = 6 * 60 * 1000;

/// Four megabytes, as ever with gRPC, but no round number: the library complains of an answer in
/// the words in which a server complains of a message, and the number tells whose limit it is.
constexpr int answer_bytes_max = 4 * 1024 * 1024 - 3;

/// A name is resolved again after this time, if its addresses have to be checked.
constexpr std::chrono::seconds target_checked_for{5};

[[nodiscard]] std::shared_ptr<grpc::Channel> open(const Endpoint& endpoint,
                                                  const CheckedTarget& checked) {
  grpc::ChannelArguments arguments;
  if (!checked.authority.empty()) {
    arguments.SetString(GRPC_ARG_DEFAULT_AUTHORITY, checked.authority);
    arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
  }
  arguments.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, reconnect_ms_first);
  arguments.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, reconnect_ms_max);
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIME_MS, keepalive_ms);
  arguments.SetMaxReceiveMessageSize(answer_bytes_max);
  const auto credentials =
      endpoint.is_safe
          ? grpc::SslCredentials({endpoint.authorities, endpoint.key, endpoint.certificate})
          : grpc::InsecureChannelCredentials();
  return grpc::CreateCustomChannel(checked.target, credentials, arguments);
}

[[nodiscard]] std::string bytes_of(const grpc::ByteBuffer& buffer) {
  std::vector<grpc::Slice> slices;
  std::string bytes;
  if (!buffer.Dump(&slices).ok()) return bytes;
  for (const auto& slice : slices) {
    bytes.append(reinterpret_cast<const char*>(slice.begin()), slice.size());
  }
  return bytes;
}

/// Rung by a thread of the library's, heard by poll.
class Bell final {
 public:
  Bell() : descriptor_{::eventfd(0, EFD_CLOEXEC)} {
    if (descriptor_ < 0) throw std::system_error{errno, std::generic_category(), "eventfd"};
  }
  ~Bell() { ::close(descriptor_); }
  Bell(const Bell&) = delete;
  Bell& operator=(const Bell&) = delete;

  void ring() const { static_cast<void>(::eventfd_write(descriptor_, 1)); }
  /// False: `stop_fd` was readable before.
  [[nodiscard]] bool wait(int stop_fd) const {
    std::array<pollfd, 2> awaited{{{descriptor_, POLLIN, 0}, {stop_fd, POLLIN, 0}}};
    while (::poll(awaited.data(), awaited.size(), -1) < 0 && errno == EINTR) {
    }
    return awaited[0].revents != 0;
  }

 private:
  const int descriptor_;
};

[[nodiscard]] gpr_timespec time_left(std::chrono::steady_clock::time_point end) {
  const auto left =
      std::chrono::ceil<std::chrono::milliseconds>(end - std::chrono::steady_clock::now());
  return gpr_time_from_millis(std::max<std::int64_t>(left.count(), 0), GPR_TIMESPAN);
}

/// The library reports a broken connection as UNAVAILABLE, like a server that is down or declines
/// the call. Only its message tells them apart.
[[nodiscard]] bool is_connection_lost(const grpc::Status& status) {
  constexpr auto causes = std::to_array<std::string_view>(
      {"Socket closed", "Connection reset", "Broken pipe", "Connection timed out", "recvmsg",
       "sendmsg", "Stream removed", "watchdog timeout", "ping timeout", "Cancelling all calls"});
  const std::string message = status.error_message();
  return status.error_code() == grpc::UNAVAILABLE && !message.starts_with("failed to connect") &&
         std::ranges::any_of(causes, [&](std::string_view cause) {
           return message.find(cause) != std::string::npos;
         });
}

/// Waits until the channel is connected or has failed to connect, and returns whether it is
/// connected. A call that waited itself could not tell whether it was sent. Throws CallFailed.
[[nodiscard]] bool wait_for_connection(grpc::Channel& channel, const Exchange& exchange,
                                       int stop_fd) try {
  constexpr std::int64_t stop_checked_every_ms = 50;
  while (true) {
    const grpc_connectivity_state state = channel.GetState(true);
    if (state != GRPC_CHANNEL_IDLE && state != GRPC_CHANNEL_CONNECTING) {
      return state == GRPC_CHANNEL_READY;
    }
    pollfd stop{stop_fd, POLLIN, 0};
    if (::poll(&stop, 1, 0) > 0) throw CallFailed{Cause::stopped, "asked to stop"};
    if (std::chrono::steady_clock::now() >= exchange.end) {
      throw CallFailed{Cause::status, "no connection within the timeout",
                       Status::deadline_exceeded};
    }
    channel.WaitForStateChange(state, gpr_time_from_millis(stop_checked_every_ms, GPR_TIMESPAN));
  }
} catch (CallFailed& failed) {
  failed.was_never_sent = true;
  throw;
}

/// `is_down` says that the channel had no connection before the call, and has none after it.
[[noreturn]] void throw_failed(const grpc::Status& status, bool is_down) {
  // The library tells its own complaints and the server's by the same codes.
  if (status.error_code() == grpc::RESOURCE_EXHAUSTED &&
      status.error_message().ends_with("vs. " + std::to_string(answer_bytes_max) + ")")) {
    throw CallFailed{Cause::bad_answer, "the answer is too large: " + status.error_message()};
  }
  CallFailed failed{Cause::status, status.error_message(),
                    static_cast<Status>(status.error_code())};
  failed.retry_after = retry_delay_in(status.error_details());
  failed.is_connection_lost = is_connection_lost(status);
  failed.was_never_sent =
      is_down && status.error_code() == grpc::UNAVAILABLE && !failed.is_connection_lost;
  failed.is_too_large = status.error_code() == grpc::RESOURCE_EXHAUSTED &&
                        status.error_message().find("message larger than max") != std::string::npos;
  throw failed;
}

}  // namespace

class Wire::Channel final {
 public:
  explicit Channel(Endpoint endpoint) : endpoint_{std::move(endpoint)} {}

  /// The channel is owned by this and by the calls that use it. Throws CallFailed.
  [[nodiscard]] std::shared_ptr<grpc::Channel> current() {
    const auto now = std::chrono::steady_clock::now();
    std::unique_lock lock{mutex_};
    if (current_ && now < checked_until_) return current_;
    checked_until_ = now + target_checked_for;  // Other calls do not wait for the resolver.
    lock.unlock();
    CheckedTarget target{.target = endpoint_.target};
    try {
      if (endpoint_.egress != nullptr) target = checked_target(endpoint_.target, *endpoint_.egress);
    } catch (CallFailed& failed) {
      failed.was_never_sent = true;
      lock.lock();
      checked_until_ = now;
      throw;
    }
    lock.lock();
    if (!current_ || target != target_) {
      current_ = open(endpoint_, target);
      target_ = std::move(target);
    }
    return current_;
  }

 private:
  const Endpoint endpoint_;
  std::mutex mutex_;  // It guards the members below.
  CheckedTarget target_;
  std::chrono::steady_clock::time_point checked_until_;
  std::shared_ptr<grpc::Channel> current_;
};

Wire::Wire(const Endpoint& endpoint) : channel_{std::make_unique<Channel>(endpoint)} {}
Wire::~Wire() = default;

std::string Wire::exchange(const Exchange& exchange, int stop_fd) const {
  const auto channel = channel_->current();
  const bool is_connected = wait_for_connection(*channel, exchange, stop_fd);
  grpc::GenericStub stub{channel};
  grpc::ClientContext context;
  context.set_deadline(time_left(exchange.end));
  for (const auto& [name, value] : exchange.metadata) context.AddMetadata(name, value);
  const grpc::Slice message{exchange.message};
  const grpc::ByteBuffer request{&message, 1};
  grpc::ByteBuffer answer;
  grpc::Status status;
  const Bell ended;
  stub.UnaryCall(&context, "/" + exchange.method, {}, &request, &answer, [&](grpc::Status end) {
    status = std::move(end);
    ended.ring();
  });
  const bool is_stopped = !ended.wait(stop_fd);
  if (is_stopped) {
    context.TryCancel();
    static_cast<void>(ended.wait(-1));
  }
  if (status.ok()) return bytes_of(answer);
  if (is_stopped) throw CallFailed{Cause::stopped, "asked to stop"};
  throw_failed(status, !is_connected && channel->GetState(false) == GRPC_CHANNEL_TRANSIENT_FAILURE);
}

}  // namespace rpc
