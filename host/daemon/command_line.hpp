#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <variant>

#include "host/config/config.hpp"
#include "host/features/backup/errands.hpp"

namespace stepd::daemon {

/// Run as a daemon; `restarts` counts how often the process has already begun anew by itself.
struct Run {
  Overrides overrides;
  bool check_config = false;
  bool moved = false;          // take the state folder over and end
  TakeOver take_over;          // It goes with `moved` or `restore`.
  bool downgrade = false;      // The store is handed to the previous release.
  bool dry_run = false;        // The downgrade only reads.
  bool forget_store = false;   // let the state folder accept any store, and end
  bool compact = false;        // rewrite its SQLite file without free pages, and end
  bool doctor = false;         // examine it and end
  bool deep = false;           // The doctor verifies every record.
  bool skips_time = false;     // An application's test may move the clock (T2).
  std::string restore;         // fill it from this backup and end
  std::string move_jobs;       // copy its jobs into the PostgreSQL of this URL and end
  std::string take_back_jobs;  // undo that and end
  std::size_t restarts = 0;
};
/// Judge one module in place of running (see plugin::probe_main).
struct Probe {
  std::filesystem::path module;
};
/// Say something and end: help, the version, or what is wrong with the command line.
struct Say {
  std::string text;
  int exit_code = 0;
};
using Command = std::variant<Run, Probe, Say>;

[[nodiscard]] Command parse_command_line(int argc, const char* const* argv);

}  // namespace stepd::daemon
