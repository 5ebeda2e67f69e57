#pragma once

#include <filesystem>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "host/engine/time.hpp"

/// What is done with a state folder as a whole. Those that read it do so on connections of their
/// own, beside a host that runs. Any thread; failures are StoreErrors.
namespace stepd::storage {

/// Asked again and again during long work, which fails once it says no.
using GoesOn = std::function<bool()>;

/// Writes one SQLite file into `place`, an empty folder, and names it: the jobs as of one moment,
/// and in a table the audit and the builds of plugins (X37). It is not synced.
[[nodiscard]] std::filesystem::path pack_backup(const std::filesystem::path& folder,
                                                const std::filesystem::path& place,
                                                const GoesOn& goes_on);

/// Makes a state folder of one that holds nothing but a backup under the name of the jobs' file. It
/// counts as a copy, and its fencing tokens are above those that the original has reached (X38).
void unpack_backup(const std::filesystem::path& folder);

struct Examined {
  std::vector<std::string> damage{};
  std::vector<std::string> awaited_types{};  // of steps, that no plugin offered
  std::optional<engine::TimePoint> newest_job{};
};
/// Reads every page of the jobs' file.
[[nodiscard]] Examined examine_jobs(const std::filesystem::path& folder, const GoesOn& goes_on);

}  // namespace stepd::storage
