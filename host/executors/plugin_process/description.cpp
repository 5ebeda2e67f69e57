#include "host/executors/plugin_process/description.hpp"

#include <boost/pfr/tuple_size.hpp>
#include <chrono>
#include <cmath>
#include <deque>
#include <string>
#include <string_view>
#include <vector>

#include "host/core/call/borrowed.hpp"

namespace stepd::contained {
namespace {

using std::chrono::duration_cast;
using std::chrono::milliseconds;

// Image copies these structs field by field. When one grows, copy the new field, use it in
// tests/end_to_end/modules/features.cpp, and only then update its number here.
static_assert(boost::pfr::tuple_size_v<Described> == 4);
static_assert(boost::pfr::tuple_size_v<engine::StepType> == 28);  // Plugins have no pool.
static_assert(boost::pfr::tuple_size_v<engine::ReadOnly> == 2);
static_assert(boost::pfr::tuple_size_v<engine::Connector> == 4);  // Only the host sets is_remote.
static_assert(boost::pfr::tuple_size_v<engine::Hears> == 8);
static_assert(boost::pfr::tuple_size_v<engine::RetryOverrides> == 5);
static_assert(boost::pfr::tuple_size_v<stepd_plugin> == 11);
static_assert(boost::pfr::tuple_size_v<stepd_step> == 35);
static_assert(boost::pfr::tuple_size_v<stepd_hears> == 6);
static_assert(boost::pfr::tuple_size_v<stepd_retry_policy> == 6);

std::int64_t in_ms(engine::Duration span) { return duration_cast<milliseconds>(span).count(); }

std::int32_t in_thousandths(const std::optional<double>& value) {
  constexpr double most = 2'000'000'000.0;
  if (!value) return -1;
  return static_cast<std::int32_t>(std::lround(std::min(std::abs(*value) * 1000, most)));
}

stepd_retry_policy policy_of(const engine::RetryOverrides& retry) {
  stepd_retry_policy policy{};
  policy.struct_size = sizeof policy;
  policy.attempts_max = retry.attempts_max.value_or(0);
  policy.initial_ms = retry.initial ? in_ms(*retry.initial) : -1;
  policy.max_ms = retry.max ? in_ms(*retry.max) : -1;
  policy.multiplier_milli = in_thousandths(retry.multiplier);
  policy.jitter_permille = in_thousandths(retry.jitter);
  return policy;
}

std::uint32_t flags_of(const engine::Hears& hears) {
  return (hears.starts ? STEPD_HEARS_STARTS : 0U) | (hears.joins ? STEPD_HEARS_JOINS : 0U) |
         (hears.restarts ? STEPD_HEARS_RESTARTS : 0U) |
         (hears.only_there ? STEPD_HEARS_ONLY_THERE : 0U);
}

/// There because a description without them would be refused; nobody calls it.
stepd_outcome nowhere(void*, stepd_context*) { return STEPD_FAILED; }

/// The ABI's form of what was said, with all that it points to.
class Image final {
 public:
  explicit Image(const Described& described) {
    for (const engine::StepType& type : described.steps) add(type);
    plugin_.struct_size = sizeof plugin_;
    plugin_.id = plugin::lend(described.id);
    plugin_.version = plugin::lend(described.version);
    plugin_.sdk = plugin::lend(described.sdk);
    plugin_.step_count = static_cast<std::uint32_t>(pointers_.size());
    plugin_.steps = pointers_.data();
  }
  Image(const Image&) = delete;
  Image& operator=(const Image&) = delete;

  [[nodiscard]] const stepd_plugin& plugin() const { return plugin_; }

 private:
  void add(const engine::StepType& type) {
    stepd_step& step = steps_.emplace_back();
    const bool saga = type.kind == engine::StepKind::saga;
    step.struct_size = sizeof step;
    step.kind = saga ? STEPD_KIND_SAGA : STEPD_KIND_PLAIN;
    step.type = plugin::lend(type.name);
    step.version = type.version;
    step.accepts_from = type.accepts_from;
    step.title = plugin::lend(type.title);
    step.description = plugin::lend(type.description);
    step.args_schema = plugin::lend(type.args_schema.view());
    step.output_schema = plugin::lend(type.output_schema.view());
    step.retry = &policies_.emplace_back(policy_of(type.retry));
    step.compensate_retry = &policies_.emplace_back(policy_of(type.compensate_retry));
    step.timeout_ms = in_ms(type.timeout);
    step.heartbeat_ms = in_ms(type.heartbeat);
    step.compensate_timeout_ms = in_ms(type.compensate_timeout);
    step.execute = nowhere;
    if (saga) step.compensate = nowhere;
    if (type.offers_probe) step.probe = nowhere;
    step.not_repeatable = type.not_repeatable ? 1 : 0;
    step.is_message_saga = type.message_saga ? 1 : 0;
    step.hears_count = static_cast<std::uint32_t>(type.hears.size());
    step.hears = pointers_to(type.hears);
    if (type.read_only) declare(*type.read_only, step);
    step.is_workflow = type.is_function ? 1 : 0;
    const engine::Connector connector = type.connector.value_or(engine::Connector{});
    step.request_timeout_ms = in_ms(connector.timeout);
    if (connector.is_configurable) step.request_flags |= STEPD_REQUESTS_CONFIGURABLE;
    if (connector.has_barrier) step.request_flags |= STEPD_REQUESTS_BARRIER;
    step.outage_ms = in_ms(type.outage);
    if (type.declared) step.settings_json = plugin::lend(type.declared->settings.view());
    pointers_.push_back(&step);
  }

  void declare(const engine::ReadOnly& read_only, stepd_step& step) {
    std::vector<stepd_str>& values = read_only_values_.emplace_back();
    for (const std::string& value : read_only.values) values.push_back(plugin::lend(value));
    step.read_only = 1;
    step.read_only_argument = plugin::lend(read_only.argument);
    step.read_only_value_count = static_cast<std::uint32_t>(values.size());
    step.read_only_values = values.data();
  }

  [[nodiscard]] const stepd_hears* const* pointers_to(const std::vector<engine::Hears>& all) {
    std::vector<const stepd_hears*>& pointers = heard_.emplace_back();
    for (const engine::Hears& one : all) {
      pointers.push_back(&hears_.emplace_back(stepd_hears{
          sizeof(stepd_hears), flags_of(one), plugin::lend(one.type), plugin::lend(one.body.view()),
          plugin::lend(one.named_by), plugin::lend(one.observed_in)}));
    }
    return pointers.data();
  }

  std::deque<stepd_step> steps_;
  std::deque<stepd_retry_policy> policies_;
  std::vector<const stepd_step*> pointers_;
  std::deque<stepd_hears> hears_;
  std::deque<std::vector<const stepd_hears*>> heard_;  // by step type
  std::deque<std::vector<stepd_str>> read_only_values_;
  stepd_plugin plugin_{};
};

plugin::BadDescription changed_on_the_way(const std::string& type) {
  return {"has a step type, " + type + ", whose description did not reach stepd unchanged",
          "report this as a bug in stepd"};
}

}  // namespace

std::variant<plugin::PluginDescription, plugin::BadDescription> checked_again(
    const Described& described) {
  const Image image(described);
  // Whether it may have none has been judged there; here such a plugin does no harm.
  auto checked = plugin::describe(&image.plugin(), 0);
  auto* description = std::get_if<plugin::PluginDescription>(&checked);
  if (description == nullptr) return checked;
  for (std::size_t at = 0; at < description->steps.size(); ++at) {
    plugin::StepModule& step = description->steps[at];
    engine::StepType sent = described.steps[at];
    sent.plugin = step.type.plugin;
    if (step.type != sent) return changed_on_the_way(sent.name);
    step.execute = nullptr;
    step.compensate = nullptr;
    step.probe = nullptr;
  }
  return checked;
}

}  // namespace stepd::contained
