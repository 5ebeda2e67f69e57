#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "host/executors/plugin_process/crash/stack_trace.hpp"
#include "host/executors/plugin_process/shared_page.hpp"
#include "model/outcome.hpp"

namespace stepd::contained {

/// How a process of a plugin ended, and who may have brought it down.
struct Death {
  /// Why the host itself has killed it, if it has.
  enum class ByHost : std::uint8_t { no, overran, nonsense, line_closed, trouble };
  ByHost by_host = ByHost::no;
  int status = 0;             // as waitpid tells it
  bool told = false;          // the process itself has told what follows
  std::uint32_t signal = 0;   // 0: it called exit
  bool from_outside = false;  // the signal came from another process
  StackTrace backtrace;
  std::optional<std::uint32_t> culprit;  // the line whose call's code ended it, or did not stop
  std::vector<std::uint32_t> in_flight;  // lines with a call when it ended
  std::string printed;                   // the last it printed
  engine::Usage used;                    // cpu: of the call whose code ended it
  std::vector<std::string> sanitizer_report;  // It is set if a sanitizer ended the process.
  std::string core_dump;                      // See describe_core_dump.
};

/// Copied and checked: the page may say anything. `killed` is why the host has killed it, if it
/// has: one that has told of its end was dying already, and what its line said by then counts for
/// nothing.
[[nodiscard]] Death read_last_words(const LastWords& words, int status, Death::ByHost killed);

/// The line whose call ended it, if that is proven or nobody else can have: `alone` says that there
/// was nothing in the process but that one call (A7).
[[nodiscard]] std::optional<std::uint32_t> blamed(const Death& death, bool alone);
/// Somebody of those in flight may have ended it.
[[nodiscard]] bool has_suspects(const Death& death);

[[nodiscard]] Death without_trace(Death death);

/// "crashed: signal 11, Segmentation fault, in post at bank.c:12", after the subject.
[[nodiscard]] std::string in_words(const Death& death, std::string_view subject);
/// ", in post at bank.c:12": the innermost function of the plugin's; empty: it is not known.
[[nodiscard]] std::string in_place(const Death& death);
/// A fact, and what the process printed last.
[[nodiscard]] std::string with_print(std::string fact, std::string_view printed);
/// For programs: the signal or the exit status, the backtrace, the sanitizer's report and the core
/// dump.
[[nodiscard]] text::JsonText details_of(const Death& death);
/// For people: the same details as blocks of text, each of which fits into a line of a job's log.
[[nodiscard]] std::vector<std::string> crash_report(const Death& death);

/// Adds the place of an escaped exception to its error. Returns the blocks for the job's log.
/// They do not quote the error's message, because the daemon's log has them too (D15).
[[nodiscard]] std::vector<std::string> add_throw_site(engine::Error& error, StackTrace trace);

}  // namespace stepd::contained
