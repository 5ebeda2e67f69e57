#pragma once

#include <array>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "host/features/scope.hpp"
#include "storage/hosts.hpp"

namespace stepd::http {

/// A host is silent after this time without a heartbeat, and may then be buried by an operator.
inline constexpr std::chrono::seconds silent_after{2};

enum class HostState : std::uint8_t { active, draining, drained, silent };
inline constexpr std::array host_states{HostState::active, HostState::draining, HostState::drained,
                                        HostState::silent};
[[nodiscard]] std::string_view name_of(HostState state);

/// The time since its last heartbeat, in whole milliseconds; zero unless it is silent.
[[nodiscard]] engine::Duration silence_of(const storage::HostLine& host,
                                          const storage::HostList& list);
[[nodiscard]] HostState state_of(const storage::HostLine& host, const storage::HostList& list);
[[nodiscard]] std::size_t count_hosts(const storage::HostList& list, HostState state);

/// Returns the hosts on record, or on SQLite this host alone. Throws StoreError.
[[nodiscard]] storage::HostList all_hosts(const Scope& scope);

/// Null: the epoch has ended.
[[nodiscard]] const storage::HostLine* host_with(const storage::HostList& list,
                                                 engine::Epoch epoch);

/// What identifies the host in a request: its name, or its epoch if another has the same name.
[[nodiscard]] std::string reference_to(const storage::HostLine& host,
                                       const storage::HostList& list);

}  // namespace stepd::http
