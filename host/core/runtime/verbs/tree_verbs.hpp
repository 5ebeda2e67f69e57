#pragma once

#include <functional>
#include <vector>

#include "host/core/engine/engine.hpp"
#include "model/verb.hpp"
#include "storage/store.hpp"

/// The verbs that visit the bodies of a job: retry, priority, and those with a path (B1). The job
/// and each body get a verb of their own, all under one request id. The answer comes after the last
/// of them, so a caller who got none repeats the request, which finishes the visit.
///
/// A cancel, a pause, a resume and a skip reach the bodies by marks instead (body_rules.hpp).
namespace stepd::runtime {

/// Asks each job by itself, on whichever host holds it, and returns one verdict for each.
using AskJobs = std::function<std::vector<engine::Verdict>(std::vector<engine::VerbRequested>)>;

/// Returns one verdict for each job. The jobs share their reads and commits, and so do their
/// bodies. It blocks, so it is for any thread but those of the engine.
[[nodiscard]] std::vector<engine::Verdict> act_on_trees(storage::Reader& reader, const AskJobs& ask,
                                                        const std::vector<engine::JobId>& jobs,
                                                        const engine::Verb& verb);

}  // namespace stepd::runtime
