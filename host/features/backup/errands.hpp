#pragma once

#include <filesystem>
#include <string>

#include "host/config/config.hpp"

/// What stepd does to a state folder in place of running. All throw std::runtime_error.
namespace stepd::daemon {

/// The options of `--moved` and `--restore`.
struct TakeOver {
  bool keeps_tokens = false;    // The copy is up to date (X38).
  bool accepts_damage = false;  // No better copy exists (D18).
};

/// The state folder or database was moved from elsewhere, and nobody else goes on with its jobs.
/// A dump of running hosts loses its tokens, unless they are to be kept (X38).
void take_over_moved(const Config& config, TakeOver how);

/// Moves the SQLite store of the state folder into PostgreSQL, or undoes that.
void move_to_postgres(const Config& config, const std::string& url);
void take_back_from_postgres(const Config& config, const std::string& url);

/// Fills a state folder that has no jobs from a backup, and revokes its tokens unless they are to
/// be kept (X38).
void restore(const Config& config, const std::filesystem::path& backup, TakeOver how);

/// Rewrites the SQLite file without its free pages, in the format that shrinks by itself (D12).
void compact_store(const Config& config);

/// Prints what the doctor finds. False: a fault is among it.
[[nodiscard]] bool print_findings(const Config& config, const std::string& settings_hash,
                                  bool is_deep);

/// Lets the state folder start on another or an empty store (D9).
void accept_any_store(const Config& config);

}  // namespace stepd::daemon
