#pragma once

#include <cstdint>
#include <fstream>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "model/time.hpp"

namespace stepd::http {

/// The status and the doctor report a restore while this holds (H10).
[[nodiscard]] inline bool is_recent_restore(engine::TimePoint restored_at, engine::TimePoint now) {
  return restored_at != engine::TimePoint{} && now < restored_at + std::chrono::days(7);
}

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

/// How long the store keeps its records (D16).
struct RetentionReport {
  std::map<std::string, std::string> periods{};  // Each kind has a duration, or "unknown".
  std::vector<Finding> findings{};
};

/// A configuration key that a reload has changed. Its value is left out, as it may be a password.
struct ConfigChange {
  enum class Kind : std::uint8_t { added, changed, removed };
  std::string key{};  // For example, "secret.bank" or "database.books.url".
  Kind kind = Kind::changed;
};
/// For example, "added secret.bank, changed log_level".
[[nodiscard]] std::string to_text(const std::vector<ConfigChange>& changes);

/// The result of a reload of the configuration.
struct ConfigReload {
  std::string host{};
  std::string file{};  // It is empty if the host has no configuration file.
  std::vector<ConfigChange> changes{};
  std::vector<std::string> plugins{};        // These have been given a new configuration.
  std::vector<std::string> needs_restart{};  // These keys differ from what is in effect.
  std::vector<std::string> warnings{};       // Each names a secret that cannot be read.
};

/// The state after the last reload. The start counts as a successful one.
struct ReloadFigures {
  bool has_failed = false;
  engine::TimePoint succeeded_at{};
  std::size_t keys_needing_restart = 0;
};

/// The number of messages that a source's condition has ignored, by broker and configured source.
using IgnoredMessages = std::map<std::pair<std::string, std::string>, std::uint64_t>;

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
    std::size_t damaged_records = 0;  // These are copied as they are.
  };
  /// Throws Refusal and StoreError.
  [[nodiscard]] virtual Backup back_up() = 0;
  [[nodiscard]] virtual std::vector<Finding> examine(bool is_deep) = 0;
  /// Reads the configuration again. Throws Refusal, and has then changed nothing.
  [[nodiscard]] virtual ConfigReload reload() = 0;
  [[nodiscard]] virtual RetentionReport retention() { return {}; }
  /// Returns the installation's current problems, on which all hosts agree. Throws StoreError.
  [[nodiscard]] virtual std::vector<Finding> problems() { return {}; }

  /// Call it before jobs of the tenant are removed, so that their `job.files` follow them (J20).
  virtual void claim_job_files(const std::string& /*tenant*/) {}
  /// Deletes those of removed jobs now. Returns why one stays, or nothing. Throws StoreError.
  [[nodiscard]] virtual std::string delete_job_files(const std::string& /*tenant*/) { return {}; }

  struct Figures {
    std::uint64_t free_bytes = 0;
    std::uint64_t reserve_bytes = 0;  // This is zero on a shared store, which has no reserve.
    std::optional<engine::TimePoint> last_backup{};
    std::optional<engine::TimePoint> certificate_ends{};
    std::map<std::string, engine::TimePoint> client_certificate_ends{};  // The key is the file.
    std::uint64_t spans_dropped = 0;
    IgnoredMessages ignored_messages{};
    ReloadFigures reload{};
  };
  [[nodiscard]] virtual Figures figures() = 0;
};

/// Reads the number of damaged records from the details of a backup's entry in the audit.
[[nodiscard]] std::uint64_t damaged_records_in(const std::string& details);

/// Behind a backup stands the SHA-256 of all before, in so many hexadecimal digits.
inline constexpr std::size_t backup_digits = 64;

}  // namespace stepd::http
