#pragma once

#include <stepd/plugin.h>

#include <boost/version.hpp>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <stdexcept>
#include <stepd/json_reader.hpp>
#include <stepd/separate_compilation.hpp>
#include <stepd/step.hpp>
#include <stepd/step_definition.hpp>
#include <stepd/text.hpp>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// A shell passes on the quotes that pkg-config prints, so stepd.pc gives the version without them.
#if defined(STEPD_SDK_VERSION_UNQUOTED) && !defined(STEPD_SDK_VERSION)
#define STEPD_SDK_VERSION BOOST_STRINGIZE(STEPD_SDK_VERSION_UNQUOTED)
#endif
#ifndef STEPD_SDK_VERSION
#define STEPD_SDK_VERSION "unknown"
#endif

namespace stepd {

template <class State>
class MessageSaga;
template <class State>
class InstanceDefinition;

namespace detail {

template <class Settings>
[[nodiscard]] Settings settings_of(std::string_view configuration) {
  return JsonReader(rules_of_configuration)
      .from_text<Settings>(configuration.empty() ? "{}" : configuration);
}

}  // namespace detail

/// What a plugin offers. Built once, by the body of STEPD_PLUGIN, which only describes: no thread,
/// no file, no connection. Those belong into on_init.
class Plugin {
 public:
  /// What STEPD_PLUGIN hands on: "demo.hello", "1.0.0". Both texts are copied.
  Plugin(std::string_view id, std::string_view version);
  ~Plugin();
  Plugin(const Plugin&) = delete;
  Plugin& operator=(const Plugin&) = delete;

  /// Has no effect. Throws std::invalid_argument for a value other than "1.4".
  void defaults(std::string_view release) {
    if (release == "1.4") return;
    throw std::invalid_argument("the defaults \"" + std::string(release) +
                                "\" are not known; remove the call of plugin.defaults()");
  }

  /// Sets the retry policy of all its steps and consumers. A field that a step states wins.
  void retry(const RetryPolicy& policy) { retry_ = detail::abi_of(policy); }
  /// Sets the timeout of all its steps and consumers that state neither one nor a heartbeat, and
  /// of their compensations.
  void timeout(std::chrono::milliseconds span) { timeout_ = span; }

  /// A step type from a function or a lambda without captures: `plugin.step<greet>("demo.greet")`.
  template <auto Function>
  StepDefinition<false> step(std::string_view type) {
    using S = detail::FunctionStep<Function>;
    S::require_signature();
    if constexpr (S::has_signature) return step<S>(type);
    __builtin_unreachable();
  }

  /// A step type from a lambda. Each call has a copy of what it captures:
  /// `plugin.step("demo.greet", [database](stepd::Context&, const Greeting& greeting) { … })`.
  template <class Function>
  requires(!detail::StepClass<Function>)
      StepDefinition<false> step(std::string_view type, [[maybe_unused]] Function function) {
    static_assert(std::is_class_v<Function>,
                  "stepd: a step function stands in angle brackets: plugin.step<greet>(type)");
    using S = detail::CallableStep<Function>;
    if constexpr (detail::Stateless<Function>) {
      return step<Function{}>(type);
    } else {
      S::require_signature();
      if constexpr (S::has_signature) return step<S>(type, std::move(function));
      __builtin_unreachable();
    }
  }

  /// A step type from a class. Each call constructs one, from copies of `parts`: hand over shared
  /// state as a std::shared_ptr.
  template <class S, class... Parts>
  StepDefinition<false> step(std::string_view type, Parts... parts) {
    if constexpr (detail::is_sound_step<S>()) {
      static_assert(!S::is_saga_step, "stepd: a SagaStep is offered with plugin.saga<...>(...)");
      if constexpr (detail::is_made_of<S, Parts...>()) {
        return StepDefinition<false>(add<S>(type, std::move(parts)...));
      }
    }
    __builtin_unreachable();
  }

  /// The same for a step type that can be undone.
  template <class S, class... Parts>
  StepDefinition<true> saga(std::string_view type, Parts... parts) {
    if constexpr (detail::is_sound_step<S>()) {
      static_assert(S::is_saga_step, "stepd: a plain Step is offered with plugin.step<...>(...)");
      if constexpr (detail::is_sound_saga_step<S>() && detail::is_made_of<S, Parts...>()) {
        return StepDefinition<true>(add<S>(type, std::move(parts)...));
      }
    }
    __builtin_unreachable();
  }

  /// A function alone cannot be undone.
  template <auto Function>
  StepDefinition<true> saga(std::string_view type) {
    return saga(type, Function);
  }
  /// Nor can a lambda.
  template <class Function, class... Others>
  requires(!detail::StepClass<Function>) StepDefinition<true> saga(std::string_view, Function,
                                                                   Others...) {
    static_assert(
        detail::has_no_json_form<Function>,
        "stepd: a saga step is a class: derive it from stepd::SagaStep<Arguments, Output> "
        "and give it execute and compensate");
    __builtin_unreachable();
  }

  /// A step type that is called for each message of one type, in a job of its own:
  ///
  ///     plugin.consumer<SendMail>("site.mailer", [](stepd::Context&, const SendMail& mail) { … });
  ///
  /// This and the next need <stepd/messages.hpp>. Each call has a copy of the function.
  template <class Message, class Function>
  StepDefinition<false> consumer(std::string_view type, Function handle);
  /// A saga that goes on from message to message and keeps a State between them.
  template <class State>
  MessageSaga<State> message_saga(std::string_view type);

  /// A workflow function, `Output order(stepd::Flow&, const Arguments&)`, which is also a step
  /// type: `plugin.workflow<order>("shop.order")`. Needs <stepd/workflow.hpp>.
  template <auto Function>
  StepDefinition<false> workflow(std::string_view type);
  /// The same for a lambda, which captures nothing.
  template <class Function>
  StepDefinition<false> workflow(std::string_view type, Function function);
  /// A workflow function that is the event loop of instances. Their first job has no arguments, so
  /// each member's initialiser is its default: `plugin.instance<counter>("shop.counter")`.
  template <auto Function>
  StepDefinition<false> instance(std::string_view name);
  /// A class of instances, whose described members stepd stores. Needs <stepd/workflow.hpp>:
  /// `plugin.instance<Wallet>("shop.wallet").request<&Wallet::buy>("buy")`.
  template <class State>
  InstanceDefinition<State> instance(std::string_view name);

  /// For step types that follow from the plugin's configuration. The function adds them to the
  /// plugin that it is handed, and only describes, as the body of STEPD_PLUGIN does:
  ///
  ///     plugin.on_configuration<Settings>([](stepd::Plugin& configured, const Settings& all) {
  ///       for (const auto& [type, one] : all.steps) configured.step<Call>(type, one);
  ///     });
  ///
  /// It runs before on_init, in each process of the plugin. What it throws refuses the plugin, as
  /// there. A changed configuration applies at the next reload, or for an `in_process` plugin at
  /// the next start of the daemon.
  template <class Settings, class Describe>
  void on_configuration(Describe describe) {
    static_assert(std::is_invocable_v<Describe&, Plugin&, Settings>,
                  "stepd: on_configuration<Settings> takes a function of stepd::Plugin& and const "
                  "Settings&, which is given the plugin's configuration");
    configure_ = [describe = std::move(describe)](Plugin& plugin, std::string_view configuration) {
      describe(plugin, detail::settings_of<Settings>(configuration));
    };
  }

  /// Runs once, before any call, with the plugin's configuration. What it throws refuses the
  /// plugin, and its message is what the operator reads.
  template <class Settings, class Start>
  void on_init(Start start) {
    static_assert(std::is_invocable_v<Start&, Settings>,
                  "stepd: on_init<Settings> takes a function of const Settings&, which is given "
                  "the plugin's configuration");
    if constexpr (std::is_invocable_v<Start&, Settings>) {
      start_ = [start = std::move(start)](std::string_view configuration) {
        detail::output_or_throw(
            [&] { return start(detail::settings_of<Settings>(configuration)); });
      };
    }
  }
  /// The same for a plugin that is not configured.
  template <class Start>
  void on_init(Start start) {
    static_assert(std::is_invocable_v<Start&>,
                  "stepd: on_init takes a function of nothing; for the plugin's configuration name "
                  "its type: on_init<Settings>(...)");
    if constexpr (std::is_invocable_v<Start&>) {
      start_ = [start = std::move(start)](std::string_view) { detail::output_or_throw(start); };
    }
  }
  /// Runs once no call will come any more: threads of the plugin's own end within the budget. With
  /// it the plugin's process stays while nobody calls; without, it may end between two calls.
  void on_quiesce(std::function<void(std::chrono::milliseconds budget)> end) {
    end_ = std::move(end);
  }

  /// The description as the host reads it; nothing may be added afterwards.
  [[nodiscard]] const stepd_plugin& abi();

  /// Whether its step types follow from its configuration.
  [[nodiscard]] bool is_configurable() const noexcept { return static_cast<bool>(configure_); }
  /// Adds those that follow from this one, as JSON; throws what on_configuration's function throws.
  void configure(std::string_view configuration) { configure_(*this, configuration); }
  /// Whether there is anything to run before the first call.
  [[nodiscard]] bool has_init() const noexcept { return static_cast<bool>(start_); }
  /// Whether there is anything to run after the last call.
  [[nodiscard]] bool has_quiesce() const noexcept { return static_cast<bool>(end_); }
  /// Runs what on_init was given, on the configuration as JSON; throws what that throws.
  void init(std::string_view configuration) const {
    if (start_) start_(configuration);
  }
  /// Runs what on_quiesce was given.
  void quiesce(std::chrono::milliseconds budget) const {
    if (end_) end_(budget);
  }

 private:
  template <class State>
  friend class InstanceDefinition;

  static constexpr std::string_view built_with =
      "stepd " STEPD_SDK_VERSION ", C++, compiler " __VERSION__ ", Boost " BOOST_LIB_VERSION;

  template <class S, class... Parts>
  detail::StepRecord& add(std::string_view type, Parts... parts) {
    detail::StepRecord& record = add_record(type);
    detail::describe_step<S>(record, std::move(parts)...);
    return record;
  }
  detail::StepRecord& add_record(std::string_view type);

  void add_policies(detail::StepRecord& record) const;
  [[nodiscard]] static const stepd_step& completed(detail::StepRecord& record);

  std::string id_;
  std::string version_;
  stepd_retry_policy retry_{};  // Its size is zero unless it is stated.
  std::chrono::milliseconds timeout_{};
  std::vector<std::unique_ptr<detail::StepRecord>> records_;  // the ABI points into them
  std::vector<const stepd_step*> steps_;
  std::function<void(Plugin&, std::string_view)> configure_;
  std::function<void(std::string_view)> start_;
  std::function<void(std::chrono::milliseconds)> end_;
  stepd_plugin abi_{};
};

#if STEPD_DEFINITIONS

STEPD_INLINE Plugin::~Plugin() = default;

STEPD_INLINE Plugin::Plugin(std::string_view id, std::string_view version)
    : id_(id), version_(version) {}

STEPD_INLINE const stepd_plugin& Plugin::abi() {
  if (abi_.struct_size != 0) return abi_;
  if (const auto* type = detail::partly_described_class) detail::refuse_description(type);
  for (const auto& record : records_) {
    record->abi.defaults = borrowed("1.4");  // Only a host of release 1.4 reads it.
    if (record->abi.is_workflow == 0 && record->abi.is_message_saga == 0) add_policies(*record);
    steps_.push_back(&completed(*record));
  }
  abi_.abi_minor_needed = STEPD_ABI_MINOR;
  abi_.id = borrowed(id_);
  abi_.version = borrowed(version_);
  abi_.sdk = borrowed(built_with);
  abi_.step_count = static_cast<std::uint32_t>(steps_.size());
  abi_.steps = steps_.data();
  abi_.struct_size = sizeof(stepd_plugin);
  return abi_;
}

STEPD_INLINE detail::StepRecord& Plugin::add_record(std::string_view type) {
  records_.emplace_back(std::make_unique<detail::StepRecord>())->type = type;
  records_.back()->steps = &records_;
  return *records_.back();
}

STEPD_INLINE void Plugin::add_policies(detail::StepRecord& record) const {
  stepd_step& step = record.abi;
  if (timeout_.count() != 0 && step.heartbeat_ms == 0 && !record.states_timeout) {
    step.timeout_ms = timeout_.count();
    if (step.kind == STEPD_KIND_SAGA && !record.states_compensate_timeout)
      step.compensate_timeout_ms = timeout_.count();
  }
  if (retry_.struct_size == 0) return;
  stepd_retry_policy& own = record.retry;
  if (step.retry == nullptr) own = retry_;
  step.retry = &own;
  if (own.attempts_max == 0) own.attempts_max = retry_.attempts_max;
  if (own.initial_ms < 0) own.initial_ms = retry_.initial_ms;
  if (own.max_ms < 0) own.max_ms = retry_.max_ms;
  if (own.multiplier_milli < 0) own.multiplier_milli = retry_.multiplier_milli;
  if (own.jitter_permille < 0) own.jitter_permille = retry_.jitter_permille;
}

STEPD_INLINE const stepd_step& Plugin::completed(detail::StepRecord& record) {
  record.write_schemas(record);
  if (!record.given_arguments_schema.empty()) {
    record.arguments_schema = record.given_arguments_schema;
  }
  if (!record.given_output_schema.empty()) record.output_schema = record.given_output_schema;
  if (!record.settings.empty()) record.settings_json = detail::text_of_value(record.settings);
  record.abi.settings_json = borrowed(record.settings_json);
  record.abi.type = borrowed(record.type);
  record.abi.title = borrowed(record.title);
  record.abi.description = borrowed(record.description);
  record.abi.args_schema = borrowed(record.arguments_schema);
  record.abi.output_schema = borrowed(record.output_schema);
  for (detail::HeardMessage& message : record.heard) {
    message.abi = {sizeof(stepd_hears),        message.flags,
                   borrowed(message.type),     borrowed(message.body_schema),
                   borrowed(message.named_by), borrowed(message.observed_in)};
    record.hears.push_back(&message.abi);
  }
  record.abi.hears_count = static_cast<std::uint32_t>(record.hears.size());
  record.abi.hears = record.hears.data();
  for (const std::string& value : record.read_only_values) {
    record.read_only_views.push_back(borrowed(value));
  }
  record.abi.read_only_argument = borrowed(record.read_only_argument);
  record.abi.read_only_value_count = static_cast<std::uint32_t>(record.read_only_views.size());
  record.abi.read_only_values = record.read_only_views.data();
  return record.abi;
}

#endif

}  // namespace stepd
