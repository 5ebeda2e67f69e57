#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "host/model/id.hpp"
#include "host/model/time.hpp"

/// What the HTTP API sees of workers: it hands their connections over, and lists them.
namespace stepd::workers {

/// A WebSocket message has at most this size, in either direction (U8).
inline constexpr std::size_t frame_bytes_max = std::size_t{32} << 20U;

/// The sending side of a worker's connection. Any thread may call it, also after the connection has
/// ended. No call blocks or calls the Receiver.
class Link {
 public:
  virtual ~Link() = default;
  /// Queues one text message.
  virtual void send(std::string frame) = 0;
  /// Ends the connection after what is queued, or after a few seconds if the peer does not read.
  virtual void close() = 0;
};

/// The receiving side of a worker's connection. One thread at a time calls it, and no call waits
/// for the store. Its destruction says that the connection has ended.
class Receiver {
 public:
  virtual ~Receiver() = default;
  /// Takes one whole text message, which is valid UTF-8.
  virtual void receive(std::string_view frame) = 0;
  /// The peer has violated the WebSocket protocol. What is sent during this call still goes out.
  virtual void violated(const std::string& reason) = 0;
};

/// Who has connected, and what it may do (U1).
struct Grant {
  std::string actor{};
  std::string address{};
  /// The worker may offer types that begin with one of these; without a list, it may offer any.
  std::optional<std::vector<std::string>> prefixes{};
  /// Says whether the token has been revoked or has expired. It may read the store, and is false
  /// while that fails. It is empty for a connection without a token.
  std::function<bool()> is_revoked{};
};

enum class WorkerState : std::uint8_t { connected, draining, disconnected };

/// One session, as operators see it.
struct WorkerLine {
  std::string name{};
  std::string build_label{};
  engine::ModuleHash pool{};
  std::string actor{};
  std::string address{};
  WorkerState state = WorkerState::connected;
  engine::TimePoint connected_at{};
  std::size_t slots = 0;
  std::size_t calls = 0;  // These have been sent and have no result yet.
  std::vector<std::string> step_types{};
  std::vector<std::string> warnings{};
  std::string host{};  // This names the worker's host on a shared store, and is empty otherwise.
  std::size_t capacity = 0;  // It has so many slots now, fewer while a process is blocked (U11).
  std::size_t turn_slots = 0;
  std::size_t suspect_calls = 0;  // These are among `calls` (U10).
  std::vector<std::string> labels{};
};

/// The calls whose workers are out of reach, with the times at which they count as lost.
using SilentCalls = std::map<engine::CallId, engine::TimePoint>;

/// The workers of this host. Any thread may call it.
class Workers {
 public:
  virtual ~Workers() = default;
  /// The connection and its session share the link.
  [[nodiscard]] virtual std::unique_ptr<Receiver> connect(Grant grant,
                                                          std::shared_ptr<Link> link) = 0;
  /// Includes the workers of other hosts, whose `calls` may be ten seconds old.
  [[nodiscard]] virtual std::vector<WorkerLine> list() const = 0;
  /// It may wait a second for the engine.
  [[nodiscard]] virtual SilentCalls silent_calls() = 0;
};

}  // namespace stepd::workers
