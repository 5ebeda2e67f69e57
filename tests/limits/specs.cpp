#include "tests/limits/specs.hpp"

#include <array>
#include <boost/json.hpp>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "host/core/definition/step_snapshot.hpp"
#include "host/core/schedule/timetable.hpp"

namespace stepd::limits_tests {

using namespace engine;
using namespace std::chrono_literals;
namespace json = boost::json;

namespace {

Catalogue make_step_types() {
  Catalogue catalogue;
  for (const std::string name : {"net.get", "local", "net.pay", "mail.send", "spawn"}) {
    const bool is_plain = name == "net.get" || name == "local";
    const RetryOverrides retry{.initial = 100ms, .multiplier = 1.0, .jitter = 0.0};
    catalogue.types[name] = {.name = name,
                             .kind = is_plain ? StepKind::plain : StepKind::saga,
                             .retry = retry,
                             .compensate_retry = retry};
  }
  return catalogue;
}

std::string duration_text(Duration duration) { return std::to_string(duration / 1ms) + "ms"; }

const char* overlap_text(Overlap overlap) {
  constexpr std::array names{"queue_all", "queue_one", "skip", "cancel", "allow", "debounce"};
  return names.at(static_cast<std::size_t>(overlap));
}

json::object step_args(const StepSpec& step) {
  return {{"key", step.key}, {"takes_ms", step.takes_ms}};
}

json::object level_fields(const SemaphoreLevel& level) {
  json::object fields;
  if (level.concurrency != 0) fields["concurrency"] = level.concurrency;
  if (level.burst != 0) {
    fields["rate"] = "1/" + duration_text(level.interval);
    fields["burst"] = level.burst;
  }
  if (level.breaker_failures != 0) {
    fields["breaker"] = {{"failures", level.breaker_failures},
                         {"pause", duration_text(level.breaker_pause)}};
  }
  return fields;
}

StoredDefinition row_with(const SemaphoreOwner& owner, json::object document, TimePoint now) {
  document["kind"] = kind_name(owner.kind);
  document["name"] = owner.name;
  return {.key = {owner.tenant, owner.kind, owner.name, 1},
          .content = text::JsonText(json::serialize(document)),
          .at = now};
}

StoredDefinition semaphore_row(const SemaphoreSpec& spec, TimePoint now) {
  json::object document = level_fields(spec.overall);
  if (!spec.step.empty()) document["step"] = spec.step;
  if (spec.overlap != Overlap::queue_all) document["overlap"] = overlap_text(spec.overlap);
  if (spec.overlap == Overlap::debounce) {
    json::object& debounce = document["debounce"].emplace_object();
    debounce["quiet"] = duration_text(spec.quiet);
    if (spec.max_wait) debounce["max_wait"] = duration_text(*spec.max_wait);
  }
  if (spec.per_key) {
    json::object per_key = level_fields(*spec.per_key);
    per_key["key"] = "args.key";
    document["per_key"] = std::move(per_key);
  }
  StoredDefinition row = row_with(spec.owner, std::move(document), now);
  row.paused = spec.paused;
  if (spec.deleted) row.deleted_at = now;
  return row;
}

StoredDefinition schedule_row(const ScheduleSpec& spec, TimePoint now) {
  json::object step{{"id", "s0"}, {"step", spec.step.type}, {"args", step_args(spec.step)}};
  json::object job{{"name", spec.owner.name}};
  job["args"].emplace_object()["key"] = spec.step.key;
  job["steps"].emplace_array().emplace_back(std::move(step));
  if (!spec.queue.empty()) job["queue"] = spec.queue;
  const TimePoint end = spec.start + spec.every * (spec.count - 1);
  json::object document{{"every", duration_text(spec.every)},
                        {"start", schedule::Zone().to_text(spec.start)},
                        {"end", schedule::Zone().to_text(end)},
                        {"overlap", overlap_text(spec.overlap)},
                        {"catch_up", spec.catch_up},
                        {"job", std::move(job)}};
  if (spec.jitter != 0s) document["jitter"] = duration_text(spec.jitter);
  StoredDefinition row = row_with(spec.owner, std::move(document), now);
  row.paused = spec.paused;
  for (TimePoint at = end; at >= spec.start && at > now && !spec.paused; at -= spec.every) {
    row.progress.due = at;
  }
  return row;
}

}  // namespace

SemaphoreOwner queue_named(std::string name, std::string tenant) {
  return {std::move(tenant), DefinitionKind::queue, std::move(name)};
}

SemaphoreOwner limit_named(std::string name) {
  return {"", DefinitionKind::limit, std::move(name)};
}

SemaphoreOwner schedule_named(std::string name) {
  return {"default", DefinitionKind::schedule, std::move(name)};
}

const Catalogue& step_types() {
  static const Catalogue types = make_step_types();
  return types;
}

std::shared_ptr<const JobDefinition> definition_of(const JobSpec& spec) {
  JobDefinition job{.name = spec.name,
                    .tenant = spec.tenant,
                    .args = text::JsonText(R"({"key":")" + spec.key + R"("})"),
                    .deadline = spec.deadline,
                    .priority = spec.priority};
  const Admission admission{.run_at = spec.run_at, .delay = spec.delay, .queue = spec.queue};
  if (admission != Admission{}) job.admission.ensure() = admission;
  for (StepIndex index = 0; index < spec.steps.size(); ++index) {
    StepDefinition step{.id = "s" + std::to_string(index),
                        .type = spec.steps[index].type,
                        .args = text::JsonText(json::serialize(step_args(spec.steps[index]))),
                        .pivot = spec.pivot == index};
    if (index != 0 && !spec.is_parallel) step.after = {index - 1};
    step.snapshot = snapshot_of(step_types().types.at(step.type), step, {});
    job.steps.push_back(std::move(step));
  }
  return std::make_shared<const JobDefinition>(std::move(job));
}

StoredDefinition row_of(const DefinitionSpec& spec, TimePoint now) {
  const auto* semaphore = std::get_if<SemaphoreSpec>(&spec);
  return semaphore != nullptr ? semaphore_row(*semaphore, now)
                              : schedule_row(std::get<ScheduleSpec>(spec), now);
}

std::string key_in(const text::JsonText& args) {
  return text::unquoted(text::child(args.view(), "key"));
}

}  // namespace stepd::limits_tests
