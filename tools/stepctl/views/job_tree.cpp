#include "tools/stepctl/views/job_tree.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

#include "tools/stepctl/views/flow_text.hpp"
#include "tools/stepctl/views/submitted_jobs.hpp"

namespace stepd::stepctl {
namespace {

std::vector<const json::object*> objects_at(const json::object& holder, std::string_view name) {
  std::vector<const json::object*> objects;
  for (const json::value& each : list_at(holder, name)) {
    if (each.is_object()) objects.push_back(&each.get_object());
  }
  return objects;
}

bool undoes_a_job(const json::object& job) {
  return text_at(object_at(job, "origin"), "kind") == "undo";
}

std::string operation_name(const json::object& body) {
  return text_at(body, body.contains("racer") ? "racer" : "operation");
}

std::string label_of(const json::object& body) {
  if (!body.contains("label")) return operation_name(body);
  const std::string summary = summary_text(body);
  return text_at(body, "label") + (summary.empty() ? "" : " " + summary);
}

std::string step_path_in(const json::object& body, std::size_t place, const std::string& name) {
  const json::array& paths = list_at(body, "step_paths");
  const bool has_path = place < paths.size() && paths[place].is_string();
  const std::string path = has_path ? std::string(paths[place].get_string()) : std::string();
  return name.empty() ? path : name + " (" + path + ")";
}

std::string role_of(const json::object& body) {
  if (true_at(body, "compensation")) return "compensation: ";
  return true_at(body, "handler") ? "catch: " : "";
}

std::string result_of(const json::object& body, const json::object& step) {
  if (true_at(body, "timed_out")) return "timed out: ";
  const bool has_won = body.contains("racer") && text_at(body, "racer") == text_at(step, "winner");
  return has_won ? "winner: " : "";
}

bool rolls_back(const json::object& row) {
  return std::ranges::any_of(objects_at(row, "entries"), [](const json::object* entry) {
    return text_at(*entry, "type") == "turned_back";
  });
}

class TreeLister {
 public:
  explicit TreeLister(const json::object& tree) {
    for (const json::object* step : objects_at(tree, "steps")) {
      entries_[{text_at(*step, "job"), text_at(*step, "step")}] = step;
    }
  }

  std::vector<TreeLine> list(const json::object& job) && {
    for (const json::object* step : objects_at(job, "steps")) {
      add_step(text_at(job, "id"), {.path = text_at(*step, "id"), .step = step});
    }
    return std::move(lines_);
  }

 private:
  void add_step(const std::string& job, TreeLine line) {
    // Taking the entry out ends the walk even if a daemon's answer has a cycle.
    const auto entry = entries_.extract({job, text_at(*line.step, "id")});
    line.loop = entry ? entry.mapped() : nullptr;
    lines_.push_back(line);
    if (line.loop == nullptr) return;
    std::int64_t next = 0;
    for (const json::object* body : objects_at(*line.loop, "bodies")) {
      add_remark(line, next, number_at(*body, "iteration"));
      next = number_at(*body, "iteration") + 1;
      if (true_at(*body, "lost")) continue;
      add_body(*body, line.depth + 1, role_of(*body) + result_of(*body, *line.loop));
    }
    add_remark(line, next, number_at(object_at(*line.loop, "iterations"), "started"));
  }

  void add_body(const json::object& body, std::size_t depth, const std::string& role) {
    const json::object& job = object_at(object_at(body, "run"), "job");
    const json::object& undo = object_at(object_at(body, "undo"), "job");
    std::size_t place = 0;
    for (const json::object* step : objects_at(undo.empty() ? job : undo, "steps")) {
      add_step(text_at(job, "id"), {.path = step_path_in(body, place++, label_of(body)),
                                    .depth = depth,
                                    .step = step,
                                    .role = role});
    }
  }

  void add_remark(const TreeLine& loop, std::int64_t first, std::int64_t end) {
    if (first >= end) return;
    lines_.push_back({.path = text_at(*loop.loop, "path") + "[" + std::to_string(first) + "]",
                      .depth = loop.depth + 1,
                      .hidden = end - first,
                      .are_kept = number_at(*loop.loop, "from") <= first &&
                                  end <= number_at(*loop.loop, "kept_below")});
  }

  std::map<std::pair<std::string, std::string>, const json::object*> entries_;
  std::vector<TreeLine> lines_;
};

}  // namespace

bool has_bodies(const json::object& job) {
  return std::ranges::any_of(objects_at(job, "steps"), [](const json::object* step) {
    return step->contains("flow") || step->contains("compensate") || is_function(*step);
  });
}

std::vector<std::string> cut_functions(const json::object& tree) {
  std::vector<std::string> paths;
  for (const json::object* step : objects_at(tree, "steps")) {
    if (is_function(*step) && number_at(*step, "from") == 0 && member(*step, "next") != nullptr) {
      paths.push_back(text_at(*step, "path"));
    }
  }
  return paths;
}

std::vector<TreeLine> tree_lines(const json::object& job, const json::object& tree) {
  return TreeLister(tree).list(job);
}

std::int64_t count_lost_waits(const json::object& tree) {
  std::int64_t lost = 0;
  for (const json::object* step : objects_at(tree, "steps")) {
    lost += std::ranges::count_if(objects_at(*step, "bodies"),
                                  [](const json::object* body) { return true_at(*body, "lost"); });
  }
  return lost;
}

TreeTimeline::TreeTimeline(const json::object& job, Timeline::Detail detail)
    : detail_(detail),
      is_undo_(undoes_a_job(job)),
      start_(parse_instant(text_at(job, "created_at"))),
      own_{.timeline = Timeline(detail)} {
  note_steps(job);
}

void TreeTimeline::note_steps(const json::object& job) { own_.note_steps(job); }

void TreeTimeline::Run::note_steps(const json::object& job) {
  for (const json::object* step : objects_at(job, "steps")) {
    if (member(*step, "flow") != nullptr) steps[text_at(*step, "id")].kind = Kind::flow;
    if (step->contains("compensate")) steps.try_emplace(text_at(*step, "id"));
    if (is_function(*step)) steps[text_at(*step, "id")].kind = Kind::function;
  }
}

/// Hides what only concerns the calls and child jobs by which a step runs its bodies.
bool TreeTimeline::Run::hides(const json::object& entry) {
  const auto found = steps.find(text_at(entry, "step"));
  if (found == steps.end()) return false;
  StepWithBodies& step = found->second;
  const std::string type = text_at(entry, "type");
  if (type == "call_started") step.compensates = text_at(entry, "phase") == "compensate";
  if (!step.compensates && step.kind == Kind::cleanup) return false;
  if (!step.compensates && step.kind == Kind::function && type == "call_ended") {
    return member(entry, "error") == nullptr;
  }
  if (type == "step_moved") return text_at(entry, "state") == "suspended";
  return type.starts_with("call_") || type.starts_with("children_");
}

void TreeTimeline::add_own_row(const json::object& row) {
  std::ranges::move(lines_of(own_, row), std::back_inserter(lines_));
  const std::optional<Instant> at = parse_instant(text_at(row, "at"));
  if (at && start_) own_row_at_ = *at - *start_;
}

void TreeTimeline::add_tree(const json::object& tree) {
  for (const json::object* step : objects_at(tree, "steps")) {
    for (const json::object* body : objects_at(*step, "bodies")) {
      for (const char* name : {"run", "undo"}) {
        const json::object& run = object_at(*body, name);
        // An undo leaves out what has happened in the job that it undoes.
        const auto created = parse_instant(text_at(object_at(run, "job"), "created_at"));
        if (!run.empty() && (!is_undo_ || created >= start_)) add_run(tree, *body, run);
      }
    }
  }
}

void TreeTimeline::add_run(const json::object& tree, const json::object& body,
                           const json::object& run) {
  const json::object& job = object_at(run, "job");
  Paths paths;
  for (const json::object* step : objects_at(job, "steps")) {
    std::string path = step_path_in(body, paths.size(), operation_name(body));
    paths[text_at(*step, "id")] = std::move(path);
  }
  const char* cause = body.contains("operation") ? "the operation is undone" : "";
  if (true_at(body, "discarded") && body.contains("racer")) cause = "it has lost the race";
  // The first row only says that the job was submitted, or what an undo takes over.
  Run& known =
      runs_
          .try_emplace(text_at(job, "id"), Run{.timeline = Timeline(detail_, cause), .last_row = 1})
          .first->second;
  const std::string owner = text_at(object_at(object_at(body, "run"), "job"), "id");
  for (const json::object* step : objects_at(tree, "steps")) {
    if (text_at(*step, "job") == owner) known.steps.try_emplace(text_at(*step, "step"));
  }
  known.note_steps(job);
  for (const json::object* row : objects_at(run, "rows")) {
    if (number_at(*row, "row") <= known.last_row) continue;
    known.last_row = number_at(*row, "row");
    for (TimelineLine& line : lines_of(known, *row)) {
      const bool times_out = line.step.empty() && true_at(body, "timed_out") && rolls_back(*row) &&
                             line.tone == Tone::warn;
      if (line.step.empty() && !times_out) continue;
      if (times_out) line.text = "timed out, and rolls back";
      line.step = times_out ? text_at(body, "path") : paths[line.step];
      line.text.insert(0, role_of(body));
      lines_.push_back(std::move(line));
    }
  }
}

std::vector<TimelineLine> TreeTimeline::lines_of(Run& run, const json::object& row) {
  if (own_.steps.empty()) return run.timeline.add(row);
  json::array entries;
  for (const json::object* entry : objects_at(row, "entries")) {
    if (!run.hides(*entry)) entries.emplace_back(*entry);
  }
  json::object shown = row;
  shown["entries"] = std::move(entries);
  std::vector<TimelineLine> lines = run.timeline.add(shown);
  const std::optional<Instant> at = parse_instant(text_at(row, "at"));
  for (TimelineLine& line : lines) {
    if (at && start_) line.since_start = *at - *start_;
  }
  return lines;
}

std::vector<TimelineLine> TreeTimeline::take() { return take_up_to(Span::max()); }

std::vector<TimelineLine> TreeTimeline::take_up_to_own_row() { return take_up_to(own_row_at_); }

std::vector<TimelineLine> TreeTimeline::take_up_to(Span end) {
  std::ranges::stable_sort(lines_, {}, &TimelineLine::since_start);
  const auto last = std::ranges::upper_bound(lines_, end, {}, &TimelineLine::since_start);
  std::vector<TimelineLine> taken(lines_.begin(), last);
  lines_.erase(lines_.begin(), last);
  return taken;
}

}  // namespace stepd::stepctl
