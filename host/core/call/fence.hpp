#pragma once

#include <optional>
#include <string>
#include <vector>

namespace stepd::plugin {

/// What the process of a plugin may reach, and all that it starts with it.
struct Fence {
  bool network = true;  // false: it opens no socket but pairs of its own
  // The folders that it may write to, with all that is in them, and files; absent: anywhere.
  std::optional<std::vector<std::string>> writes{};
  friend bool operator==(const Fence&, const Fence&) = default;

  [[nodiscard]] bool stands() const { return !network || writes; }
};

}  // namespace stepd::plugin
