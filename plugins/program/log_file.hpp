#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "plugins/files/files.hpp"

namespace program {

/// The `log_file` of one run. A failure to write it does not interrupt the program. One thread.
class LogFile final {
 public:
  /// Throws files::FileError.
  explicit LogFile(files::Place place)
      : file_{std::in_place, std::move(place), files::default_file_bytes_max} {}

  void append(std::string_view bytes);
  /// Returns why the file is not saved, or nothing.
  [[nodiscard]] std::string commit();

 private:
  std::optional<files::Download> file_;  // It is dropped after a failure, to free the space.
  std::string failure_;
};

}  // namespace program
