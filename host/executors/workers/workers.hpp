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

#include "model/id.hpp"
#include "model/time.hpp"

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
  /// Does the same, but may write the message on the caller's thread, which saves a hand-off.
  virtual void send_at_once(std::string frame) = 0;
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
  int peer = 0;  // This is the pid at the other end of a Unix socket, and otherwise zero.
  /// The worker may offer types that begin with one of these; without a list, it may offer any.
  std::optional<std::vector<std::string>> prefixes{};
  /// Says whether the token has been revoked or has expired. It may read the store, and is false
  /// while that fails. It is empty for a connection without a token.
  std::function<bool()> is_revoked{};
};

enum class WorkerState : std::uint8_t { connected, draining, disconnected };

/// The plugin that a session of `stepd worker` serves (U14).
struct PluginBuild {
  std::string file{};  // This is the file's name without its folder.
  std::string name{};
  std::string version{};
  std::string sha256{};
};

/// A file in a worker's plugins folder that it has not loaded.
struct RefusedFile {
  std::string file{};
  std::string sha256{};
  std::string reason{};
};

struct RunningCall {
  engine::CallId id{};
  std::string tenant{};
  std::string step{};
  std::string type{};
  engine::TimePoint started_at{};
};

/// It has no message, which may hold a job's data that an erasure would miss.
struct CallFailure {
  engine::JobId job{};
  std::string tenant{};
  std::string step{};
  std::string type{};
  std::string code{};
  engine::TimePoint at{};
};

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
  bool is_drained = false;
  PluginBuild plugin{};  // It is empty for other workers.
  std::vector<RefusedFile> refusals{};
  std::vector<RunningCall> running{};  // These are the oldest 100 of `calls`.
  std::vector<CallFailure> failures{};
  std::vector<std::string> failing_types{};  // It has failed several steps of these in a row (U21).
  engine::TimePoint started_at{};            // The worker's process began then, by its own word.
};

/// The journal does not name a call's worker, so a host may inherit a call without that name.
inline constexpr std::string_view unknown_worker = "unknown";

/// A call that may be running out of reach. Its job waits until it counts as lost.
struct SilentCall {
  std::string worker{};  // It is empty if the call ran in a host that has ended (N6).
  engine::TimePoint since{};
  engine::TimePoint until{};
};
using SilentCalls = std::map<engine::CallId, SilentCall>;

/// The workers of this host. Any thread may call it.
class Workers {
 public:
  virtual ~Workers() = default;
  /// The connection and its session share the link.
  [[nodiscard]] virtual std::unique_ptr<Receiver> connect(Grant grant,
                                                          std::shared_ptr<Link> link) = 0;
  /// Includes the workers of other hosts, whose `calls` may be ten seconds old.
  [[nodiscard]] virtual std::vector<WorkerLine> list() const = 0;
  /// Returns the name of the worker that has this call, or an empty string. A call on another host
  /// is known only from the list.
  [[nodiscard]] virtual std::string worker_of(const engine::CallId& call) const = 0;
  /// Reads from the store which workers are drained, and applies that (U22). Throws StoreError.
  virtual void follow_drains() = 0;
  /// Includes those of other hosts, which may be a second old. It may wait a second for the engine.
  [[nodiscard]] virtual SilentCalls silent_calls() = 0;
  /// Has every host record those of these calls as lost that are still out of reach (U25).
  virtual void bury(std::vector<engine::CallId> calls) = 0;
  /// Asks the other hosts and every `stepd worker` to restart this plugin, without waiting (A13).
  virtual void restart_plugin(const std::string& id) = 0;
  /// A worker that has only met a restart of its host returns within this time.
  [[nodiscard]] virtual engine::Duration return_time() const = 0;
};

}  // namespace stepd::workers
