#pragma once

#include <chrono>
#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "host/core/engine/engine.hpp"
#include "host/core/engine/host_context.hpp"

namespace stepd::engine {

/// Decides whether the cores have room for another slow call of a step type (Q20).
///
/// A call's weight is the CPU time that it is expected to use, up to `whole_core`. Long
/// computations therefore get a core each, and short ones share a core and a commit. A call that
/// is asleep weighs nothing. The engine learns that from `CallsObserved`, which it asks for only
/// while steps wait.
class CoreShares final {
 public:
  static constexpr Duration whole_core = std::chrono::milliseconds(100);

  struct Plugin;
  /// What is known of one step type. It keeps its address.
  struct Type {
    Plugin* plugin = nullptr;
    Duration patience{};         // A call without a timeout is overdue at this age.
    Duration cost = whole_core;  // A call is expected to use this CPU time.
    Duration cost_after_sleep{};
    Duration last_cost_after_sleep{};
    Duration load{};      // This is the sum of its calls' `weight`.
    Duration reserved{};  // This is the sum of their `reserved`.

    /// Each type may use one core, so that no type waits for another one's calls to end.
    [[nodiscard]] bool has_room() const;
  };
  struct Call {
    CallId id{};
    Type* type = nullptr;
    SteadyPoint began{};
    bool has_timeout = false;
    bool is_overdue = false;  // It may hang or spin for a waiting call, so it weighs nothing.
    Duration weight{};
    Duration reserved{};           // It paces the calls that compute only after they have slept.
    std::size_t looks_asleep = 0;  // They are counted in a row.
    // The thread had used this when the call was first seen, or was last asleep.
    std::optional<Duration> thread_cpu{};
    std::optional<Duration> used_before_sleep{};
  };
  struct Plugin {
    Duration capacity{};  // It is zero if the plugin's calls never wait for a core.
    Duration load{};
    std::map<std::string, Type, std::less<>> types{};
    std::vector<Call> calls{};
  };

  explicit CoreShares(const EngineSettings& settings) : settings_(settings) {}

  /// Returns null if the calls of this type never wait for a core.
  [[nodiscard]] Type* type(std::string_view name, const Catalogue& catalogue);

  /// Returns the type under which the call is counted, or null.
  [[nodiscard]] Type* begin(const CallRequest& request, const HostContext& host);
  /// Does nothing for a call that has ended before.
  static void end(Type& type, const CallId& id);
  /// Call this before `end`.
  void measure(Type& type, const CallReported& report) const;

  /// Call it after the calls of a turn have started.
  void plan_look(bool do_steps_wait, SteadyPoint now);
  [[nodiscard]] std::optional<SteadyPoint> wake_at() const { return look_at_; }
  /// Returns the calls of the plugins that have a type without room.
  [[nodiscard]] std::vector<CallId> calls_to_observe() const;
  void observe(const CallsObserved& seen, SteadyPoint now);

 private:
  const EngineSettings& settings_;
  std::map<std::string, Plugin, std::less<>> plugins_;
  std::optional<SteadyPoint> look_at_;
};

}  // namespace stepd::engine
