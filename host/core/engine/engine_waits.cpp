#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "host/core/engine/engine_state.hpp"
#include "model/function_instance.hpp"

/// A job takes the events, letters and permits that the store has given to its waits.
namespace stepd::engine {
namespace {

/// Returns the wait's time limit if that had passed when the event or letter arrived (E14, M8). A
/// DTM client has been told that its decision counts (Y3).
std::optional<Due> missed_limit(const JobState& job, const GivenEvent& post,
                                const ClockLeaps& leaps) {
  const StepState& step = job.steps[post.step];
  const auto* suspended = std::get_if<Suspended>(&step.condition);
  if (suspended == nullptr || step.last_call != post.call) return std::nullopt;
  const std::optional<Due>& due = suspended->wait.due;
  if (!due || job.definition->dtm != DtmType::none) return std::nullopt;
  return post.event.at > leaps.end_of(*due) ? due : std::nullopt;
}

}  // namespace

void Engine::State::give(ActiveJob& active, std::vector<GivenEvent> posts) {
  const JobState& job = active.state();
  if (posts.empty() || !is_multi_wait(*job.definition)) {
    for (GivenEvent& post : posts) give(active, std::move(post));
    return;
  }
  // One commit gives a multi-wait all its events, so they are either all new or all known (E6).
  const StepState& step = job.steps.front();
  if (!std::holds_alternative<Suspended>(step.condition) || step.last_call != posts.front().call) {
    return;
  }
  const auto limit =
      step.ended_waits.empty() ? missed_limit(job, posts.front(), host.leaps) : std::nullopt;
  std::vector<TakenEvent> events;
  events.reserve(posts.size());
  for (GivenEvent& post : posts) {
    if (function_instance_of(*job.definition) != nullptr) {
      post.event.id = public_event_id(std::move(post.event.id));
    }
    active.draft().taken.push_back(events.emplace_back(std::move(post.event)).number);
  }
  EventIntake intake;
  if (limit) {
    take(active, TimePassed{.steps = {0}, .time_out = limit});
  } else {
    intake = take_events(job, events, host.settings.limits.inline_output_max());
    active.write(std::move(intake.entries), host.now.wall);
  }
  for (const TakenEvent& surplus : std::span(events).subspan(intake.count)) {
    active.draft().returned.push_back({.number = surplus.number, .holder = job.id});
  }
  jobs.touch(active);
}

/// What has ended the wait here meanwhile will not be on disk: the store gave the event first (E5).
/// The job is loaded anew then, and the event comes with it.
void Engine::State::give(ActiveJob& active, GivenEvent post) {
  const EventNumber number = post.event.number;
  const StepIndex step = post.step;
  if (const auto limit = missed_limit(active.state(), post, host.leaps)) {
    take(active, TimePassed{.steps = {step}, .time_out = limit});
    active.draft().taken.push_back(number);
    active.draft().returned.push_back({.number = number, .holder = active.state().id});
    return;
  }
  std::string state = std::move(post.state);
  if (function_instance_of(*active.state().definition) != nullptr) {
    post.event.id = public_event_id(std::move(post.event.id));
  }
  const Decision decision = take(active, EventArrived{std::move(post)});
  const auto* ignored = std::get_if<Ignored>(&decision);
  if (ignored && ignored->why != Ignored::Why::repeated_request) return;
  // A step that has ended may have returned the event, which then belongs to another wait (E12).
  const JobState& job = active.state();
  if (ignored && (job.backward || !job.progress.active.contains(step))) return;
  if (!ignored) active.state_on_record = std::move(state);
  jobs.touch(active);
  active.draft().taken.push_back(number);
}

void Engine::State::hear_of_permit(ActiveJob& active, const Permit& news) {
  if (!active.permits.hear(news)) return;
  jobs.touch(active);
  if (!news.cancelled && news.state != PermitState::dropped) return;
  if (!std::holds_alternative<Entries>(take(active, Overlapped{}))) return;
  // The store has counted what the schedule's own overlap policy drops.
  if (news.slot != queue_slot || news.state != PermitState::dropped) return;
  if (auto schedule = schedule_of_firing(*active.state().definition)) {
    active.permits.count_skipped(*std::move(schedule));
  }
}

}  // namespace stepd::engine
