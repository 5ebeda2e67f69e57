#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "host/core/engine/engine.hpp"
#include "host/executors/workers/call_ticket.hpp"
#include "host/executors/workers/fragments.hpp"
#include "host/executors/workers/message.hpp"
#include "host/executors/workers/workers.hpp"
#include "model/catalogue.hpp"

namespace stepd::workers {

/// The workers of one host have at most this many slots together (U8).
inline constexpr std::size_t slots_max = 10'000;

/// A call that a returning worker has from an earlier session (U12).
struct NamedCall {
  std::uint64_t number = 0;  // This is its number in that session.
  CallTicket ticket{};
  engine::Duration elapsed{};
};

/// A worker's first message.
struct Hello {
  std::string name{};
  std::string build_label{};
  std::size_t slots = 0;
  std::size_t turn_slots = 0;
  std::size_t isolated_slots = 0;
  bool keeps_calls = false;
  bool has_call_leases = false;    // It follows U15 and U16.
  bool keeps_stuck_calls = false;  // It goes on beside a call that ignores `stop` (U5).
  bool has_fragments = false;
  bool is_draining = false;  // The session is only for the calls that it has (U18).
  engine::Duration age{};
  engine::Duration stop_limit{};
  std::string session{};  // With this, `types` are read only if a new session may follow.
  std::uint64_t received = 0;
  std::vector<NamedCall> calls{};  // They are sorted by their distinct numbers.
  std::uint64_t last_call = 0;
  std::vector<engine::StepType> types{};  // These were accepted, and have the build `pool`.
  std::vector<std::string> warnings{};    // There is one for each omitted type.
  engine::ModuleHash pool{};
  std::size_t description_bytes = 0;
  std::vector<std::string> labels{};  // They are sorted and distinct (U13).
  bool runs_plugin = false;  // Its calls get the further fields that the plugin ABI needs (U14).
  PluginBuild plugin{};
  int process = 0;  // This is the worker's pid if this host can see its end, and otherwise 0 (U15).
  /// It is present if `calls` are all that the worker has in `session` (U24).
  std::optional<engine::SessionLeft> left{};

  [[nodiscard]] std::size_t message_bytes_max() const {
    return has_fragments ? fragmented_bytes_max : frame_bytes_max;
  }
  /// The rest of the message is room for a checkpoint and the other fields of a result.
  [[nodiscard]] std::size_t output_bytes_max(const engine::Limits& limits) const {
    return std::min(limits.output_bytes_max, message_bytes_max() - 2 * whole_bytes_max);
  }
};

[[nodiscard]] bool covers(const Grant& grant, std::string_view step_type);

/// Omits the step types that are invalid, outside the grant, or owned by a plugin or step server in
/// the catalogue (U1). Throws Refusal.
[[nodiscard]] Hello read_hello(const Message& message, const Grant& grant,
                               const engine::Catalogue& catalogue);

/// Reads the message `refusals`. Throws BadMessage.
[[nodiscard]] std::vector<RefusedFile> read_refusals(const Message& message);

}  // namespace stepd::workers
