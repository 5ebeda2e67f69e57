#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "host/core/flow/resume/work_effects.hpp"

/// Plans the resume of a job that has rolled back (J16). Any thread. The functions throw
/// RerunRefused, UnreadableRecord and what the reader throws.
namespace stepd::flow {

/// A list of steps' paths, in which neighbouring iterations are joined: `send[0..2]`.
class PathList {
 public:
  void add(std::string path);
  void add(const std::string& loop, std::uint32_t index);
  void add(const PathList& other);
  [[nodiscard]] const std::vector<std::string>& paths() const { return paths_; }

 private:
  std::vector<std::string> paths_;
  std::string loop_;  // The last path is a range of this loop's iterations.
  std::uint32_t first_ = 0;
  std::uint32_t last_ = 0;
};

/// What the new job does with each part of the old one.
struct ResumeReport {
  PathList kept{};
  PathList same_key{};
  PathList new_key{};
  PathList cleanups{};    // These have run, and may have released what the kept work has acquired.
  std::string changed{};  // This step has work to take over, but differs in the latest version.

  void add(const ResumeReport& other);
  [[nodiscard]] bool takes_over_work() const {
    return !kept.paths().empty() || !same_key.paths().empty();
  }
};

struct ResumePlan {
  engine::Origin origin{};
  ResumeReport report{};
};

struct ResumeContext {
  storage::Reader& reader;
  const engine::Limits& limits;
  const engine::Catalogue& catalogue;
  engine::TimePoint now{};
  std::function<engine::StoreName(engine::JobId)> store_of{};
  bool uses_latest = false;
};

/// With `latest`, the new job has that definition in place of the old one (J18).
[[nodiscard]] ResumePlan plan_resume(const ResumeContext& context, const SettledWork& work,
                                     const engine::JobDefinition* latest = nullptr);

/// The part of a plan for one step that has to run.
struct StepResumePlan {
  engine::ContinuedStep continued{};
  ResumeReport report{};
};
/// The step is one of stepd.flow, and has these effects. `latest` is its main body, if that has
/// changed.
[[nodiscard]] StepResumePlan plan_resumed_loop(const ResumeContext& context,
                                               const SettledWork& work, engine::StepIndex step,
                                               const WorkEffects& effects,
                                               const engine::JobDefinition* latest);

/// Returns why a step that is fenced can run neither with its old key nor with a new one (C10).
[[nodiscard]] std::string objection_to_fenced(const std::string& path);
/// The step `undone` runs again, and so must the `later` work, which may depend on its output.
void require_nothing_after(const std::string& undone, const WorkEffects& later);

}  // namespace stepd::flow
