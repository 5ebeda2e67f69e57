#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "model/id.hpp"
#include "model/time.hpp"

/// What a job waits for before its first step: its start time, its schedule and its queue.
namespace stepd::engine {

/// What happens to a job that finds its key full (Q6). The order is recorded: append only.
enum class Overlap : std::uint8_t { queue_all, queue_one, skip, cancel, allow, debounce };

/// A job passes them in this order. It is recorded: append only.
enum class Gate : std::uint8_t { start_time, schedule, queue };

/// The firing that has submitted a job (S1).
struct ScheduleLink {
  std::string name{};
  TimePoint scheduled_at{};
  Overlap overlap = Overlap::skip;
  bool patient = false;  // caught up, backfilled or rerun; see Permit::patient
  friend bool operator==(const ScheduleLink&, const ScheduleLink&) = default;
};

/// A queue's permit, which the descendants of its holder share (Q1).
struct HeldQueue {
  std::string name{};
  std::optional<std::string> key{};
  friend bool operator==(const HeldQueue&, const HeldQueue&) = default;
};

/// The start time to which an operator moves a delayed job (K5). It has exactly one of the two.
struct NewStart {
  std::optional<TimePoint> run_at{};
  std::optional<Duration> delay{};  // It counts from the move.
  friend bool operator==(const NewStart&, const NewStart&) = default;
};

struct Admission {
  std::optional<TimePoint> run_at{};  // at most one of these two (K1)
  std::optional<Duration> delay{};
  std::string queue{};  // empty: none
  std::optional<ScheduleLink> schedule{};
  std::optional<HeldQueue> inherited{};         // set by the engine for a child job
  std::optional<std::string> schedule_above{};  // A job above holds this schedule's permit (K8).
  /// The job does older work, and counts as old as a job with this id (Q16).
  std::optional<JobId> place{};
  friend bool operator==(const Admission&, const Admission&) = default;
};

}  // namespace stepd::engine
