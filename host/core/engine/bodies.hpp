#pragma once

#include <vector>

#include "host/core/engine/active_job.hpp"
#include "host/core/engine/host_context.hpp"
#include "host/core/engine/job_table.hpp"

/// The bodies in memory learn of the marks above them, and obey them (B1). Their trouble rises
/// (B2).
namespace stepd::engine {

void set_ancestors(ActiveJob& active, std::vector<Ancestor> ancestors);
void tell_bodies(const Mail& mail, JobTable& jobs);
void obey_ancestors(ActiveJob& active, const HostContext& host);

/// Adds what a call of stepd.flow or of a function wants recorded to the job's draft.
void take_flow_outcome(ActiveJob& active, StepIndex step, const Outcome& answer, bool goes_on);
[[nodiscard]] Rare<RaisedTags> raised_tags(const ActiveJob& active, const Draft& draft);

/// Returns whether the verb is kept until the call of its step has returned.
[[nodiscard]] bool waits_for_flow_call(ActiveJob& active, const VerbRequested& event);

}  // namespace stepd::engine
