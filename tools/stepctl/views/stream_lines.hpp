#pragma once

#include <map>
#include <string>

#include "tools/stepctl/client/job_fields.hpp"
#include "tools/stepctl/terminal/screen.hpp"

namespace stepd::stepctl {

/// Joins the text chunks of each step into lines, such as `answer | Hello world`. Any other chunk,
/// a gap and a restart each get a line of their own.
class StreamLines final {
 public:
  /// Takes an event of this type, and returns the lines that it completes.
  [[nodiscard]] std::string add(const std::string& type, const api::Chunk& event);
  /// Returns a few of the lines that have begun, cut to the screen's width.
  [[nodiscard]] std::string unfinished(const Screen& screen) const;
  /// Ends all lines that have begun, and returns them.
  [[nodiscard]] std::string finish();

 private:
  std::map<std::string, std::string> begun_;  // The key is the step's path.
};

}  // namespace stepd::stepctl
