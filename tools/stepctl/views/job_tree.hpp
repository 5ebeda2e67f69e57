#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "tools/stepctl/client/job_fields.hpp"
#include "tools/stepctl/views/timeline.hpp"

/// A job together with its bodies, from the answer of `GET /v1/jobs/{id}/tree` (B4).
namespace stepd::stepctl {

[[nodiscard]] bool has_bodies(const api::Job& job);

/// The paths of the workflow functions whose first page in this tree lacks some operations.
[[nodiscard]] std::vector<std::string> cut_functions(const api::Tree& tree);

/// A step of the job or of a body, or a remark about iterations that are not shown. It points into
/// the documents.
struct TreeLine {
  std::string path;  // of an operation or racer, with its name: "shop.charge#1 (order[0])"
  std::size_t depth = 0;
  const api::Step* step = nullptr;      // in its latest state; null: the line is a remark
  std::string role{};                   // such as "catch: " or "winner: "; mostly empty
  const api::TreeStep* loop = nullptr;  // the step's entry in the tree, if it has one
  std::int64_t hidden = 0;              // of a remark: the iterations from `path` on
  bool are_kept = false;  // A rerun has kept them, so they have no bodies in this job.
};

/// Each step is followed by the steps of its bodies, without the waits that have lost a race (R16).
[[nodiscard]] std::vector<TreeLine> tree_lines(const api::Job& job, const api::Tree& tree);

/// Returns how many waits in the tree have lost a race.
[[nodiscard]] std::int64_t count_lost_waits(const api::Tree& tree);

/// Merges the journals of a job and its bodies into one, without the calls of stepd.flow and
/// the successful turns of workflow functions. A row that is given again is ignored.
class TreeTimeline final {
 public:
  TreeTimeline(const api::Job& job, Timeline::Detail detail);

  /// Call it again when a step's type has become known, because that may be a function.
  void note_steps(const api::Job& job);
  void add_own_row(const api::Row& row);
  void add_tree(const api::Tree& tree);
  /// The lines that have not been taken yet, by time.
  [[nodiscard]] std::vector<TimelineLine> take();
  /// The same, but none that is later than the job's own last row.
  [[nodiscard]] std::vector<TimelineLine> take_up_to_own_row();

 private:
  /// Why a step has bodies: control flow, a function's operations, or its `compensate` (G1).
  enum class Kind : std::uint8_t { flow, function, cleanup };
  struct StepWithBodies {
    Kind kind = Kind::cleanup;
    bool compensates = false;  // in its latest call
  };
  struct Run {
    Timeline timeline;
    std::int64_t last_row = 0;
    std::map<std::string, StepWithBodies> steps{};  // by id

    void note_steps(const api::Job& job);
    [[nodiscard]] bool hides(const api::Entry& entry);
  };
  using Paths = std::map<std::string, std::string>;  // by the id of the step

  void add_run(const api::Tree& tree, const api::TreeBody& body, const api::TreeRun& run);
  std::vector<TimelineLine> lines_of(Run& run, const api::Row& row);
  std::vector<TimelineLine> take_up_to(Span end);

  const Timeline::Detail detail_;
  const bool is_undo_;
  const std::optional<Instant> start_;
  Run own_;
  Span own_row_at_{};
  std::map<std::string, Run> runs_;  // by job id
  std::vector<TimelineLine> lines_;
};

}  // namespace stepd::stepctl
