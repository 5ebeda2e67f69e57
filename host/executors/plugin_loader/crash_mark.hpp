#pragma once

#include <filesystem>
#include <optional>

#include "model/id.hpp"

namespace stepd::runtime {

/// What a host has died of; nothing: of no plugin's doing, or nobody knows.
struct Blame {
  std::optional<engine::CallId> call{};
  std::optional<engine::ModuleHash> build{};  // whose code the dying thread ran
  friend bool operator==(const Blame&, const Blame&) = default;
};

/// The file that tells the next host what brought this one down (A7). While it lives, fatal
/// signals and every exit (exit, quick_exit, _exit, _Exit) write the suspect into it; then the
/// process goes on dying as it would have. A signal from another process is nobody's fault here,
/// and what a forked child does concerns nobody. One per process, made before any worker. Throws
/// std::system_error.
class CrashMark {
 public:
  explicit CrashMark(const std::filesystem::path& file);
  ~CrashMark();
  CrashMark(const CrashMark&) = delete;
  CrashMark& operator=(const CrashMark&) = delete;

  /// What the host before this one has left.
  [[nodiscard]] const Blame& found() const { return found_; }

 private:
  Blame found_;
};

/// How the host ends itself while calls may be under way: at once, and no call is blamed. Safe in a
/// signal handler.
[[noreturn]] void exit_blaming_nobody(int status) noexcept;

}  // namespace stepd::runtime
