#include "tools/stepctl/views/stream_lines.hpp"

#include <cstddef>
#include <string_view>
#include <utility>

namespace stepd::stepctl {
namespace {

std::string stream_line(const std::string& path, std::string_view text) {
  return printable(path) + " | " + printable(text) + "\n";
}

}  // namespace

std::string StreamLines::add(const std::string& type, const api::Chunk& event) {
  constexpr std::size_t wrap_after_bytes = 60;
  const std::string& path = event.path;
  std::string& text = begun_[path];
  std::string lines;
  if (event.data.view().starts_with('"')) {
    for (const char character : text::unquoted(event.data.view())) {
      if (character == '\n' || (character == ' ' && text.size() >= wrap_after_bytes)) {
        lines += stream_line(path, std::exchange(text, {}));
      } else {
        text += character;
      }
    }
    return lines;
  }
  if (!text.empty()) lines = stream_line(path, std::exchange(text, {}));
  if (!event.data.empty()) return lines + stream_line(path, json_line(event.data, "null"));
  return lines + stream_line(path, type == "gap" ? "(chunks are missing here)" : "(restarted)");
}

std::string StreamLines::unfinished(const Screen& screen) const {
  std::size_t lines_left = 5;
  std::string lines;
  for (const auto& [path, text] : begun_) {
    if (text.empty()) continue;
    const std::string line = printable(path) + " | " + printable(text);
    lines += (screen.columns == 0 ? line : cut(line, screen.columns - 1, screen.unicode)) + "\n";
    if (--lines_left == 0) break;
  }
  return lines;
}

std::string StreamLines::finish() {
  std::string lines;
  for (const auto& [path, text] : std::exchange(begun_, {})) {
    if (!text.empty()) lines += stream_line(path, text);
  }
  return lines;
}

}  // namespace stepd::stepctl
