#include "tools/stepctl/views/crash_view.hpp"

#include <set>

#include "tools/stepctl/views/job_tree.hpp"
#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {
namespace {

std::string crash_lines(const json::array& lines) {
  std::string text;
  for (const json::value& line : lines) {
    if (line.is_string()) text += "  " + printable(std::string(line.get_string())) + "\n";
  }
  return text;
}

class CrashPrinter final {
 public:
  explicit CrashPrinter(Output& output) : output_(output) {}

  /// Returns whether the error has a stack trace.
  bool print(const std::string& path, const api::Error& error) {
    const json::object details = object_of(error.details);
    const std::string trace = crash_lines(list_at(details, "backtrace"));
    if (trace.empty()) return false;
    if (!shown_.insert(trace).second) return true;
    section("STACK TRACE of " + printable(path) + ", most recent call first", trace);
    section("SANITIZER REPORT", crash_lines(list_at(details, "sanitizer_report")));
    const std::string core = text_at(details, "core_dump");
    if (!core.empty()) section("CORE DUMP", "  " + printable(core) + "\n");
    return true;
  }

  /// Prints the last crash in a journal. `path` is that of a body, or empty for the job itself.
  void print_last(const std::string& path, const std::vector<api::Row>& rows) {
    for (auto row = rows.rbegin(); row != rows.rend(); ++row) {
      for (const api::Entry& entry : entries_of(*row)) {
        if (print(path.empty() ? or_empty(entry.step) : path, or_empty(entry.error))) return;
      }
    }
  }

  [[nodiscard]] bool has_printed() const { return !shown_.empty(); }

 private:
  void section(const std::string& title, const std::string& text) {
    if (!text.empty()) output_.print("\n" + paint(title, Tone::dim, output_.out()) + "\n" + text);
  }

  Output& output_;
  std::set<std::string> shown_;
};

}  // namespace

bool was_ended_by_crash(const api::Job& job) {
  const std::string reason = or_empty(job.reason);
  return reason.find(": crashed: ") != reason.npos || reason.find(": killed: ") != reason.npos;
}

void print_crashes(const Session& session, const api::Job& job, const api::Tree& tree,
                   const std::vector<api::Row>& rows) {
  CrashPrinter printer(session.output);
  // A step repeats the error of its body, so bodies come first: they have the more exact path.
  for (const api::TreeStep& step : tree.steps) {
    for (const api::TreeBody& body : step.bodies) {
      if (was_ended_by_crash(body.run.job)) printer.print_last(body.path, body.run.rows);
    }
  }
  const std::vector<TreeLine> lines = tree_lines(job, tree);
  for (auto line = lines.rbegin(); line != lines.rend(); ++line) {
    if (line->step != nullptr) printer.print(line->path, or_empty(line->step->error));
  }
  printer.print_last("", rows);
  if (!printer.has_printed()) return;
  session.output.note("\nrepeat the call under gdb: " + session.command("job debug " + job.id) +
                      "\n");
}

}  // namespace stepd::stepctl
