#include <algorithm>
#include <chrono>
#include <thread>

#include "tools/stepctl/client/job_fields.hpp"
#include "tools/stepctl/commands/commands.hpp"
#include "tools/stepctl/commands/follow.hpp"
#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {
namespace {

/// Local time with milliseconds and without the zone: "2026-03-01 13:00:00.250".
std::string log_time(const api::LogPageLine& line) {
  const auto at = parse_instant(line.at);
  if (!at) return {};
  const auto fraction = std::chrono::floor<std::chrono::milliseconds>(
      *at - std::chrono::floor<std::chrono::seconds>(*at));
  const std::string local = local_text(*at);
  return local.substr(0, local.rfind(' ')) + "." +
         std::to_string(1000 + fraction.count()).substr(1);
}

std::string log_step(const api::LogPageLine& line) {
  const std::string& phase = line.phase;
  return printable(line.path + (phase == "execute" ? "" : " (" + phase + ")"));
}

/// The text with its fields. Further lines are indented, so that none can pass for a log line.
std::string log_words(const api::LogPageLine& line) {
  std::string words = line.text;
  std::string blocks;
  for (const auto& field : object_of(line.fields)) {
    const json::string* text = field.value().if_string();
    if (text != nullptr && text->find('\n') != json::string::npos) {
      blocks.append("\n").append(field.key()).append(": ").append(*text);
    } else {
      words.append(" ").append(field.key()).append("=").append(one_line(field.value()));
    }
  }
  words += blocks;
  words.erase(words.find_last_not_of('\n') + 1);
  std::string shown;
  for (std::size_t from = 0; from <= words.size();) {
    const std::size_t end = std::min(words.find('\n', from), words.size());
    shown += (from == 0 ? "" : "\n    ") + printable(words.substr(from, end - from));
    from = end + 1;
  }
  return shown;
}

Tone tone_of_level(std::string_view level) {
  if (level == "error") return Tone::bad;
  if (level == "warning") return Tone::warn;
  return level == "debug" ? Tone::dim : Tone::plain;
}

/// Prints pages of lines. The column of steps only ever grows, so that later pages stay aligned.
class LogPrinter {
 public:
  LogPrinter(Output& output, bool as_json) : output_(output), as_json_(as_json) {}

  void print(const std::vector<api::LogPageLine>& lines, const Answer& answer) {
    for (const api::LogPageLine& line : lines) {
      step_width_ = std::max(step_width_, width_of(log_step(line)));
    }
    std::string text;
    if (as_json_) {
      // They are printed as they came, with the fields of a newer daemon.
      const json::object page = or_empty(parse_object(answer.body));
      for (const json::value& line : list_at(page, "lines")) text += one_line(line) + "\n";
    } else {
      for (const api::LogPageLine& line : lines) text += row(line) + "\n";
    }
    has_printed_ = has_printed_ || !text.empty();
    output_.print(text);
  }
  [[nodiscard]] bool has_printed() const { return has_printed_; }

 private:
  [[nodiscard]] std::string row(const api::LogPageLine& line) const {
    constexpr std::size_t level_width = 7;
    const auto gap = [](std::string_view text, std::size_t width) {
      return std::string(width - std::min(width, width_of(text)) + 2, ' ');
    };
    const std::string step = log_step(line);
    const std::string level = printable(line.level);
    return paint(log_time(line), Tone::dim, output_.out()) + "  " + step + gap(step, step_width_) +
           "#" + std::to_string(line.attempt) + "  " +
           paint(level, tone_of_level(level), output_.out()) + gap(level, level_width) +
           log_words(line);
  }

  Output& output_;
  bool as_json_;
  std::size_t step_width_ = 0;
  bool has_printed_ = false;
};

/// Waits out a restart of the daemon and the tenant's quota of connections, as `job watch` does.
Answer next_page_patiently(const Client& client, const Asked& asked) {
  constexpr int over_quota = 429;
  constexpr int unavailable = 503;
  Patience patience;
  while (true) {
    try {
      Answer answer = send(client, asked);
      const bool is_temporary = answer.status == unavailable || answer.status == over_quota;
      if (!is_temporary || !patience.wait_again()) return answer;
    } catch (const Unreachable&) {
      if (!patience.wait_again()) throw;
    } catch (const ConnectionLost&) {
      if (!patience.wait_again()) throw;
    }
  }
}

}  // namespace

ExitCode run(const Session& session, const ShowLogs& command) {
  constexpr std::chrono::milliseconds between_looks(250);
  Asked asked = command.asked;
  asked.set("limit", "1000");
  LogPrinter printer(session.output, session.json || command.json);
  // The first request fails at once, so that a wrong address is reported without a wait.
  for (Answer answer = send(session.client, asked);;) {
    const auto page = response_in<api::LogPage>(answer);
    if (!page) return refuse(session, answer);
    printer.print(page->lines, answer);
    asked.set("after", std::to_string(page->after));
    if (!page->more) {
      if (!command.follow || page->settled) break;
      std::this_thread::sleep_for(between_looks);
    }
    answer = next_page_patiently(session.client, asked);
  }
  if (!printer.has_printed()) {
    const std::string step = printable(asked.text("step"));
    session.output.note("job " + asked.text("id") + " has logged nothing" +
                        (step.empty() ? "" : " in a step " + step) +
                        " (for its errors, see: stepctl job show " + asked.text("id") + ")\n");
  }
  return ExitCode::done;
}

}  // namespace stepd::stepctl
