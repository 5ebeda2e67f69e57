#include "tools/stepctl/views/job_tree.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

#include "tools/stepctl/views/flow_text.hpp"
#include "tools/stepctl/views/submitted_jobs.hpp"

namespace stepd::stepctl {
namespace {

std::string operation_name(const api::TreeBody& body) {
  return body.racer.value_or(or_empty(body.operation));
}

std::string label_of(const api::TreeBody& body) {
  if (!body.label) return operation_name(body);
  const std::string summary = summary_text(body.summary);
  return *body.label + (summary.empty() ? "" : " " + summary);
}

std::string step_path_in(const api::TreeBody& body, std::size_t place, const std::string& name) {
  const std::string path = place < body.step_paths.size() ? body.step_paths[place] : "";
  return name.empty() ? path : name + " (" + path + ")";
}

std::string role_of(const api::TreeBody& body) {
  if (or_empty(body.compensation)) return "compensation: ";
  return body.handler ? "catch: " : "";
}

std::string result_of(const api::TreeBody& body, const api::TreeStep& step) {
  if (or_empty(body.timed_out)) return "timed out: ";
  return body.racer == or_empty(step.winner) ? "winner: " : "";
}

bool rolls_back(const api::Row& row) {
  return std::ranges::count(entries_of(row), "turned_back", &api::Entry::type) != 0;
}

class TreeLister {
 public:
  explicit TreeLister(const api::Tree& tree) {
    for (const api::TreeStep& step : tree.steps) entries_[{step.job, step.step}] = &step;
  }

  std::vector<TreeLine> list(const api::Job& job) && {
    for (const api::Step& step : job.steps) add_step(job.id, {.path = step.id, .step = &step});
    return std::move(lines_);
  }

 private:
  void add_step(const std::string& job, TreeLine line) {
    // Taking the entry out ends the walk even if a daemon's answer has a cycle.
    const auto entry = entries_.extract({job, line.step->id});
    line.loop = entry ? entry.mapped() : nullptr;
    lines_.push_back(line);
    if (line.loop == nullptr) return;
    std::int64_t next = 0;
    for (const api::TreeBody& body : line.loop->bodies) {
      add_remark(line, next, or_empty(body.iteration));
      next = or_empty(body.iteration) + 1;
      if (or_empty(body.lost)) continue;
      add_body(body, line.depth + 1, role_of(body) + result_of(body, *line.loop));
    }
    add_remark(line, next, or_empty(iterations_of(*line.loop)).started);
  }

  void add_body(const api::TreeBody& body, std::size_t depth, const std::string& role) {
    std::size_t place = 0;
    for (const api::Step& step : (body.undo ? *body.undo : body.run).job.steps) {
      add_step(body.run.job.id, {.path = step_path_in(body, place++, label_of(body)),
                                 .depth = depth,
                                 .step = &step,
                                 .role = role});
    }
  }

  void add_remark(const TreeLine& line, std::int64_t first, std::int64_t end) {
    if (first >= end) return;
    const api::TreeStep& loop = *line.loop;
    lines_.push_back(
        {.path = loop.path + "[" + std::to_string(first) + "]",
         .depth = line.depth + 1,
         .hidden = end - first,
         .are_kept = or_empty(loop.from) <= first && end <= or_empty(loop.kept_below)});
  }

  std::map<std::pair<std::string, std::string>, const api::TreeStep*> entries_;
  std::vector<TreeLine> lines_;
};

}  // namespace

bool has_bodies(const api::Job& job) {
  return std::ranges::any_of(job.steps, [](const api::Step& step) {
    return step.flow || step.compensate || is_function(step);
  });
}

std::vector<std::string> cut_functions(const api::Tree& tree) {
  std::vector<std::string> paths;
  for (const api::TreeStep& step : tree.steps) {
    if (is_function(step) && or_empty(step.from) == 0 && step.next.value_or(std::nullopt)) {
      paths.push_back(step.path);
    }
  }
  return paths;
}

std::vector<TreeLine> tree_lines(const api::Job& job, const api::Tree& tree) {
  return TreeLister(tree).list(job);
}

std::int64_t count_lost_waits(const api::Tree& tree) {
  std::int64_t lost = 0;
  for (const api::TreeStep& step : tree.steps) {
    lost += std::ranges::count(step.bodies, std::optional(true), &api::TreeBody::lost);
  }
  return lost;
}

TreeTimeline::TreeTimeline(const api::Job& job, Timeline::Detail detail)
    : detail_(detail),
      is_undo_(or_empty(job.origin).kind == "undo"),
      start_(parse_instant(job.created_at)),
      own_{.timeline = Timeline(detail)} {
  note_steps(job);
}

void TreeTimeline::note_steps(const api::Job& job) { own_.note_steps(job); }

void TreeTimeline::Run::note_steps(const api::Job& job) {
  for (const api::Step& step : job.steps) {
    if (step.flow) steps[step.id].kind = Kind::flow;
    if (step.compensate) steps.try_emplace(step.id);
    if (is_function(step)) steps[step.id].kind = Kind::function;
  }
}

/// Hides what only concerns the calls and child jobs by which a step runs its bodies.
bool TreeTimeline::Run::hides(const api::Entry& entry) {
  const auto found = steps.find(or_empty(entry.step));
  if (found == steps.end()) return false;
  StepWithBodies& step = found->second;
  const std::string& type = entry.type;
  if (type == "call_started") step.compensates = or_empty(entry.phase) == "compensate";
  if (!step.compensates && step.kind == Kind::cleanup) return false;
  if (!step.compensates && step.kind == Kind::function && type == "call_ended") {
    return !entry.error.value_or(std::nullopt);
  }
  if (type == "step_moved") return or_empty(entry.state) == "suspended";
  return type.starts_with("call_") || type.starts_with("children_");
}

void TreeTimeline::add_own_row(const api::Row& row) {
  std::ranges::move(lines_of(own_, row), std::back_inserter(lines_));
  const std::optional<Instant> at = parse_instant(row.at);
  if (at && start_) own_row_at_ = *at - *start_;
}

void TreeTimeline::add_tree(const api::Tree& tree) {
  for (const api::TreeStep& step : tree.steps) {
    for (const api::TreeBody& body : step.bodies) {
      add_run(tree, body, body.run);
      if (body.undo) add_run(tree, body, *body.undo);
    }
  }
}

void TreeTimeline::add_run(const api::Tree& tree, const api::TreeBody& body,
                           const api::TreeRun& run) {
  const api::Job& job = run.job;
  // An undo leaves out what has happened in the job that it undoes.
  if (is_undo_ && parse_instant(job.created_at) < start_) return;
  Paths paths;
  for (const api::Step& step : job.steps) {
    std::string path = step_path_in(body, paths.size(), operation_name(body));
    paths[step.id] = std::move(path);
  }
  const char* cause = body.operation ? "the operation is undone" : "";
  if (or_empty(body.discarded) && body.racer) cause = "it has lost the race";
  // The first row only says that the job was submitted, or what an undo takes over.
  Run& known = runs_.try_emplace(job.id, Run{.timeline = Timeline(detail_, cause), .last_row = 1})
                   .first->second;
  for (const api::TreeStep& step : tree.steps) {
    if (step.job == body.run.job.id) known.steps.try_emplace(step.step);
  }
  known.note_steps(job);
  for (const api::Row& row : run.rows) {
    if (row.row <= known.last_row) continue;
    known.last_row = row.row;
    for (TimelineLine& line : lines_of(known, row)) {
      const bool times_out = line.step.empty() && or_empty(body.timed_out) && rolls_back(row) &&
                             line.tone == Tone::warn;
      if (line.step.empty() && !times_out) continue;
      if (times_out) line.text = "timed out, and rolls back";
      line.step = times_out ? body.path : paths[line.step];
      line.text.insert(0, role_of(body));
      lines_.push_back(std::move(line));
    }
  }
}

std::vector<TimelineLine> TreeTimeline::lines_of(Run& run, const api::Row& row) {
  if (own_.steps.empty()) return run.timeline.add(row);
  std::vector<api::Entry> shown;
  for (api::Entry& entry : entries_of(row)) {
    if (!run.hides(entry)) shown.push_back(std::move(entry));
  }
  std::vector<TimelineLine> lines = run.timeline.add(row.at, shown);
  const std::optional<Instant> at = parse_instant(row.at);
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
