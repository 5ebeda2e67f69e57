#include "host/testing/plugin_checker/report.hpp"

#include <stepd/plugin.h>

#include <array>
#include <cstdio>

#include "base/encoding/hexadecimal.hpp"
#include "base/encoding/utf8.hpp"

namespace stepd::workshop {
namespace {

std::string_view level_name(std::int32_t level) {
  constexpr std::array<std::string_view, 4> names{"debug", "info", "warning", "error"};
  return level >= 0 && level <= STEPD_LOG_ERROR ? names[static_cast<std::size_t>(level)] : "log";
}

/// Escapes control characters other than newline and tab. JSON strings may contain DEL and U+0080
/// to U+009F unescaped, so those get JSON's escapes and a JSON document stays valid.
std::string terminal_safe(std::string_view output) {
  std::string safe;
  while (!output.empty()) {
    const bool is_c1 = output.size() > 1 && output[0] == '\xC2' &&
                       (static_cast<unsigned char>(output[1]) & 0xE0U) == 0x80U;
    const auto code = static_cast<unsigned char>(output[is_c1 ? 1 : 0]);
    if (is_c1 || code == 0x7FU || (code < 0x20U && code != '\n' && code != '\t')) {
      safe.append(code < 0x20U ? "\\x" : "\\u00").append(text::hexadecimal({&code, 1}));
    } else {
      safe += output[0];
    }
    output.remove_prefix(is_c1 ? 2 : 1);
  }
  return text::without_turns(safe);
}

}  // namespace

void Report::print(std::string_view given) {
  const std::string text = terminal_safe(given);
  const std::scoped_lock lock(mutex_);
  std::fwrite(text.data(), 1, text.size(), stdout);
  std::fflush(stdout);
}

void Report::say(std::string_view line) {
  const std::string whole = terminal_safe(line) + "\n";
  const std::scoped_lock lock(mutex_);
  std::fwrite(whole.data(), 1, whole.size(), stderr);
}

void Report::note(std::string_view line) {
  if (!quiet_) say(line);
}

Listener Report::listener() {
  return {.log =
              [this](std::int32_t level, std::string_view message, std::string_view fields) {
                std::string line(level_name(level));
                line.append(": ").append(message);
                if (!fields.empty()) line.append(" ").append(fields);
                note(line);
              },
          .progress =
              [this](std::uint32_t permille, std::string_view note_text) {
                std::string line = "progress: " + std::to_string(permille / 10) + " %";
                if (!note_text.empty()) line.append(" ").append(note_text);
                note(line);
              },
          .event =
              [this](const plugin::SendEvent& event) {
                note("event: " + event.key + " " + event.data.text() +
                     " (there is no daemon to give it to a step)");
              }};
}

std::string span_text(std::chrono::microseconds span) {
  using namespace std::chrono_literals;
  const auto is_full = [span](auto unit) { return span >= unit && span % unit == 0us; };
  if (is_full(24h)) return std::to_string(span / 24h) + " d";
  if (is_full(1h)) return std::to_string(span / 1h) + " h";
  if (is_full(1min)) return std::to_string(span / 1min) + " min";
  if (is_full(1s)) return std::to_string(span / 1s) + " s";
  std::array<char, 32> text{};
  if (span < 1s) {
    const double milliseconds = static_cast<double>(span.count()) / 1e3;
    const int digits = milliseconds < 10 ? 2 : 0;
    std::snprintf(text.data(), text.size(), "%.*f ms", digits, milliseconds);
  } else {
    std::snprintf(text.data(), text.size(), "%.2f s", static_cast<double>(span.count()) / 1e6);
  }
  return text.data();
}

}  // namespace stepd::workshop
