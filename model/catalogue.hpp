#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/json/json_text.hpp"
#include "base/schema/step_schema.hpp"
#include "model/database.hpp"
#include "model/id.hpp"
#include "model/message.hpp"
#include "model/rare.hpp"
#include "model/retry_policy.hpp"
#include "model/secret.hpp"

namespace stepd::engine {

enum class StepKind : std::uint8_t { plain, saga };

/// Says when the execute phase of a step type only reads (B7).
struct ReadOnly {
  std::string argument{};             // empty: always
  std::vector<std::string> values{};  // the argument must be one of these strings
  friend bool operator==(const ReadOnly&, const ReadOnly&) = default;
};

/// A step type whose service goes on with a request after the call has ended (C8).
struct Connector {
  Duration timeout{};      // It applies to one request, unless the step asks for a longer one.
  bool is_remote = false;  // A step asks with its own `timeout`, and not with such an argument.
  bool is_configurable = false;  // The plugin's setting `timeout` replaces the declared one.
  bool has_barrier = false;      // The type's own compensation shuts out a late request (C7).
  friend bool operator==(const Connector&, const Connector&) = default;
};

/// Says whether a build is a pool of workers, and whether one of them takes calls (U2).
enum class PoolState : std::uint8_t { none, serving, vacant };

/// The hash of a worker's name. Sessions with one name count as one worker (U20).
struct WorkerKey {
  std::uint64_t value = 0;
  friend auto operator<=>(const WorkerKey&, const WorkerKey&) = default;
};

/// Says whether a worker keeps failing the calls of a step type (U21).
enum class Health : std::uint8_t {
  healthy,
  resting,
  on_trial  // Its pause is over, and it may get one first attempt.
};

/// A worker that takes calls of a step type.
struct PoolMember {
  WorkerKey key{};
  Health health = Health::healthy;
  bool elsewhere = false;  // It is connected to another host.
  friend auto operator<=>(const PoolMember&, const PoolMember&) = default;
};

/// This describes the workers of a pool. A host's own build has none.
struct PoolWorkers {
  TimePoint since{};                  // The oldest of them started then.
  std::vector<std::string> labels{};  // They all have these, which are sorted (U13).
  ModuleHash unlabelled{};            // They would form this pool without their labels.
  std::vector<PoolMember> members{};  // These are on all hosts, and the healthy ones come last.

  [[nodiscard]] bool has_failing_member() const {
    return !members.empty() && members.front().health != Health::healthy;
  }
  [[nodiscard]] bool has_healthy_member() const {
    return members.empty() || members.back().health == Health::healthy;
  }
  friend bool operator==(const PoolWorkers&, const PoolWorkers&) = default;
};

/// A step type brings these definitions along, under its own name (U19).
struct Declarations {
  text::JsonText limit{};  // This and the next are whole documents, or empty.
  text::JsonText queue{};
  std::vector<std::string> queue_tenants{};
  text::JsonText settings{};  // It has the form of `settings_json`, and other hosts are told it.
  friend bool operator==(const Declarations&, const Declarations&) = default;
};

/// A step type as a value: what a plugin says of it, without a pointer into the plugin.
struct StepType {
  std::string name{};  // "bank.transfer_out"
  std::uint32_t version = 1;
  std::uint32_t accepts_from = 1;  // takes over steps recorded with [accepts_from, version]
  StepKind kind = StepKind::plain;
  bool offers_probe = false;
  bool not_repeatable = false;
  RetryOverrides retry{};
  RetryOverrides compensate_retry{};
  Duration timeout{};  // of one call; zero: none; likewise below
  Duration heartbeat{};
  Duration compensate_timeout{};
  text::StepSchema args_schema{};
  text::StepSchema output_schema{};
  std::string title{};
  std::string description{};
  std::string plugin{};  // the plugin's id and version: "demo.bank 2.1.0"
  ModuleHash module{};
  bool message_saga = false;   // goes on from letter to letter, in a job for each instance
  std::vector<Hears> hears{};  // it is a subscriber: a consumer, or a saga
  bool elsewhere = false;      // only other hosts have this build (N8)
  std::optional<ReadOnly> read_only{};
  PoolState pool = PoolState::none;
  PoolWorkers workers{};
  bool is_function = false;              // It is a workflow function (H1).
  std::optional<Connector> connector{};  // Other hosts are not told of this.
  Rare<Declarations> declared{};
  Duration outage{};  // A call outlasts at most so long an outage (N4, U15). Zero: none is stated.
  /// This stands in for `outage` while a call has no timeout. Other hosts are not told of it.
  Duration untimed_outage{};

  [[nodiscard]] bool is_of_workers() const { return pool != PoolState::none; }
  /// Returns the build that `pin: exact` records.
  [[nodiscard]] ModuleHash pinned_as() const {
    return workers.labels.empty() ? module : workers.unlabelled;
  }
  [[nodiscard]] bool subscribes_to(std::string_view message_type) const {
    return std::ranges::find(hears, message_type, &Hears::type) != hears.end();
  }
  friend bool operator==(const StepType&, const StepType&) = default;
};

/// A build that takes no new jobs on this host and can be called all the same.
struct EarlierBuild {
  StepType type{};
  bool withdrawn = false;  // with its whole plugin: it undoes what it did, and executes nothing
  bool loaded_elsewhere = false;  // it takes new jobs on another host (N8)
  friend bool operator==(const EarlierBuild&, const EarlierBuild&) = default;
};

/// What jobs can be made of: the step types that can run now, databases and secrets. A value: a
/// change of plugins makes another one.
struct Catalogue {
  std::map<std::string, StepType, std::less<>> types{};
  std::map<std::string, std::vector<EarlierBuild>, std::less<>> earlier{};  // the latest first
  std::vector<Database> databases{};                          // of applications, that jobs may name
  std::map<std::string, SecretGrant, std::less<>> secrets{};  // likewise
  bool has_other_hosts = false;                               // see with_other_hosts
  std::map<std::string, Connector, std::less<>> connectors{};  // These types are this host's own.
  /// These are the named connections of `http.request`. Only their tenants are set (X90).
  std::map<std::string, SecretGrant, std::less<>> connections{};
  /// These tenants may use the named commands and servers of the bundled plugins (X36).
  std::map<std::string, SecretGrant, std::less<>> grants{};
  /// A type last declared these fields for its jobs. They hold while nothing offers it (U19).
  std::map<std::string, text::JsonText, std::less<>> last_settings{};

  [[nodiscard]] const StepType* find(std::string_view name) const {
    const auto found = types.find(name);
    return found == types.end() ? nullptr : &found->second;
  }
  [[nodiscard]] std::span<const EarlierBuild> earlier_builds(std::string_view name) const {
    const auto found = earlier.find(name);
    if (found == earlier.end()) return {};
    return found->second;
  }
  friend bool operator==(const Catalogue&, const Catalogue&) = default;
};

}  // namespace stepd::engine
