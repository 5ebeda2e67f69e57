#include "tools/stepctl/views/steps_board.hpp"

#include <algorithm>

#include "tools/stepctl/terminal/table.hpp"
#include "tools/stepctl/views/flow_text.hpp"
#include "tools/stepctl/views/timeline.hpp"
#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {
namespace {

std::string_view mark_of(std::string_view state, bool unicode) {
  if (state == "succeeded") return unicode ? "✓" : "+";
  if (state == "compensated") return unicode ? "↺" : "<";
  if (state == "abandoned" || state == "parked") return unicode ? "✗" : "x";
  if (state == "running" || state == "stopping") return unicode ? "▸" : ">";
  if (state == "retrying" || state == "suspended" || state == "ready") return unicode ? "…" : ".";
  return unicode ? "·" : " ";
}

bool is_at_work(std::string_view state) {
  return state == "ready" || state == "running" || state == "stopping" || state == "retrying" ||
         state == "suspended" || state == "parked";
}

std::string bar(std::int64_t permille, bool unicode) {
  constexpr std::int64_t cells = 10;
  const std::int64_t full = std::clamp<std::int64_t>(permille, 0, 1000) * cells / 1000;
  std::string text;
  for (std::int64_t cell = 0; cell < cells; ++cell) {
    if (unicode) {
      text += cell < full ? "█" : "░";
    } else {
      text += cell < full ? "#" : "-";
    }
  }
  return text + " " + std::to_string(permille / 10) + "%";
}

}  // namespace

StepsBoard::StepsBoard(const api::Job& job)
    : id_(job.id), name_(job.name), start_(parse_instant(job.created_at)) {
  for (const api::Step& step : job.steps) {
    lines_.push_back({.id = step.id,
                      .type = type_text(step.flow, step.type),
                      .has_bodies = step.flow || is_function(step),
                      .has_compensate = step.compensate.has_value(),
                      .is_finally = or_empty(step.finally)});
  }
}

StepsBoard::Line* StepsBoard::find(const std::string& step) {
  const auto found =
      std::find_if(lines_.begin(), lines_.end(), [&](const Line& line) { return line.id == step; });
  return found == lines_.end() ? nullptr : &*found;
}

void StepsBoard::add_row(const api::Row& row) {
  const std::optional<Instant> at = parse_instant(row.at);
  if (!start_) start_ = at;
  for (const api::Entry& entry : entries_of(row)) add_entry(entry, at);
}

void StepsBoard::add_entry(const api::Entry& entry, std::optional<Instant> at) {
  const std::string& type = entry.type;
  if (type == "turned_back") backward_ = true;
  Line* line = find(or_empty(entry.step));
  if (line == nullptr) return;
  // A step with bodies is called and suspended again whenever one of them settles.
  const std::string state = or_empty(entry.state);
  if (line->has_compensate && line->phase == "compensate") line->has_bodies = true;
  if (line->has_bodies && line->state == "running" && line->phase == or_empty(entry.phase) &&
      (type == "call_started" || state == "suspended" || state == "ready")) {
    line->attempts = 0;  // A function's bug is over once a turn has suspended.
    return;
  }
  if (type == "call_started") {
    line->state = "running";
    line->phase = or_empty(entry.phase);
    line->attempts = or_empty(entry.attempt);
    line->note.clear();
    line->iterations.clear();
    line->permille = 0;
    line->due.reset();
  } else if (type == "call_ended") {
    line->error = error_text(or_empty(entry.error));
  } else if (type == "step_moved") {
    line->state = state;
    line->phase = or_empty(entry.phase);
    line->attempts = std::max(line->attempts, or_empty(entry.attempts).value);
    const std::optional<Instant> due = parse_instant(or_empty(entry.due));
    line->due.reset();
    if (due && start_ && at) line->due = *due - *start_;
    if (const std::string error = error_text(or_empty(entry.error)); !error.empty())
      line->error = error;
  }
}

void StepsBoard::add_progress(const api::Progress& progress) {
  Line* line = find(progress.step);
  if (line == nullptr) return;
  line->note = (progress.path ? *progress.path + " " : "") + progress.note;
  line->permille = progress.permille;
}

void StepsBoard::set_iterations(const std::string& step, std::string_view text) {
  if (Line* line = find(step)) line->iterations = text;
}

std::string StepsBoard::remark(const Line& line, Span elapsed) const {
  std::string text;
  if (line.attempts > 1) text = "attempt " + std::to_string(line.attempts);
  const auto append = [&text](const std::string& part) {
    if (part.empty()) return;
    if (!text.empty()) text += ", ";
    text += part;
  };
  if (line.due && (line.state == "retrying" || line.state == "suspended")) {
    append(*line.due > elapsed ? "continues in " + span_text(*line.due - elapsed)
                               : "continues now");
  }
  if (line.state == "running") {
    append(line.note);
    append(line.iterations);
  }
  if (line.state != "running" && line.state != "succeeded" && line.state != "compensated") {
    append(line.error);
  }
  return text;
}

std::vector<const StepsBoard::Line*> StepsBoard::chosen(std::size_t steps_max) const {
  std::vector<const Line*> all;
  for (const Line& line : lines_) all.push_back(&line);
  if (all.size() <= steps_max) return all;
  std::stable_partition(all.begin(), all.end(),
                        [](const Line* line) { return is_at_work(line->state); });
  // Then what ended last before what was done long ago, and before what is still to come.
  const auto at_work = static_cast<std::size_t>(std::count_if(
      lines_.begin(), lines_.end(), [](const Line& line) { return is_at_work(line.state); }));
  std::stable_sort(all.begin() + static_cast<std::ptrdiff_t>(at_work), all.end(),
                   [](const Line* left, const Line* right) {
                     const bool left_ended = left->state != "pending";
                     const bool right_ended = right->state != "pending";
                     if (left_ended != right_ended) return left_ended;
                     return left_ended && left > right;
                   });
  all.resize(steps_max);
  std::sort(all.begin(), all.end());
  return all;
}

std::string StepsBoard::block(const Screen& screen, Span elapsed, std::size_t steps_max) const {
  const auto ended = std::count_if(lines_.begin(), lines_.end(), [](const Line& line) {
    return line.state != "pending" && !is_at_work(line.state);
  });
  std::string head = id_ + (name_.empty() ? "" : "  " + printable(name_)) + "  ";
  const bool is_in_finally = std::ranges::any_of(
      lines_, [](const Line& line) { return line.is_finally && is_at_work(line.state); });
  const char* const word = backward_ ? "compensating" : "running";
  head += lost_ ? "waits for the daemon" : is_in_finally ? "in its finally" : word;
  head += "  " + std::to_string(ended) + " of " + std::to_string(lines_.size()) + " steps  " +
          span_text(std::chrono::floor<std::chrono::seconds>(elapsed));
  Table table({});
  for (const Line* line : chosen(steps_max)) {
    std::string state = line->phase == "execute" || !is_at_work(line->state)
                            ? line->state
                            : line->phase + ", " + line->state;
    std::string progress;
    if (line->permille > 0 && line->state == "running") {
      progress = bar(line->permille, screen.unicode) + "  ";
    }
    const Tone tone = tone_of_state(line->state);
    table.add({{"  " + std::string(mark_of(line->state, screen.unicode)), tone},
               {line->id},
               {line->type, Tone::dim},
               {std::move(state), tone},
               {progress + remark(*line, elapsed)}});
  }
  std::string text = cut(head, screen.columns > 0 ? screen.columns : head.size(), screen.unicode);
  text += "\n" + table.text(screen);
  if (lines_.size() > steps_max) {
    text += "  and " + grouped(lines_.size() - steps_max) + " more steps\n";
  }
  return text;
}

}  // namespace stepd::stepctl
