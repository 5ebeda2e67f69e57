#pragma once

#include <cstdint>
#include <string>

/// Tells the processes of this machine from those of other machines and containers. Any thread.
namespace stepd::plugin {

/// A pid means the same to two processes only if the other fields are equal too. A field that
/// /proc does not show is empty.
struct ProcessIdentity {
  std::int64_t pid = 0;
  std::string pid_namespace{};  // This is the target of /proc/self/ns/pid.
  std::string boot_id{};
  friend bool operator==(const ProcessIdentity&, const ProcessIdentity&) = default;
};

/// Returns the kernel's random id of this boot, or an empty text.
[[nodiscard]] std::string boot_id();

[[nodiscard]] ProcessIdentity own_identity();

/// Says whether the process is known to have ended, even if its parent has not reaped it yet.
[[nodiscard]] bool has_ended(std::int64_t pid);

}  // namespace stepd::plugin
