#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <variant>
#include <vector>

#include "model/definition.hpp"
#include "model/permit.hpp"

namespace stepd::limits_tests {

using engine::Duration;
using engine::TimePoint;

/// A rule is broken. The message begins with its number.
struct Breach : std::runtime_error {
  using std::runtime_error::runtime_error;
};

inline constexpr TimePoint time_zero{std::chrono::hours(500'000)};

/// A queue or a limit. Its key is `args.key`.
struct SemaphoreSpec {
  engine::SemaphoreOwner owner{};
  std::string step{};  // of a limit
  engine::SemaphoreLevel overall{};
  std::optional<engine::SemaphoreLevel> per_key{};
  engine::Overlap overlap = engine::Overlap::queue_all;
  bool paused = false;
  bool deleted = false;
  Duration quiet{};  // These two apply with `debounce`.
  std::optional<Duration> max_wait{};
};

struct StepSpec {
  std::string type{};  // see `step_types`
  std::string key = "a";
  int takes_ms = 1000;
};

struct JobSpec {
  std::string name{};
  std::string tenant = "default";
  std::string queue{};
  std::string key = "a";
  std::vector<StepSpec> steps{};
  bool is_parallel = false;  // otherwise each step comes after the one before
  std::optional<engine::StepIndex> pivot{};
  std::optional<Duration> delay{};
  std::optional<TimePoint> run_at{};
  std::optional<Duration> deadline{};
  std::int32_t priority = 0;
  std::vector<JobSpec> children{};  // a step of the type `spawn` starts them and waits
};

/// It has `count` instants, `every` apart. Its job has one step.
struct ScheduleSpec {
  engine::SemaphoreOwner owner{};
  TimePoint start{};
  std::chrono::seconds every{1};
  int count = 1;
  engine::Overlap overlap = engine::Overlap::skip;
  std::string catch_up = "latest";
  std::string queue{};
  StepSpec step{};
  bool paused = false;
  std::chrono::seconds jitter{};
};

using DefinitionSpec = std::variant<SemaphoreSpec, ScheduleSpec>;

[[nodiscard]] engine::SemaphoreOwner queue_named(std::string name, std::string tenant = "default");
[[nodiscard]] engine::SemaphoreOwner limit_named(std::string name);
[[nodiscard]] engine::SemaphoreOwner schedule_named(std::string name);

/// `net.get` and `local` are plain steps; `net.pay`, `mail.send` and `spawn` have compensations.
[[nodiscard]] const engine::Catalogue& step_types();

[[nodiscard]] std::shared_ptr<const engine::JobDefinition> definition_of(const JobSpec& spec);
/// The row that `apply`, or a verb, would store at this time.
[[nodiscard]] engine::StoredDefinition row_of(const DefinitionSpec& spec, TimePoint now);

[[nodiscard]] std::string key_in(const text::JsonText& args);

}  // namespace stepd::limits_tests
