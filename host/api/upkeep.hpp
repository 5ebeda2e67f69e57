#pragma once

#include <cstdint>
#include <fstream>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "host/model/time.hpp"

namespace stepd::http {

/// What the doctor says of one thing (X39).
struct Finding {
  enum class State : std::uint8_t { ok, warning, fault };
  std::string check{};  // "store", "disk" …
  State state = State::ok;
  std::string fact{};
  std::string remedy{};
  std::string code{};                           // of its kind
  std::map<std::string, std::string> values{};  // that the fact and the remedy name
};
[[nodiscard]] std::string_view name_of(Finding::State state);

/// What concerns the files and the surroundings of the daemon, which neither the host nor the door
/// knows. Any thread.
class Upkeep {
 public:
  virtual ~Upkeep() = default;

  struct Backup {
    std::ifstream file;  // has no name: it is gone with this
    std::uint64_t bytes = 0;
    /// Asked before each piece is sent, with the CPU time spent on the pieces so far. It may rest.
    std::function<bool(engine::Duration worked)> goes_on;
  };
  /// Throws Refusal and StoreError.
  [[nodiscard]] virtual Backup back_up() = 0;
  [[nodiscard]] virtual std::vector<Finding> examine(bool is_deep) = 0;

  struct Figures {
    std::uint64_t free_bytes = 0;
    std::uint64_t reserve_bytes = 0;  // This is zero on a shared store, which has no reserve.
    std::optional<engine::TimePoint> last_backup{};
    std::optional<engine::TimePoint> certificate_ends{};
    std::uint64_t spans_dropped = 0;
  };
  [[nodiscard]] virtual Figures figures() = 0;
};

/// Behind a backup stands the SHA-256 of all before, in so many hexadecimal digits.
inline constexpr std::size_t backup_digits = 64;

}  // namespace stepd::http
