#pragma once

#include <optional>
#include <string>
#include <vector>

#include "host/core/rules/job_machine.hpp"
#include "host/core/rules/why.hpp"

/// A service goes on with a request after its connector has hung up. These rules keep an undo
/// behind the request that it undoes, and what follows behind the undo (C8).
namespace stepd::engine {

/// Returns the timeout that the job itself sets for the step's next call, or zero (A5).
[[nodiscard]] Duration step_timeout_of(const JobState& job, StepIndex step);

/// Returns how long the service may work on the step's next call. It is zero if the step is no
/// connector's, if the call only reads, or if a barrier shuts out a late request.
[[nodiscard]] Duration request_timeout_of(const JobState& job, StepIndex step,
                                          const text::JsonText& args, const Catalogue& catalogue,
                                          const Rare<CallTimeouts>& raised = {});

/// Returns whether an orderly stop lets the step's present call finish (A12).
[[nodiscard]] bool is_writing_request(const JobState& job, StepIndex step,
                                      const Catalogue& catalogue);

/// Returns whether an orderly stop has ended this call of the step without an answer (A12).
[[nodiscard]] bool is_hung_up_by_stop(const StepState& step, const CallEnded& end);

/// Returns whether this refusal may only mean that the service still works on an earlier request
/// with the same idempotency key.
[[nodiscard]] bool is_key_in_use(const StepState& step, const Outcome& outcome);
/// Returns the retry after such a refusal. It uses no attempt, so the step gets its answer.
[[nodiscard]] StepMoved until_key_is_free(const JobState& job, StepIndex step, TimePoint now);

/// The step's last call is a request that no rollback hangs up on.
[[nodiscard]] bool is_awaited_request(const JobState& job, StepIndex step);

/// Returns the condition of a step in a call once it is abandoned or its job rolls back.
[[nodiscard]] Stopping stop_for_rollback(const JobState& job, StepIndex step, StopCause cause);

/// Notes in the entry that the step's call has ended now, if this outcome is no answer.
void note_unanswered(StepMoved& entry, const JobState& job, const Outcome& outcome, TimePoint now);

/// Makes the step wait if its service may still work on a request, and says whether it does.
bool suspend_if_unanswered(StepMoved& entry);

/// Returns the move that the step makes before its next call or its compensation, if there is one.
[[nodiscard]] std::optional<StepMoved> before_next_request(const JobState& job, StepIndex step,
                                                           const Rulebook& rules);

/// At the end of a rollback that its own `finally` follows, suspends each abandoned step whose
/// service may still work on a request.
void wait_before_finally(Entries& entries, const JobState& job, TimePoint now);

/// Returns `StepState::had_only_502` after an entry that records `next`.
[[nodiscard]] bool had_only_502(const StepState& step, const Unanswered& next, TimePoint now);

/// A step that has ended, and when its unanswered requests and those of its children are over.
struct RunningRequest {
  StepIndex step = 0;
  Due due{};
};
/// Returns the requests for which a job whose steps have all ended holds back its `finally` or its
/// permit. Other jobs pass theirs to their parent, so that no race or timeout is decided by a wait.
[[nodiscard]] std::vector<RunningRequest> requests_awaited_at_end(const JobState& job);
/// Returns what a settled job passes to its parent.
[[nodiscard]] std::optional<TimePoint> end_of_requests(const JobState& job);
inline constexpr std::string_view request_wait_key = "request_in_doubt";
/// Returns the entry that ends the job's wait for this step's requests, if it waits for them.
[[nodiscard]] std::optional<WaitEnded> end_of_request_wait(const JobState& job, StepIndex step);
/// Applies that entry.
void forget_requests(StepState& step);
/// Returns `ChildrenState::requests_due` after this entry.
[[nodiscard]] Rare<Due> requests_due_after(const ChildrenSettled& entry, TimePoint now);
/// Explains `requests_awaited_at_end`.
void add_awaited_requests(std::vector<Reason>& reasons, const JobState& job);

/// The step is suspended because of an unanswered request.
[[nodiscard]] bool waits_out_request(const StepState& step);

/// Makes a waiting step ready, or abandoned if it was. It does not wait out a request twice.
[[nodiscard]] StepMoved woken(const JobState& job, StepIndex step);

/// The step's compensation has begun although a request of its execute was never answered.
[[nodiscard]] bool is_compensated_in_doubt(const StepState& step);

/// Returns a notice for each unanswered request that later work may overtake after these entries,
/// which the job has already applied.
[[nodiscard]] std::vector<Notice> doubts_after(const JobState& job, std::span<const Entry> entries);

/// Explains an active step that waits for the answer to a request, or waits one out.
[[nodiscard]] std::optional<Reason> reason_of_request(const JobState& job, StepIndex step);

/// Adds a reason for each of the job's first 20 notices.
void add_notices(std::vector<Reason>& reasons, const JobState& job);

/// Says what helps if only its doubt keeps a `catch` from taking a parked step's error (F6).
[[nodiscard]] std::string advice_on_doubt(const JobState& job, StepIndex step, const Error& error);

}  // namespace stepd::engine
