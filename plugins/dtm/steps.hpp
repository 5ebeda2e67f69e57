#pragma once

#include <chrono>
#include <cstdint>
#include <stepd/plugin.hpp>

/// The steps of DTM transactions. The daemon makes jobs of them (host/features/dtm/dtm_job.hpp).
namespace dtm {

/// Version 2 has added optional arguments.
inline constexpr std::uint32_t step_version = 2;

/// The steps compute DTM's backoff themselves (`wait_after`); this is the least that they wait.
inline constexpr stepd::RetryPolicy least_wait{
    .initial = std::chrono::seconds(1), .max = std::chrono::seconds(1), .jitter = 0};

/// An orderly stop lets a participant answer. DTM's protocol gives each branch a barrier, so no
/// compensation waits for an unanswered request.
inline constexpr stepd::RequestPolicy branch_requests{.timeout = std::chrono::seconds(3),
                                                      .has_barrier = true};

/// Sagas and messages, whose branches are known when the job is made.
void describe_branches(stepd::Plugin& plugin);

/// TCC, XA and workflows, whose branches and decision arrive as events.
void describe_decisions(stepd::Plugin& plugin);

}  // namespace dtm
