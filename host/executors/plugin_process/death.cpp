#include "host/executors/plugin_process/death.hpp"

#include <signal.h>
#include <sys/wait.h>

#include <algorithm>
#include <boost/json.hpp>
#include <cstring>
#include <utility>

#include "base/encoding/utf8.hpp"

namespace stepd::contained {
namespace {

constexpr std::size_t words_bytes_max = 500;

/// What it has told goes first: something else may have ended it while it spoke.
int signal_of(const Death& death) {
  if (death.told && death.signal < NSIG) return static_cast<int>(death.signal);
  return WIFSIGNALED(death.status) ? WTERMSIG(death.status) : 0;
}

engine::Usage told_usage(const LastWords& words) {
  constexpr std::int64_t kib_max = std::int64_t{1} << 42U;
  engine::Usage used;
  const std::int64_t cpu = words.cpu_us;
  if (cpu >= 0) used.cpu = engine::Duration(cpu);
  const std::int64_t kib = words.memory_kib;
  if (kib > 0 && kib <= kib_max) used.memory_kib = static_cast<std::uint64_t>(kib);
  return used;
}

/// Returns the report's headline, such as "AddressSanitizer: heap-use-after-free".
std::string sanitizer_finding(std::string_view first_line) {
  for (const char* start : {"AddressSanitizer", "ThreadSanitizer", "runtime error"}) {
    const std::size_t at = first_line.find(start);
    if (at != std::string_view::npos) first_line.remove_prefix(at);
  }
  for (const char* end : {" on address", " on 0x", " (pid="}) {
    first_line = first_line.substr(0, first_line.find(end));
  }
  return std::string(first_line);
}

}  // namespace

Death read_last_words(const LastWords& words, int status, Death::ByHost killed) {
  using ByHost = Death::ByHost;
  Death death{.by_host = killed, .status = status};
  // Its lines closed because it was ending; the host's SIGKILL came too late to be the cause.
  const bool was_killed = WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL;
  if (killed == ByHost::line_closed && !was_killed) death.by_host = ByHost::no;
  death.told = words.whole.load() == 1;
  if (!death.told) return death;
  if (killed == ByHost::line_closed || killed == ByHost::nonsense) death.by_host = ByHost::no;
  death.signal = words.signal;
  death.from_outside = words.from_outside == 1;
  const std::uint32_t line = words.line;
  // The processor time that a process may have is used up by all its calls, not by the last.
  const bool through_call = line != 0 && line <= lines_max && words.signal != SIGXCPU;
  if (through_call) death.culprit = line - 1;
  death.used = told_usage(words);
  const std::size_t frames = std::min<std::size_t>(words.frames, LastWords::frames_max);
  for (std::size_t at = 0; at < frames; ++at) {
    const LastWords::Frame frame = words.frame[at];
    death.backtrace.push_back({.address = frame.address});
    if (frame.binary >= LastWords::binaries_max) continue;
    const auto path = words.binaries[frame.binary];
    death.backtrace.back().binary.assign(path.data(), ::strnlen(path.data(), path.size()));
  }
  return death;
}

std::optional<std::uint32_t> blamed(const Death& death, bool alone) {
  using ByHost = Death::ByHost;
  if (death.by_host == ByHost::trouble || death.from_outside) return std::nullopt;
  const auto& in_flight = death.in_flight;
  const bool runs =
      death.culprit && std::ranges::find(in_flight, *death.culprit) != in_flight.end();
  if (runs) return death.culprit;
  // One that has told of its end and of no call's thread: the only call may just have come in.
  const bool may_be_another = death.told && death.by_host == ByHost::no && !alone;
  if (in_flight.size() != 1 || may_be_another) return std::nullopt;
  return in_flight.front();
}

bool has_suspects(const Death& death) {
  return death.by_host != Death::ByHost::trouble && !death.from_outside;
}

Death without_trace(Death death) {
  death.backtrace.clear();
  return death;
}

std::string in_words(const Death& death, std::string_view subject) {
  std::string text(subject);
  switch (death.by_host) {
    case Death::ByHost::nonsense:
      return text + " sent stepd messages that are none, and was killed";
    case Death::ByHost::line_closed:
      return text + " closed its line to stepd, and was killed";
    case Death::ByHost::trouble:
      return text + " was killed, for stepd could not go on with a call in it";
    case Death::ByHost::overran:
      return text + " was killed, for a call in it did not stop when it was asked to";
    case Death::ByHost::no:
      break;
  }
  if (!death.sanitizer_report.empty()) {
    return text + " crashed: " + sanitizer_finding(death.sanitizer_report.front()) +
           in_place(death);
  }
  if (const int signal = signal_of(death); signal != 0) {
    const char* name = ::strsignal(signal);
    text += " crashed: signal " + std::to_string(signal) + ", " + (name ? name : "unknown");
    return text + in_place(death);
  }
  const std::string status =
      WIFEXITED(death.status) ? std::to_string(WEXITSTATUS(death.status)) : "unknown";
  return text + " ended itself: exit status " + status + in_place(death);
}

std::string in_place(const Death& death) {
  const std::string site = crash_site(death.backtrace);
  return site.empty() ? site : ", in " + site;
}

std::string with_print(std::string fact, std::string_view printed) {
  printed.remove_prefix(printed.size() - std::min(printed.size(), words_bytes_max));
  std::string line = text::readable(printed, words_bytes_max);
  while (!line.empty() && line.back() == '\n') line.pop_back();
  std::replace(line.begin(), line.end(), '\n', ' ');
  return line.empty() ? fact : fact + " (it printed: " + line + ")";
}

text::JsonText details_of(const Death& death) {
  boost::json::object details;
  // What ended a call that did not stop is the host's doing, and says nothing of it.
  if (death.by_host != Death::ByHost::overran) {
    const int signal = signal_of(death);
    if (signal != 0) details["signal"] = signal;
    if (signal == 0 && WIFEXITED(death.status)) details["exit_status"] = WEXITSTATUS(death.status);
  }
  const auto add = [&details](const char* name, const std::vector<std::string>& lines) {
    if (!lines.empty()) details[name] = boost::json::array(lines.begin(), lines.end());
  };
  add("backtrace", trace_lines(death.backtrace));
  add("sanitizer_report", death.sanitizer_report);
  if (!death.core_dump.empty()) details["core_dump"] = death.core_dump;
  return text::JsonText(boost::json::serialize(details));
}

std::vector<std::string> crash_report(const Death& death) {
  constexpr std::size_t block_bytes_max = 7500;
  std::vector<std::string> blocks;
  const auto add = [&blocks](const std::string& title, const std::vector<std::string>& lines) {
    if (!lines.empty()) blocks.push_back(title + ":");
    for (const std::string& line : lines) {
      if (blocks.back().size() > block_bytes_max) blocks.push_back(title + ", continued:");
      blocks.back() += "\n  " + line;
    }
  };
  add("Stack trace (most recent call first)", trace_lines(death.backtrace));
  add("Sanitizer report", death.sanitizer_report);
  if (!death.core_dump.empty()) blocks.push_back("Core dump: " + death.core_dump);
  return blocks;
}

std::vector<std::string> add_throw_site(engine::Error& error, StackTrace trace) {
  Death thrown;
  thrown.backtrace = std::move(trace);
  const std::vector<std::string> lines = trace_lines(thrown.backtrace);
  boost::json::object details;
  details["backtrace"] = boost::json::array(lines.begin(), lines.end());
  if (error.details.empty()) error.details = text::JsonText(boost::json::serialize(details));
  std::vector<std::string> blocks = crash_report(thrown);
  blocks.insert(blocks.begin(), "the call threw an exception" + in_place(thrown));
  return blocks;
}

}  // namespace stepd::contained
