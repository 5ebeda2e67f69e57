#pragma once

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <stepd/call_facts.hpp>
#include <stepd/testing/job_files.hpp>
#include <stepd/testing/rehearsed_message.hpp>
#include <string>
#include <vector>

namespace stepd::testing {

/// A moment of the rehearsal's clock.
using Time = std::chrono::sys_time<std::chrono::milliseconds>;

/// How a wait for a key ended: with the event as the host tells it, or because its time was up.
struct EndedWait {
  std::string key;                   // of the event, or the name of the sleep
  std::optional<std::string> event;  // JSON; nothing: the time was up
};

/// An event that was sent and nobody has taken.
struct KeptEvent {
  std::string key;   // what a wait names
  std::string data;  // JSON
};

/// What a host would have on disk for one phase of the step.
struct PhaseRecord {
  std::optional<std::string> checkpoint;                  // JSON
  std::map<std::string, std::string, std::less<>> memos;  // JSON, by key
  std::uint32_t attempts = 0;                             // charged so far
  std::vector<EndedWait> ended_waits;                     // in the order of their ends
  std::set<std::string> submits{};  // Its checkpoints have committed jobs of these names.
};

/// A job the step has started.
struct StartedJob {
  std::string key;              // the step's name for it
  std::string job;              // JSON, as it was given to spawn
  std::uint32_t number = 0;     // which of them to settle it was; 0: it has not
  std::string state;            // as are the next three, once it has settled
  std::string output = "null";  // JSON
  std::string error_code;       // of what did not succeed
  std::string error_message;    // for people
  bool can_be_undone = true;    // it has something to undo
  std::string undo_refusal;     // why an undo of it is refused: it has been removed, say
  std::string undo;  // "": nobody asked for it; "asked"; then how that ended: "compensated"

  /// The step's job cannot settle before it.
  [[nodiscard]] bool is_open() const { return number == 0 || undo == "asked"; }
};

/// What a host would have on disk for the step, and its clock.
struct Record {
  std::array<PhaseRecord, 3> phases;  // by Phase: see of()
  std::optional<std::string> output;  // of execute, when known
  std::uint64_t calls = 0;            // of whatever phase, so far
  bool outcome_unknown = false;       // how the last call ended is not known
  bool effect_possible = false;  // a call of execute ended in another way than success or refusal
  bool resuming = false;         // the last call suspended
  std::vector<StartedJob> children;                   // in the order in which they were started
  std::vector<KeptEvent> events;                      // for the step's waits, the oldest first
  std::map<std::string, Time, std::less<>> timeouts;  // of a message saga: when each comes
  std::uint64_t letters = 0;  // messages and time-outs that a message saga is through with
  Time now{std::chrono::milliseconds(1'700'000'000'000)};  // moved by calls, waits and tests
  std::optional<std::string> turn{};  // What a workflow function is given next, as JSON.

  /// What is recorded of that phase.
  [[nodiscard]] const PhaseRecord& of(Phase phase) const {
    return phases[static_cast<std::size_t>(phase)];
  }
  /// The same, to be changed.
  [[nodiscard]] PhaseRecord& of(Phase phase) { return phases[static_cast<std::size_t>(phase)]; }
};

/// What the test says of the job around the step.
struct Surroundings {
  std::string tenant = "default";      // whose job it is
  std::string job_id = "job-1";        // any text will do
  std::string job_name = "rehearsal";  // empty: none
  std::string step_id = "step-1";      // unique within the job
  std::uint32_t recorded_version = 0;  // of the step's type, when the job was accepted; 0: today's
  std::uint32_t attempts_max = 0;      // 0: without end
  std::uint64_t fencing_token = 1;     // increases with each new host of the job
  std::optional<Time> deadline;        // of the job; nothing: none
  std::map<std::string, std::string, std::less<>> configuration;    // strings bare, all else JSON
  std::map<std::string, std::string, std::less<>> earlier_outputs;  // JSON, by step
  std::optional<std::chrono::milliseconds> stop_after;  // how long a call runs undisturbed
  std::size_t text_max = 64U << 20U;  // bytes of an output, and up to 1 MiB of a checkpoint or memo
  std::string execute_key{};       // If it is empty, it is made from the job's and the step's id.
  std::string outermost_job_id{};  // If it is empty, the step does not run in a body.
  bool retries = true;  // If it is false, Rehearsal::run returns after each failed attempt.
  std::size_t args_bytes_max = 64U << 20U;  // Larger arguments throw std::length_error.
  std::string first_job_id{};               // If it is empty, the job has not been resumed.
  JobFiles files{};                         // All calls and runs of a test share this folder.
};

/// What the step logged at once.
struct LogLine {
  std::int32_t level = 0;  // STEPD_LOG_*
  std::string message;     // the event
  std::string fields;      // JSON or empty
};
/// How far the step said to be.
struct Progress {
  std::uint32_t permille = 0;  // 1000: done
  std::string note;            // for people
};
/// An event that the step has sent.
struct SentEvent {
  std::string id;    // unique
  std::string key;   // what a wait names
  std::string data;  // JSON
};

/// What the step let the host see while it ran.
struct Observed {
  std::vector<LogLine> log;                 // in order
  std::vector<Progress> progress;           // in order
  std::size_t heartbeats = 0;               // how many
  std::vector<SentEvent> sent;              // each id once
  std::vector<RehearsedMessage> published;  // likewise; each left with the answer of its call
  std::vector<std::string> host_calls;      // in order: "memo_save due"
  /// It called its host after a crash: something in it swallows every exception.
  bool went_on_when_dead = false;
  /// It called its host through a call that had returned, where the rehearsal can tell.
  bool went_on_when_over = false;
  std::vector<std::string> chunks{};     // What it has streamed, as JSON and in order.
  std::vector<std::string> submitted{};  // The jobs that it has submitted, as JSON.
};

}  // namespace stepd::testing
