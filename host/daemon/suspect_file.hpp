#pragma once

#include <filesystem>
#include <vector>

#include "model/assertion.hpp"

namespace stepd::daemon {

/// The file in the state folder that tells the next process which jobs failed assertions have named
/// (D8). It has one JSON object a line. It is not synced: without it, the assertion fails once
/// more.
class SuspectFile {
 public:
  explicit SuspectFile(const std::filesystem::path& state_dir)
      : file_(state_dir / "failed_assertions") {}

  /// Lines that cannot be read are skipped.
  [[nodiscard]] std::vector<engine::Suspect> read() const;
  /// Any thread. A failure to write is logged.
  void add(const engine::FailedAssertion& failure) const;
  /// At an orderly end, when the store has recorded the quarantines.
  void remove() const;

 private:
  std::filesystem::path file_;
};

}  // namespace stepd::daemon
