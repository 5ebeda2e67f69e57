#pragma once

#include <stepd/plugin.h>

#include <boost/json/object.hpp>
#include <chrono>
#include <concepts>
#include <cstdint>
#include <functional>
#include <memory>
#include <stepd/defaults.hpp>
#include <stepd/formats.hpp>
#include <stepd/json_schema.hpp>
#include <stepd/separate_compilation.hpp>
#include <stepd/step_callbacks.hpp>
#include <stepd/text.hpp>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace stepd {

/// How often and when the host tries again; what is not set comes from the host.
struct RetryPolicy {
  /// The host's default counts.
  static constexpr std::chrono::milliseconds not_set{-1};
  std::uint32_t attempts_max = 0;               // 0: not set
  std::chrono::milliseconds initial = not_set;  // the wait before the second attempt
  std::chrono::milliseconds max = not_set;      // no wait is longer
  double multiplier = -1.0;                     // of each wait to the next; negative: not set
  double jitter = -1.0;                         // a fraction of the wait; negative: not set
};

/// Describes the requests that a step type sends to a service.
struct RequestPolicy {
  std::chrono::milliseconds timeout{30'000};  // The service may work so long on one.
  bool is_configurable = false;               // The plugin's setting `timeout` replaces that.
  bool has_barrier = false;                   // The service ignores a repeated or late request.
};

namespace detail {

/// How a step type hears a type of messages.
struct HeardMessage {
  std::string type{};
  std::string body_schema{};  // empty: any body
  std::uint32_t flags = 0;    // STEPD_HEARS_*
  std::string named_by{};     // JSON pointers, as stepd_hears has them
  std::string observed_in{};
  stepd_hears abi{};
};

/// Everything the ABI's description of one step type points at.
struct StepRecord {
  std::string type;
  std::string title;
  std::string description;
  std::string arguments_schema;
  std::string output_schema;
  std::string given_arguments_schema;  // in place of the one of their type; empty: that one
  std::string given_output_schema;     // likewise
  std::string read_only_argument;
  std::vector<std::string> read_only_values;
  std::vector<stepd_str> read_only_views;  // into `read_only_values`
  stepd_retry_policy retry{};
  stepd_retry_policy compensate_retry{};
  stepd_step abi{};
  // Of a type only the callbacks know; what the next two point at lies in it, too.
  std::shared_ptr<void> source;
  Defaults* defaults = nullptr;
  Migration* migration = nullptr;
  Formats formats;
  std::vector<HeardMessage> heard;
  std::vector<const stepd_hears*> hears;  // into `heard`, once that is complete
  boost::json::object settings;           // They become `settings_json`.
  std::string settings_json;
  bool states_timeout = false;
  bool states_compensate_timeout = false;
  const PluginSteps* steps = nullptr;  // These are all of its plugin.
  void (*write_schemas)(StepRecord&) = nullptr;
  const char* step_class = nullptr;  // A workflow function finds the step type by this type_key.
};

[[nodiscard]] inline stepd_retry_policy abi_of(const RetryPolicy& policy) {
  const auto thousandths = [](double value) {
    return value < 0 ? -1 : static_cast<std::int32_t>(value * 1000.0 + 0.5);
  };
  return {sizeof(stepd_retry_policy),     policy.attempts_max,
          policy.initial.count(),         policy.max.count(),
          thousandths(policy.multiplier), thousandths(policy.jitter)};
}

/// Sets the fields that do not depend on the step's class. The record then owns `source`.
void begin_record(StepRecord& record, void* source, void (*destroy)(void*));

template <class S, class... Parts>
void describe_step(StepRecord& record, Parts... parts) {
  using Source = StepSource<S, Parts...>;
  using Callbacks = StepCallbacks<S, Source>;
  auto* const source = new Source{{}, {}, {std::move(parts)...}, record.steps};
  begin_record(record, source, [](void* owned) { delete static_cast<Source*>(owned); });
  record.step_class = &type_key<S>;
  record.defaults = &source->defaults;
  record.migration = &source->migration;
  record.write_schemas = [](StepRecord& one) {
    constexpr auto what = HearsMessage<S> ? SchemaOf::message : SchemaOf::arguments;
    one.arguments_schema = schema_text<typename S::Arguments>(*one.defaults, one.formats, what);
    one.output_schema = schema_text<Valued<typename S::Output>>(Defaults{});
    if constexpr (HearsMessage<S>) one.heard.front().body_schema = one.arguments_schema;
  };
  if constexpr (HearsMessage<S>) record.heard.push_back({std::string(S::heard_type)});
  record.abi.execute = &Callbacks::execute;
  if constexpr (S::is_saga_step) {
    record.abi.kind = STEPD_KIND_SAGA;
    record.abi.compensate = &Callbacks::compensate;
  }
  if constexpr (OffersProbe<S>) record.abi.probe = &Callbacks::probe;
}

#if STEPD_DEFINITIONS

STEPD_INLINE void begin_record(StepRecord& record, void* source, void (*destroy)(void*)) {
  record.source = {source, destroy};
  record.abi.struct_size = sizeof(stepd_step);
  record.abi.version = 1;
  record.abi.accepts_from = 1;
  record.abi.self = source;
}

#endif

}  // namespace detail

#if STEPD_DEFINITIONS

/// The job has the form that the clients give it.
STEPD_INLINE void Context::submit_step(const char* step_class, const std::string& arguments,
                                       boost::json::object job) {
  std::vector<const detail::StepRecord*> found;
  for (std::size_t index = 0; steps_ != nullptr && index < steps_->size(); ++index) {
    if ((*steps_)[index]->step_class == step_class) found.push_back((*steps_)[index].get());
  }
  if (found.size() != 1 || job.contains("steps")) {
    throw Failed{"job_refused",
                 "submit<...> needs a step that the plugin registers exactly once, and no field "
                 "steps; correct that, or pass a job document"};
  }
  const std::string& type = found.front()->type;
  boost::json::object step;
  step["id"] = found.front()->abi.is_workflow != 0 ? type.substr(type.rfind('.') + 1) : "task";
  step["step"] = type;
  step["args"] = detail::escaped_arguments(arguments);
  job.emplace("name", type);
  job["steps"].emplace_array().emplace_back(std::move(step));
  submit(job);
}

#endif

/// What a plugin says of one step type; every function returns the definition, to go on with.
template <bool is_saga_step>
class StepDefinition {
 public:
  /// Made by Plugin::step and Plugin::saga.
  explicit StepDefinition(detail::StepRecord& record) : record_(&record) {}

  /// Raised when arguments or checkpoints change their meaning. Steps recorded with a version from
  /// `accepts_from` on are taken over.
  StepDefinition& version(std::uint32_t version, std::uint32_t accepts_from) {
    record_->abi.version = version;
    record_->abi.accepts_from = accepts_from;
    record_->migration->version = version;
    return *this;
  }
  /// The same, taking over no step of an earlier version.
  StepDefinition& version(std::uint32_t number) { return version(number, number); }

  /// Makes of the arguments of a step that was recorded under an earlier version what they would be
  /// today. Before each call of such a step, on any thread; it depends on nothing but what it is
  /// given, and throws what a step may throw.
  StepDefinition& migrate(std::function<boost::json::object(std::uint32_t recorded_version,
                                                            boost::json::object arguments)>
                              arguments) {
    record_->migration->arguments = std::move(arguments);
    return *this;
  }

  /// A name for people, in lists.
  StepDefinition& title(std::string_view text) {
    record_->title = text;
    return *this;
  }
  /// What it does, in a sentence or more.
  StepDefinition& description(std::string_view text) {
    record_->description = text;
    return *this;
  }

  /// What an absent member of the arguments, or of a struct inside them, is taken to be. A member
  /// that has no default and is no std::optional is required.
  template <class Owner, class Member>
  StepDefinition& default_value(Member Owner::*member, const std::type_identity_t<Member>& value) {
    record_->defaults->declare(member, value);
    return *this;
  }

  /// What a text in the arguments is to be, as JSON Schema's `format`. The host judges "http-url"
  /// when a job is submitted (http://HOST[:PORT]/PATH); others are for people.
  template <class Owner>
  StepDefinition& format(std::string Owner::*member, std::string_view name) {
    record_->formats.declare(member, name);
    return *this;
  }

  /// JSON Schema (2020-12) of the arguments, which the host checks in place of the one of their
  /// type: for types that take any JSON, such as boost::json::object and JsonText.
  StepDefinition& arguments_schema(const boost::json::object& schema) {
    record_->given_arguments_schema = detail::text_of_value(schema);
    return *this;
  }
  /// The same of the output.
  StepDefinition& output_schema(const boost::json::object& schema) {
    record_->given_output_schema = detail::text_of_value(schema);
    return *this;
  }

  /// How execute is tried again; a job may say otherwise.
  StepDefinition& retry(const RetryPolicy& policy) {
    record_->retry = detail::abi_of(policy);
    record_->abi.retry = &record_->retry;
    return *this;
  }
  /// Of one call. Afterwards it is asked to stop.
  StepDefinition& timeout(std::chrono::milliseconds span) {
    record_->abi.timeout_ms = span.count();
    record_->states_timeout = true;
    return *this;
  }
  /// A call that shows no sign of life for longer has timed out.
  StepDefinition& heartbeat(std::chrono::milliseconds span) {
    record_->abi.heartbeat_ms = span.count();
    return *this;
  }
  /// A call goes on for at most so long without stepd or its database, within its timeout and the
  /// daemon's `worker_outage`. If its worker or host dies, it is repeated only after that time.
  StepDefinition& outage(std::chrono::milliseconds span) {
    record_->abi.outage_ms = span.count() == 0 ? 1 : span.count();
    return *this;
  }
  /// A step in doubt is not simply run again: without an answer from a probe it parks.
  StepDefinition& not_repeatable() {
    record_->abi.not_repeatable = 1;
    return *this;
  }
  /// Declares that a service goes on with a call's work after a hang-up. A rollback and an orderly
  /// stop then let the call finish, and an undo waits out a request that got no answer.
  StepDefinition& sends_requests(const RequestPolicy& policy = {}) {
    record_->abi.request_timeout_ms = policy.timeout.count();
    record_->abi.request_flags = (policy.is_configurable ? STEPD_REQUESTS_CONFIGURABLE : 0U) |
                                 (policy.has_barrier ? STEPD_REQUESTS_BARRIER : 0U);
    return *this;
  }
  /// Execute only reads. A call that fails, times out or is lost leaves no effect in doubt.
  StepDefinition& read_only() { return read_only_if({}, {}); }
  /// The same, but only if this argument is one of these strings: `("method", {"GET"})`.
  StepDefinition& read_only_if(std::string_view argument, std::vector<std::string> values) {
    record_->abi.read_only = 1;
    record_->read_only_argument = argument;
    record_->read_only_values = std::move(values);
    return *this;
  }

  /// Defines a limit on its calls, under the type's name: `limit({{"concurrency", 4}})`.
  StepDefinition& limit(const boost::json::object& fields) { return set("limit", fields); }
  /// Names the queue of its jobs, which are those that have it as their only step. A job's own
  /// fields win over this and the next four.
  template <std::convertible_to<std::string_view> Name>
  StepDefinition& queue(const Name& name) {
    return set("queue", boost::json::string(std::string_view(name)));
  }
  /// Defines a queue for its jobs, under the type's name: `queue({{"concurrency", 2}})`.
  StepDefinition& queue(const boost::json::object& fields) { return set("queue", fields); }
  /// Sets the priority of its jobs, from -100 to 100.
  StepDefinition& priority(int value) { return set("priority", boost::json::value(value)); }
  /// Sets tags of its jobs: `tags({{"team", "imaging"}})`.
  StepDefinition& tags(const boost::json::object& values) {
    return set("tags", detail::escaped_job({{"tags", values}}).at("tags"));
  }
  /// Only workers with this label run its jobs, and the operations of this plugin's functions that
  /// name it. A plugin of the daemon ignores the label.
  StepDefinition& runs_on(std::string_view label) {
    return set("runs_on", boost::json::string(label));
  }
  /// With false, a consumer handles messages with the same correlation id in parallel.
  StepDefinition& ordered(bool is_ordered) {
    return set("ordered", boost::json::value(is_ordered));
  }

  /// How compensate is tried again.
  StepDefinition& compensate_retry(const RetryPolicy& policy) {
    static_assert(is_saga_step,
                  "stepd: a plain step has no compensation that could be tried again or time out; "
                  "a saga step is offered with plugin.saga<...>(...)");
    record_->compensate_retry = detail::abi_of(policy);
    record_->abi.compensate_retry = &record_->compensate_retry;
    return *this;
  }
  /// Of one call of compensate. Afterwards it is asked to stop.
  StepDefinition& compensate_timeout(std::chrono::milliseconds span) {
    static_assert(is_saga_step,
                  "stepd: a plain step has no compensation that could be tried again or time out; "
                  "a saga step is offered with plugin.saga<...>(...)");
    record_->abi.compensate_timeout_ms = span.count();
    record_->states_compensate_timeout = true;
    return *this;
  }

 private:
  StepDefinition& set(std::string_view setting, const boost::json::value& value) {
    record_->settings[setting] = value;
    return *this;
  }

  detail::StepRecord* record_;
};

}  // namespace stepd
