#include "host/core/rules/multi_wait.hpp"

#include <algorithm>
#include <charconv>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "base/time/span.hpp"
#include "host/core/rules/rules.hpp"
#include "model/assertion.hpp"
#include "model/damage.hpp"
#include "model/name_check.hpp"

namespace stepd::engine {
namespace {

constexpr std::string_view events_output_start = R"({"timed_out":false,"events":[)";

/// Returns nothing if the list has anything but keys. A repeated key counts once.
std::vector<std::string> event_keys_in(std::string_view list) {
  constexpr std::size_t key_bytes_max = 200;
  std::vector<std::string> keys;
  if (!list.starts_with('[')) return keys;
  text::JsonCursor cursor(list);
  for (cursor.open(); cursor.more() && keys.size() <= WantedEvents::keys_max;) {
    const std::string_view item = cursor.take();
    std::string key = item.starts_with('"') ? text::unquoted(item) : "";
    if (key.empty() || key.size() > key_bytes_max || !is_printable(key)) return {};
    if (std::ranges::count(keys, key) == 0) keys.push_back(std::move(key));
  }
  return keys;
}

std::optional<Duration> duration_of_json(std::string_view json) {
  return json.starts_with('"') ? text::parse_span(text::unquoted(json)) : std::nullopt;
}

/// The text ends in a comma.
std::string output_item_of(const TakenEvent& event) {
  std::string json =
      R"({"id":)" + text::in_quotes(event.id) + R"(,"key":)" + text::in_quotes(event.key);
  return json.append(R"(,"data":)").append(event.data.empty() ? "null" : event.data.view()) += "},";
}

std::string output_of_events(const StepState& step) {
  std::string json(events_output_start);
  for (const EndedWait& ended : step.ended_waits) {
    if (ended.event) json += output_item_of(*ended.event);
  }
  json.back() = ']';
  return json + '}';
}

/// A wait that has ended without an event is the last: its time is up, or the output is full.
Outcome outcome_of_multi_wait(const JobState& job, TimePoint now) {
  const MultiWait wait = multi_wait_of(job);
  const auto suspend = [&wait](std::optional<Due> due) {
    return Outcome{.kind = OutcomeKind::suspended,
                   .wait = Wait{.due = due, .key = wait.keys.front(), .takes_event = true}};
  };
  const std::vector<EndedWait>& ended = job.steps.front().ended_waits;
  if (ended.empty()) {
    return suspend(wait.timeout ? std::optional(Due{now + *wait.timeout, *wait.timeout})
                                : std::nullopt);
  }
  const std::optional<TakenEvent>& first = ended.front().event;
  if (!first) return {.output = text::JsonText(R"({"timed_out":true,"events":[]})")};
  // An event may bear the time of a clock that has been set back since.
  const Due linger{std::min(first->at, now) + wait.linger, wait.linger};
  if (ended.back().event && ended.size() < wait.limit && linger.at > now) return suspend(linger);
  return {.output = text::JsonText(output_of_events(job.steps.front()))};
}

}  // namespace

std::variant<MultiWait, std::string> parse_multi_wait(std::string_view args) {
  const auto [keys, timeout, limit, linger, race] =
      text::fields_named(args, "keys", "timeout", "limit", "linger", MultiWait::race_field);
  MultiWait wait{.keys = event_keys_in(keys),
                 .timeout = duration_of_json(timeout),
                 .is_in_race = race == "true"};
  if (wait.keys.empty() || wait.keys.size() > WantedEvents::keys_max) {
    return "has unusable keys; pass 1 to 100 strings of 1 to 200 bytes without control characters";
  }
  if (!limit.empty()) {
    const auto read = std::from_chars(limit.data(), limit.data() + limit.size(), wait.limit);
    const bool is_number = read.ec == std::errc{} && read.ptr == limit.data() + limit.size();
    if (!is_number || wait.limit == 0 || wait.limit > MultiWait::limit_max) {
      return "has an unusable limit; pass a whole number from 1 to 1000";
    }
  }
  const auto lingers_for = duration_of_json(linger);
  if ((!timeout.empty() && !wait.timeout) || (!linger.empty() && !lingers_for)) {
    return R"(has a timeout or linger that is no duration; pass one such as "5s")";
  }
  wait.linger = lingers_for.value_or(Duration{});
  return wait;
}

MultiWait multi_wait_of(const JobState& job) {
  auto parsed = parse_multi_wait(job.definition->steps.front().args.view());
  assert_that(std::holds_alternative<MultiWait>(parsed), job.id,
              "the turn that starts a multi-wait has checked its arguments");
  return std::get<MultiWait>(std::move(parsed));
}

WantedEvents wanted_events(const JobState& job) {
  MultiWait wait = multi_wait_of(job);
  const auto had = static_cast<std::uint32_t>(job.steps.front().ended_waits.size());
  return {.keys = std::move(wait.keys), .count = wait.limit - std::min(had, wait.limit)};
}

Entries advance_multi_wait(const JobState& job, const Rulebook& rules) {
  const StepState& step = job.steps.front();
  if (std::holds_alternative<Running>(step.condition)) {
    return call_over(job, 0, outcome_of_multi_wait(job, rules.now), rules);
  }
  if (!std::holds_alternative<Ready>(step.condition) || job.backward || job.paused || job.gate) {
    return {};
  }
  return {CallStarted{.step = 0,
                      .phase = Phase::execute,
                      .call = job.calls + 1,
                      .attempt = step.attempts + 1,
                      .calls = step.calls + 1,
                      .version = 1}};
}

/// The first event is taken whatever its size. A damaged one waits until it is the first (D10).
EventIntake take_events(const JobState& job, std::span<const TakenEvent> events,
                        std::size_t output_bytes_max) {
  const StepState& step = job.steps.front();
  if (step.ended_waits.empty() && events.front().damaged) {
    const Parked parked{ParkReason::record_damaged, damage_of_event(events.front().id).error()};
    return {.entries = {moved(job, 0, parked)}, .count = 1};
  }
  EventIntake intake;
  std::size_t bytes = output_of_events(step).size();
  for (const TakenEvent& event : events) {
    const bool is_first = step.ended_waits.empty() && intake.count == 0;
    bytes += output_item_of(event).size();
    if (event.damaged || (bytes > output_bytes_max && !is_first)) {
      intake.entries.emplace_back(WaitEnded{0, {Phase::execute, event.key, std::nullopt}});
      break;
    }
    intake.entries.emplace_back(WaitEnded{0, {Phase::execute, event.key, event}});
    ++intake.count;
  }
  intake.entries.emplace_back(moved(job, 0, Ready{}));
  return intake;
}

bool has_ended_at_first_event(const JobState& job) {
  const std::vector<EndedWait>& ended = job.steps.front().ended_waits;
  if (ended.empty() || !ended.front().event) return false;
  const MultiWait wait = multi_wait_of(job);
  return wait.is_in_race || wait.linger == Duration{};
}

}  // namespace stepd::engine
