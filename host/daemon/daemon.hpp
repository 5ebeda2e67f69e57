#pragma once

#include "host/daemon/config.hpp"
#include "host/daemon/open_files.hpp"

namespace stepd::daemon {

/// How a run ended.
enum class Ended : std::uint8_t {
  in_order,
  failed,
  storage_broken,    // the process may begin anew: what is on disk is whole
  assertion_failed,  // the process may restart too (D8)
};

/// What the configuration was read from, so that a reload reads the same again.
struct ConfigSource {
  Overrides overrides{};
  Surroundings surroundings{};
};

/// Constructs everything in dependency order, runs until it is told to end, and takes everything
/// down again. Logs what goes wrong. When calls do not end within the grace time after a signal,
/// the process exits from in here: their threads cannot be taken down.
[[nodiscard]] Ended run_daemon(const Config& config, const ConfigSource& source,
                               const RaisedFileLimit& files, bool skips_time);

}  // namespace stepd::daemon
