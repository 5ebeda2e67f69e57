#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "model/definition.hpp"
#include "model/entry.hpp"
#include "model/flow.hpp"
#include "model/notice.hpp"
#include "tests/support/chance.hpp"

namespace stepd::tests {

/// Definitions and entries with everything in them that the types allow, sense apart.
class RandomRecords {
 public:
  explicit RandomRecords(std::uint64_t seed) : chance_(seed) {}

  /// `depth` counts the bodies around it.
  engine::JobDefinition definition(int depth = 0) {
    engine::JobDefinition job{.name = text(),
                              .tenant = text(),
                              .key = text(),
                              .args = json(),
                              .output = json(),
                              .deadline = maybe_span(),
                              .steps = {}};
    const std::uint64_t steps = chance_.below(depth == 0 ? 6 : 2);
    for (std::uint64_t index = 0; index < steps; ++index) job.steps.push_back(step(steps));
    if (chance_.coin()) {
      job.parent = {engine::JobId{static_cast<std::int64_t>(chance_.number() >> 1U)}, small(),
                    text()};
    }
    if (chance_.coin()) job.pin = any_of(engine::Pin::latest);
    if (chance_.coin()) job.priority = static_cast<std::int32_t>(small() % 201) - 100;
    if (chance_.coin()) job.origin = origin(steps);
    if (chance_.coin()) job.message = {text(), text(), text(), text(), small(), chance_.coin()};
    if (chance_.coin()) job.transaction = {text(), engine::Duration(small())};
    if (chance_.coin()) job.submitter = text();
    if (chance_.coin()) {
      job.trace = {chance_.number(), chance_.number(), chance_.number(), chance_.coin()};
    }
    if (chance_.coin()) job.secrets = {{small(), text(), text()}};
    if (chance_.coin()) job.key_root = text();
    job.from_outbox = chance_.below(8) == 0;
    if (job.trace && chance_.coin()) job.trace->state = text();
    if (job.message && chance_.coin()) job.message->headers = json();
    if (job.message) job.message->replayed = chance_.coin();
    if (chance_.below(3) == 0) add_control_flow(job, depth);
    if (chance_.below(4) == 0) job.admission = admission();
    return job;
  }

  engine::StepTypeSnapshot snapshot() {
    return {.version = small(),
            .kind = any_of(engine::StepKind::saga),
            .offers_probe = chance_.coin(),
            .not_repeatable = chance_.coin(),
            .retry = policy(),
            .compensate_retry = policy(),
            .timeout = span(),
            .heartbeat = span(),
            .compensate_timeout = span(),
            .build = chance_.coin() ? std::optional(engine::ModuleHash{chance_.number()})
                                    : std::nullopt};
  }

  /// An entry of the alternative with this index.
  engine::Entry entry(std::size_t alternative) {
    return of_alternative<engine::Entry>(alternative);
  }
  engine::StepCondition condition(std::size_t alternative) {
    return of_alternative<engine::StepCondition>(alternative);
  }
  std::vector<engine::Entry> entries() {
    std::vector<engine::Entry> made;
    for (std::uint64_t count = chance_.below(5); count > 0; --count) {
      made.push_back(entry(chance_.below(std::variant_size_v<engine::Entry>)));
    }
    return made;
  }

  Chance& chance() { return chance_; }

 private:
  template <class Variant>
  Variant of_alternative(std::size_t wanted) {
    return [&]<std::size_t... Indexes>(std::index_sequence<Indexes...>) {
      Variant made;
      ((Indexes == wanted ? fill(made.template emplace<Indexes>()) : void()), ...);
      return made;
    }
    (std::make_index_sequence<std::variant_size_v<Variant>>());
  }

  // One for each alternative that holds something; the empty ones need nothing.
  template <class Empty>
  requires std::is_empty_v<Empty>
  void fill(Empty&) {}
  void fill(engine::Running& to) { to.call = chance_.number(); }
  void fill(engine::Stopping& to) {
    to = {.call = chance_.number(), .cause = any_of(engine::StopCause::shutdown)};
    to.is_withheld = chance_.coin();
  }
  void fill(engine::Retrying& to) { to.due = due(); }
  void fill(engine::Suspended& to) {
    to.wait = {.due = {}, .key = text(), .takes_event = chance_.coin(), .children = {}};
    if (chance_.coin()) to.wait.due = due();
    if (chance_.coin()) {
      to.wait.children = {any_of(engine::ChildWait::Until::another_settled), small()};
    }
  }
  void fill(engine::Parked& to) {
    to = {.reason = any_of(engine::ParkReason::state_unreadable), .error = error()};
  }
  void fill(engine::Abandoned& to) {
    to = {.reason = any_of(engine::AbandonReason::turned_back), .error = error()};
  }
  void fill(engine::SnapshotCompleted& to) { to = {.step = small(), .snapshot = snapshot()}; }
  void fill(engine::ArgumentsResolved& to) { to = {.step = small(), .args = json()}; }
  void fill(engine::CallStarted& to) {
    to = {.step = small(),
          .phase = any_of(engine::Phase::compensate),
          .call = chance_.number(),
          .attempt = small(),
          .calls = small(),
          .version = small(),
          .module = {chance_.bits()}};
    if (chance_.coin()) to.request_timeout = span();
    if (to.call % 3 == 0) to.worker = {to.request_timeout, to.calls, to.attempt % 2 == 0};
  }
  void fill(engine::CallEnded& to) {
    to = {.step = small(),
          .call = chance_.number(),
          .outcome = any_of(engine::OutcomeKind::interrupted),
          .output = json(),
          .error = error(),
          .used = usage()};
    to.is_suspect = to.call % 3 == 0;
    if (to.call % 5 == 0) to.worker = "box" + std::to_string(to.step);
  }
  void fill(engine::StepMoved& to) {
    to = {.step = small(),
          .phase = any_of(engine::Phase::compensate),
          .effect = any_of(engine::Effect::done),
          .attempts = small(),
          .in_doubt = chance_.coin(),
          .resuming = chance_.coin(),
          .crashes_in_row = small(),
          .to = condition(chance_.below(std::variant_size_v<engine::StepCondition>)),
          .output = json()};
    if (chance_.coin()) to.unanswered = engine::Unanswered{due(), chance_.coin(), chance_.coin()};
  }
  void fill(engine::AttentionRaised& to) { to.step = small(); }
  void fill(engine::TurnedBack& to) { to.cause = cause(); }
  void fill(engine::CancelNoted& to) { to.cause = cause(); }
  void fill(engine::OperatorActed& to) {
    to = {.verb = text(), .request_id = text(), .actor = text(), .reason = text(), .step = {}};
    if (chance_.coin()) to.step = small();
    if (chance_.coin()) to.content.bytes = std::string(32, static_cast<char>(chance_.below(256)));
  }
  void fill(engine::Notice& to) {
    const auto kinds = engine::notice_kinds();
    to = {.code = kinds[chance_.below(kinds.size())].code, .step = small(), .subject = text()};
  }
  void fill(engine::Quarantined& to) { to = {.failure_id = text(), .assertion = text()}; }
  void fill(engine::HiddenEffect& to) { to = {.step = small(), .fact = "a" + text()}; }
  void fill(engine::HiddenEffectResolved& to) { to.step = small(); }
  void fill(engine::AcceptedOnce& to) {
    to = {.step = small(), .subject = text(), .actor = text()};
  }
  void fill(engine::CleanupBegun& to) { to.step = small(); }
  void fill(engine::CancelForced& /*to*/) {}
  void fill(engine::ChildrenSpawned& to) { to = {.step = small(), .count = small()}; }
  void fill(engine::ChildrenSettled& to) {
    to = {.step = small(), .spawned = small(), .settled = small(), .unsuccessful = small()};
  }
  void fill(engine::WaitEnded& to) {
    to = {.step = small(),
          .as = {.phase = any_of(engine::Phase::compensate), .key = text(), .event = {}}};
    if (chance_.coin()) return;
    to.as.event = {.number = {chance_.number()},
                   .id = text(),
                   .key = text(),
                   .data = json(),
                   .at = engine::TimePoint(span())};
  }
  void fill(engine::PriorityChanged& to) { to.priority = static_cast<std::int32_t>(small()); }
  void fill(engine::BuildBound& to) { to = {.step = small(), .module = {chance_.number()}}; }
  void fill(engine::LetterTaken& to) {
    to = {.step = small(),
          .wait = chance_.number(),
          .letter = {.number = {chance_.number()},
                     .id = text(),
                     .type = text(),
                     .correlation = text(),
                     .body = json(),
                     .at = engine::TimePoint(span()),
                     .chain = small(),
                     .headers = chance_.coin() ? json() : text::JsonText{},
                     .keyed_by_id = chance_.coin(),
                     .replayed = chance_.coin()}};
  }
  void fill(engine::LetterDropped& to) {
    to = {.step = small(), .letter = {chance_.number()}, .error = error()};
  }
  void fill(engine::TimeoutsSet& to) {
    to.step = small();
    for (std::uint64_t count = chance_.below(3); count > 0; --count) {
      to.timeouts.push_back({text(), due(), chance_.coin() ? text() : ""});
    }
  }
  void fill(engine::Settled& to) { to.state = any_of(engine::SettledState::discarded); }
  void fill(engine::Admitted& to) {
    to.gate = any_of(engine::Gate::queue);
    if (chance_.coin()) to.key = json().text();
  }
  void fill(engine::StepDeferred& to) {
    to = {.step = small(),
          .deferred = {.key_name = json().text(),
                       .operation = json().text(),
                       .definition = json().text()},
          .next_number = small()};
  }
  void fill(engine::LabelResolved& to) {
    to = {.step = small(), .runs_on = json(), .turn = small()};
  }
  void fill(engine::AvoidanceEnded& to) { to = {.step = small()}; }
  void fill(engine::DeferredStarted& to) { to = {.step = small(), .number = small()}; }
  void fill(engine::Rescheduled& to) {
    to.start.delay = maybe_span();
    if (!to.start.delay) to.start.run_at = engine::TimePoint(span());
  }
  void fill(engine::ConditionEvaluated& to) {
    to = {.step = small(), .choice = {.values = json()}};
    if (chance_.coin()) to.choice.branch = small();
  }

  /// What formats 8, 13 and 14 add. Each field is rare, so that each is sometimes the only one.
  void add_control_flow(engine::JobDefinition& job, int depth) {
    const auto rarely = [this] { return chance_.below(5) == 0; };
    job.expressions = rarely();
    if (rarely()) job.workflow = {text(), small(), json()};
    for (text::JsonText* field : {&job.tags, &job.scope, &job.args_template, &job.message_body}) {
      if (rarely()) *field = json();
    }
    if (rarely()) {
      job.enclosure = {{small()}, job.message, chance_.coin(), {catch_filter(), catch_filter()}};
      job.enclosure->is_cleanup = rarely();
      job.enclosure->is_in_cleanup = rarely();
      job.enclosure->times_out = rarely();
    }
    for (engine::StepDefinition& each : job.steps) {
      if (rarely()) each.condition = text();
      if (rarely() && depth < 2) (rarely() ? each.compensation : each.flow) = flow(depth);
      each.is_finally = each.flow && rarely();
    }
    for (engine::StepDefinition& each : job.steps) {
      each.output_is_used = engine::uses_control_flow(job) && chance_.coin();
    }
  }
  engine::SharedFlow flow(int depth) {
    auto made = std::make_shared<engine::Flow>();
    made->branches.resize(1 + chance_.below(2));
    for (engine::Branch& branch : made->branches) {
      branch = {.condition = text(), .body = body(depth)};
      if (chance_.coin()) branch.for_each = {text(), text(), small()};
      if (chance_.coin()) branch.until = {text(), span(), small(), json()};
      if (chance_.coin()) branch.handlers = {{catch_filter(), body(depth)}};
      if (chance_.below(3) == 0) add_one_of_format_14(branch, depth);
    }
    return {std::move(made)};
  }
  void add_one_of_format_14(engine::Branch& branch, int depth) {
    const std::uint64_t field = chance_.below(8);
    if (field == 0) branch.handlers.resize(3, {.filter = catch_filter(), .body = body(depth)});
    if (field == 1) branch.racers = {body(depth), body(depth)};
    if (field == 2) branch.numbers = json();
    if (field == 3) branch.body.timeout = json();
    if (field == 4 && !branch.handlers.empty()) branch.handlers.front().body.timeout = json();
    if (field == 5 && branch.for_each) branch.for_each->is_template = true;
    branch.lists_handlers = field == 6;
    branch.only_if_done = field == 7;
  }
  engine::Body body(int depth) {
    engine::Body made{.form = any_of(engine::Body::Form::output),
                      .args = json(),
                      .fail = json(),
                      .output = json(),
                      .reads = {{text(), text()}, {}}};
    if (made.form < engine::Body::Form::fail) {
      made.job = std::make_shared<const engine::JobDefinition>(definition(depth + 1));
    }
    return made;
  }
  engine::CatchFilter catch_filter() {
    return {std::vector<std::string>(chance_.below(3), text()), chance_.coin()};
  }

  engine::Admission admission() {
    engine::Admission made{.delay = maybe_span(), .queue = text()};
    if (made.delay) made.place = engine::JobId{std::int64_t{1} << 61U};
    if (chance_.coin()) made.run_at = engine::TimePoint(span());
    if (chance_.coin()) {
      made.schedule = {text(), engine::TimePoint(span()), any_of(engine::Overlap::allow),
                       chance_.coin()};
    }
    if (chance_.coin()) {
      made.inherited = {text(), chance_.coin() ? std::optional(text()) : std::nullopt};
    }
    return made;
  }

  engine::Origin origin(std::uint64_t steps) {
    engine::Origin made{.kind = any_of(engine::Origin::Kind::undo),
                        .job = {static_cast<std::int64_t>(chance_.number() >> 1U)},
                        .from = text(),
                        .kept = {}};
    for (std::uint64_t index = 0; index < steps; ++index) {
      if (chance_.coin()) {
        made.kept.push_back({static_cast<engine::StepIndex>(index),
                             {static_cast<std::int64_t>(chance_.number() >> 1U)}});
      }
    }
    return made;
  }

  engine::StepDefinition step(std::uint64_t steps) {
    engine::StepDefinition made{.id = text(),
                                .type = text(),
                                .args = json(),
                                .args_have_references = chance_.coin(),
                                .after = {},
                                .pivot = chance_.coin(),
                                .retry = overrides(),
                                .compensate_retry = overrides(),
                                .timeout = maybe_span(),
                                .heartbeat = maybe_span(),
                                .compensate_timeout = maybe_span(),
                                .snapshot = {}};
    for (std::uint64_t count = chance_.below(3); count > 0; --count) {
      made.after.push_back(static_cast<engine::StepIndex>(chance_.below(steps)));
    }
    if (chance_.coin()) made.snapshot = snapshot();
    return made;
  }
  engine::RetryOverrides overrides() {
    engine::RetryOverrides made{.attempts_max = {},
                                .initial = maybe_span(),
                                .max = maybe_span(),
                                .multiplier = {},
                                .jitter = {}};
    if (chance_.coin()) made.attempts_max = small();
    if (chance_.coin()) made.multiplier = fraction();
    if (chance_.coin()) made.jitter = fraction();
    return made;
  }
  engine::RetryPolicy policy() { return engine::merged({}, overrides(), overrides()); }
  engine::Error error() { return {.code = text(), .message = text(), .details = json()}; }
  engine::Cause cause() {
    return {.kind = any_of(engine::Cause::Kind::undo), .step = small(), .error = error()};
  }
  engine::Usage usage() {
    engine::Usage used{.waited = maybe_span(), .ran = maybe_span(), .cpu = maybe_span()};
    if (chance_.coin()) used.memory_kib = chance_.number();
    return used;
  }
  engine::Due due() { return {.at = engine::TimePoint(span()), .span = span()}; }

  /// Any bytes at all, zero and invalid UTF-8 among them.
  std::string text() {
    std::string made;
    const std::uint64_t length = chance_.below(8) == 0 ? chance_.below(300) : chance_.below(9);
    for (std::uint64_t place = 0; place < length; ++place) {
      made.push_back(static_cast<char>(chance_.below(256)));
    }
    return made;
  }
  text::JsonText json() { return text::JsonText(text()); }
  std::uint32_t small() { return static_cast<std::uint32_t>(chance_.number()); }
  double fraction() { return static_cast<double>(chance_.below(1'000'000)) / 1024.0; }
  engine::Duration span() {
    const auto size = static_cast<std::int64_t>(chance_.number() >> 1U);
    return engine::Duration(chance_.coin() ? size : -size);
  }
  std::optional<engine::Duration> maybe_span() {
    return chance_.coin() ? std::optional(span()) : std::nullopt;
  }
  template <class Enum>
  Enum any_of(Enum last) {
    return static_cast<Enum>(chance_.below(static_cast<std::uint64_t>(last) + 1));
  }

  Chance chance_;
};

}  // namespace stepd::tests
