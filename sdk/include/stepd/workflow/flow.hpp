#pragma once

#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <boost/json/value.hpp>
#include <boost/mp11/algorithm.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <functional>
#include <memory>
#include <optional>
#include <source_location>
#include <stepd/context.hpp>
#include <stepd/event.hpp>
#include <stepd/message.hpp>
#include <stepd/separate_compilation.hpp>
#include <stepd/step.hpp>
#include <stepd/step_definition.hpp>
#include <stepd/thrown.hpp>
#include <stepd/workflow/digest.hpp>
#include <stepd/workflow/method.hpp>
#include <stepd/workflow/multi_wait.hpp>
#include <stepd/workflow/operation.hpp>
#include <stepd/workflow/operation_fields.hpp>
#include <stepd/workflow/replay.hpp>
#include <stepd/workflow/requests.hpp>
#include <string>
#include <string_view>
#include <tuple>
#include <type_traits>
#include <typeinfo>
#include <utility>
#include <variant>
#include <vector>

namespace stepd {

namespace detail {

class WorkflowCall;

/// A workflow function as a step class.
template <auto Function>
struct WorkflowStep : Step<ArgumentsOf<Function>, ResultOf<Function>> {
  static constexpr bool has_signature = FunctionOf<decltype(Function), Flow>;

  static void require_signature() {
    constexpr bool takes_context = FunctionOf<decltype(Function), Context>;
    static_assert(!takes_context,
                  "stepd: this is a step and no workflow function; offer it with plugin.step, and "
                  "run it with flow.run or flow.start");
    static_assert(has_signature || takes_context,
                  "stepd: a workflow function is Output name(stepd::Flow&, const Arguments&) or "
                  "Output name(stepd::Flow&); it may take the arguments by value");
    if constexpr (has_signature) require_exceptions<Function>();
  }

  static auto call(std::same_as<Flow> auto& flow,
                   [[maybe_unused]] const ArgumentsOf<Function>& given) {
    if constexpr (DescribedStruct<ArgumentsOf<Function>>)
      flow.own_arguments_ = &typeid(ArgumentsOf<Function>);
    return output_or_throw([&] {
      if constexpr (Takes<decltype(Function), Flow>) {
        return Function(flow);
      } else {
        return Function(flow, given);
      }
    });
  }
};

template <auto Function>
requires FunctionOf<decltype(Function), Flow>
struct ClassOfFunction<Function> {
  using Type = WorkflowStep<Function>;
};

template <auto Function>
using ClassOf = typename ClassOfFunction<Function>::Type;
template <class T>
concept NoStepClass = !StepClass<T>;

/// The output of a published message or a submitted job.
struct CreatedId {
  std::string id{};
};
BOOST_DESCRIBE_STRUCT(CreatedId, (), (id))
struct WakeTime {
  std::chrono::sys_time<std::chrono::milliseconds> time{};
};
BOOST_DESCRIBE_STRUCT(WakeTime, (), (time))

}  // namespace detail

/// What a workflow function acts through. The function may be replayed from its start whenever an
/// operation has settled, so it may depend only on its arguments and on what the flow returns.
///
/// A method that waits returns the recorded result, or throws StepFailed or StepInDoubt. If there
/// is no result yet, it blocks or throws Suspended, and if the job rolls back, FlowCancelled. Only
/// the function's own thread may call the flow. A destructor starts and waits only in `run` or
/// `cleanup`.
class Flow {
 public:
  /// The SDK makes one for each call of the function.
  Flow(Context& context, detail::Replay& replay, const detail::PluginSteps& steps);
  Flow(const Flow&) = delete;
  Flow& operator=(const Flow&) = delete;

  /// Runs a step class that this plugin registers: `flow.run<Charge>({.order = 42})`. In a
  /// destructor it behaves as if it stood in `cleanup`, and its output must not be used.
  template <detail::StepClass S, class Given = typename S::Arguments>
  typename S::Output run(const Given& arguments = {}, const OperationOptions& options = {},
                         const std::source_location& caller = std::source_location::current()) {
    return run_from(caller, [&] { return start<S>(arguments, options).get(); });
  }
  /// Runs a step function that this plugin registers.
  template <auto Function, class Given = detail::ArgumentsOf<Function>>
  auto run(const Given& arguments = {}, const OperationOptions& options = {},
           const std::source_location& caller = std::source_location::current()) {
    return run<detail::FunctionStep<Function>>(arguments, options, caller);
  }
  /// Runs any step type: `flow.run<Reply>("http.request", {{"url", url}})`. The arguments are a
  /// JSON object or a described struct.
  template <detail::NoStepClass Output = boost::json::value, class Arguments = boost::json::object>
  Output run(std::string_view type, const Arguments& arguments = {},
             const OperationOptions& options = {},
             const std::source_location& caller = std::source_location::current()) {
    return run_from(caller, [&] { return start<Output>(type, arguments, options).get(); });
  }
  /// A function that is passed like an argument is refused.
  template <class Result, class... Parameter, class Given = Nothing>
  Result run(Result (*)(Context&, Parameter...), const Given& = {}) {
    static_assert(detail::has_no_json_form<Given>,
                  "stepd: a step function stands in angle brackets: flow.run<ship>(arguments)");
    __builtin_unreachable();
  }

  /// Like run, but returns at once. The step starts when the function next waits. A function that
  /// returns first waits for each step that it has neither awaited nor cancelled.
  template <detail::StepClass S, class Given = typename S::Arguments>
  [[nodiscard]] Operation<typename S::Output> start(const Given& arguments = {},
                                                    const OperationOptions& options = {}) {
    return {*replay_, add(Target::step, type_of<S>(), as<S>(arguments), options),
            &detail::output_in<typename S::Output, true>};
  }
  /// Starts a step function that this plugin registers.
  template <auto Function, class Given = detail::ArgumentsOf<Function>>
  [[nodiscard]] auto start(const Given& arguments = {}, const OperationOptions& options = {}) {
    return start<detail::FunctionStep<Function>>(arguments, options);
  }
  /// Starts any step type.
  template <detail::NoStepClass Output = boost::json::value, class Arguments = boost::json::object>
  [[nodiscard]] Operation<Output> start(std::string_view type, const Arguments& arguments = {},
                                        const OperationOptions& options = {}) {
    return {*replay_, add(Target::step, type, arguments, options), &detail::output_in<Output>};
  }

  /// Runs a workflow function of this plugin as a sub-workflow.
  template <auto Function, class Given = detail::ArgumentsOf<Function>>
  auto workflow(const Given& arguments = {}, const OperationOptions& options = {}) {
    return start_workflow<Function>(arguments, options).get();
  }
  /// Runs a stored workflow or any workflow function by name. Its options are `id` and `within`.
  template <class Output = boost::json::value, class Arguments = boost::json::object>
  Output workflow(std::string_view name, const Arguments& arguments = {},
                  const OperationOptions& options = {}) {
    return start_workflow<Output>(name, arguments, options).get();
  }
  /// Starts a workflow function of this plugin.
  template <auto Function, class Given = detail::ArgumentsOf<Function>>
  [[nodiscard]] auto start_workflow(const Given& arguments = {},
                                    const OperationOptions& options = {}) {
    return start<detail::WorkflowStep<Function>>(arguments, options);
  }
  /// Starts a workflow by name.
  template <class Output = boost::json::value, class Arguments = boost::json::object>
  [[nodiscard]] Operation<Output> start_workflow(std::string_view name,
                                                 const Arguments& arguments = {},
                                                 const OperationOptions& options = {}) {
    return {*replay_, add(Target::workflow, name, arguments, options), &detail::output_in<Output>};
  }

  /// Runs a step class of this plugin for each of at most 100,000 items, as one operation:
  /// `flow.map<Ship>(orders, {.parallel = 20})`. The first failure undoes the others and is thrown.
  template <detail::StepClass S, class Given = std::vector<typename S::Arguments>>
  auto map(const Given& items, const MapOptions& options = {}) {
    return start_map<S>(items, options).get();
  }
  /// Maps a step function or a workflow function of this plugin.
  template <auto Function, class Given = std::vector<detail::ArgumentsOf<Function>>>
  auto map(const Given& items, const MapOptions& options = {}) {
    return start_map<Function>(items, options).get();
  }
  /// Maps any step type. An item is a JSON object or a described struct.
  template <detail::NoStepClass Output = boost::json::value, class Item = boost::json::object>
  auto map(std::string_view type, const std::vector<Item>& items, const MapOptions& options = {}) {
    return start_map<Output>(type, items, options).get();
  }
  /// Maps a stored workflow or any workflow function by name.
  template <class Output = boost::json::value, class Item = boost::json::object>
  auto map_workflow(std::string_view name, const std::vector<Item>& items,
                    const MapOptions& options = {}) {
    return start_map_workflow<Output>(name, items, options).get();
  }
  /// Starts a map of a step class.
  template <detail::StepClass S, class Given = std::vector<typename S::Arguments>>
  [[nodiscard]] Operation<MapOutput<typename S::Output>> start_map(const Given& items,
                                                                   const MapOptions& options = {}) {
    const auto& all_items = detail::as_arguments<std::vector<typename S::Arguments>>(items);
    return {*replay_, add_map(Target::step, type_of<S>(), all_items, options),
            &detail::output_in<MapOutput<typename S::Output>, true>};
  }
  /// Starts a map of a step function or a workflow function.
  template <auto Function, class Given = std::vector<detail::ArgumentsOf<Function>>>
  [[nodiscard]] auto start_map(const Given& items, const MapOptions& options = {}) {
    return start_map<detail::ClassOf<Function>>(items, options);
  }
  /// Starts a map of any step type.
  template <detail::NoStepClass Output = boost::json::value, class Item = boost::json::object>
  [[nodiscard]] Operation<MapOutput<Output>> start_map(std::string_view type,
                                                       const std::vector<Item>& items,
                                                       const MapOptions& options = {}) {
    return {*replay_, add_map(Target::step, type, items, options),
            &detail::output_in<MapOutput<Output>>};
  }
  /// Starts a map of a workflow by name.
  template <class Output = boost::json::value, class Item = boost::json::object>
  [[nodiscard]] Operation<MapOutput<Output>> start_map_workflow(std::string_view name,
                                                                const std::vector<Item>& items,
                                                                const MapOptions& options = {}) {
    return {*replay_, add_map(Target::workflow, name, items, options),
            &detail::output_in<MapOutput<Output>>};
  }

  /// Runs `callback` in a destructor, or in code that one calls. Its steps run after a cancel too.
  /// Nothing is thrown: a permanent error that leaves the callback fails the function at its end.
  /// If the callback has to wait, it is left, and runs to its end in a later replay.
  template <class Callback>
  void cleanup(const Callback& callback) noexcept {
    if (replay_->has_stopped()) return;
    const detail::Cancellation::Scope scope(replay_->cancellation());
    try {
      callback();
    } catch (...) {
      keep_error_of_cleanup();
    }
  }

  /// Waits without holding a call slot. A negative duration counts as zero.
  void sleep(std::chrono::milliseconds duration, const OperationOptions& options = {}) {
    start_sleep(duration, options).get();
  }
  /// Starts a timer, for use with first.
  [[nodiscard]] Operation<void> start_sleep(std::chrono::milliseconds duration,
                                            const OperationOptions& options = {});

  /// Waits until this time, or not at all if it has passed. An outage does not postpone it.
  template <class Unit>
  void sleep_until(std::chrono::sys_time<Unit> time, const OperationOptions& options = {}) {
    start_sleep_until(time, options).get();
  }
  /// Starts a timer that ends at this time.
  template <class Unit>
  [[nodiscard]] Operation<void> start_sleep_until(std::chrono::sys_time<Unit> time,
                                                  const OperationOptions& options = {}) {
    const detail::WakeTime wake{std::chrono::ceil<std::chrono::milliseconds>(time)};
    return start<void>("wait.until", wake, options);
  }

  /// Waits for the event with this key. Returns nothing if the timeout passes first.
  template <class T = boost::json::value>
  std::optional<Event<T>> event(std::string_view key, std::chrono::milliseconds timeout,
                                const OperationOptions& options = {}) {
    return start_event<T>(key, timeout, options).get();
  }
  /// Waits for the event without a time limit.
  template <class T = boost::json::value>
  Event<T> event(std::string_view key, const OperationOptions& options = {}) {
    return start_event<T>(key, options).get();
  }
  /// Waits for the event of a typed key, until the timeout.
  template <class T>
  std::optional<Event<T>> event(const EventKey<T>& key, std::chrono::milliseconds timeout,
                                const OperationOptions& options = {}) {
    return event<T>(key.name(), timeout, options);
  }
  /// Waits for it without a time limit.
  template <class T>
  Event<T> event(const EventKey<T>& key, const OperationOptions& options = {}) {
    return event<T>(key.name(), options);
  }
  /// Starts to wait for an event, until the timeout.
  template <class T = boost::json::value>
  [[nodiscard]] Operation<std::optional<Event<T>>> start_event(
      std::string_view key, std::chrono::milliseconds timeout,
      const OperationOptions& options = {}) {
    const boost::json::object arguments{
        {"key", key}, {"timeout", detail::bounded_duration_text(timeout)}, {"on_timeout", "go_on"}};
    return {*replay_, add_wait<T>(arguments, options), &detail::event_or_timeout_in<T>};
  }
  /// Starts to wait for an event, without a time limit.
  template <class T = boost::json::value>
  [[nodiscard]] Operation<Event<T>> start_event(std::string_view key,
                                                const OperationOptions& options = {}) {
    const boost::json::object arguments{{"key", key}, {"on_timeout", "go_on"}};
    return {*replay_, add_wait<T>(arguments, options), &detail::event_in_result<T>};
  }

  /// Waits for the oldest event with any of these keys. Returns nothing after the timeout.
  std::optional<KeyedEvent> any_event(const std::vector<std::string>& keys,
                                      std::chrono::milliseconds timeout,
                                      const OperationOptions& options = {});
  /// Waits for it without a time limit.
  KeyedEvent any_event(const std::vector<std::string>& keys, const OperationOptions& options = {});
  /// Starts to wait for an event with any of these keys, until the timeout.
  [[nodiscard]] Operation<std::optional<KeyedEvent>> start_any_event(
      const std::vector<std::string>& keys, std::chrono::milliseconds timeout,
      const OperationOptions& options = {});
  /// Starts to wait for it without a time limit.
  [[nodiscard]] Operation<KeyedEvent> start_any_event(const std::vector<std::string>& keys,
                                                      const OperationOptions& options = {});

  /// Waits for a batch of events with these keys, oldest first. It is empty after its timeout:
  /// `flow.events({"row"}, {.limit = 100, .linger = 1s})`.
  std::vector<KeyedEvent> events(const std::vector<std::string>& keys, const EventBatch& batch,
                                 const OperationOptions& options = {});
  /// Starts to wait for a batch of events.
  [[nodiscard]] Operation<std::vector<KeyedEvent>> start_events(
      const std::vector<std::string>& keys, const EventBatch& batch,
      const OperationOptions& options = {});

  /// Sends an event to an instance of a workflow function of this plugin, as Client::send does, and
  /// returns the event's id. A rollback does not take the event back.
  template <auto Function, class T = boost::json::value>
  requires(!std::is_member_function_pointer_v<decltype(Function)>) std::string
      send(std::string_view instance, std::string_view key, const T& data = {},
           const FlowSendOptions& options = {}) {
    return send(type_of<detail::WorkflowStep<Function>>(), instance, key, data, options);
  }
  /// The same with a typed key: `flow.send<layer>("alps", dirty, {.x = 1, .y = 2})`.
  template <auto Function, class T, class Given = T>
  std::string send(std::string_view instance, const EventKey<T>& key, const Given& data = {},
                   const FlowSendOptions& options = {}) {
    return send(type_of<detail::WorkflowStep<Function>>(), instance, key, data, options);
  }
  /// The same for a workflow function of any plugin or worker.
  template <class T, class Given = T>
  std::string send(std::string_view function, std::string_view instance, const EventKey<T>& key,
                   const Given& data = {}, const FlowSendOptions& options = {}) {
    return send(function, instance, key.name(), detail::as_arguments<T>(data), options);
  }
  /// Sends a request to an instance of a class of this plugin, and does not await the reply:
  /// `flow.send<&Wallet::top_up>("ada", {.cents = 500})`.
  template <auto Method, class Given = detail::ArgumentsOf<Method>>
  requires std::is_member_function_pointer_v<decltype(Method)> std::string send(
      std::string_view instance, const Given& arguments = {}, const FlowSendOptions& options = {}) {
    const auto [name, key] = names_of<Method>();
    return send(name, instance, key, as<detail::MethodStep<Method>>(arguments), options);
  }
  /// Sends to an instance of any workflow function or class. In a method, a send is no operation:
  /// it is committed with the state, or not at all, and returns only the id that it was given.
  template <class T = boost::json::value>
  std::string send(std::string_view function, std::string_view instance, std::string_view key,
                   const T& data = {}, const FlowSendOptions& options = {}) {
    if constexpr (std::is_null_pointer_v<T> || std::is_same_v<T, boost::json::array> ||
                  std::is_convertible_v<const T&, std::string_view>) {
      return send(function, instance, key, JsonText(value_text(data)).value(), options);
    } else {
      boost::json::object others = address(function, instance, key);
      if (!options.id.empty()) others["id"] = options.id;
      if (options.delay.count() > 0) others["delay"] = detail::bounded_duration_text(options.delay);
      return add_send(detail::any_arguments("data", data, others), options);
    }
  }

  /// Sends a request to an instance of a class of this plugin, and returns the reply. A refusal
  /// throws StepFailed. The options are `id` and `compensate`. A method cannot call.
  template <auto Method, class Given = detail::ArgumentsOf<Method>>
  auto call(std::string_view instance, const Given& arguments = {},
            const OperationOptions& options = {}) {
    return start_call<Method>(instance, arguments, options).get();
  }
  /// Calls an instance of any class. The data is a JSON object or a described struct.
  template <class Output = boost::json::value, class Data = boost::json::object>
  Output call(std::string_view name, std::string_view instance, std::string_view key,
              const Data& data = {}, const OperationOptions& options = {}) {
    return start_call<Output>(name, instance, key, data, options).get();
  }
  /// Starts a call of an instance of a class of this plugin.
  template <auto Method, class Output = typename detail::MethodStep<Method>::Output,
            class Given = detail::ArgumentsOf<Method>>
  [[nodiscard]] Operation<Output> start_call(std::string_view instance, const Given& arguments = {},
                                             const OperationOptions& options = {}) {
    const auto [name, key] = names_of<Method>();
    return {
        *replay_,
        add_call(address(name, instance, key), as<detail::MethodStep<Method>>(arguments), options),
        &detail::output_in<Output, true>};
  }
  /// Starts a call of an instance of any class.
  template <class Output = boost::json::value, class Data = boost::json::object>
  [[nodiscard]] Operation<Output> start_call(std::string_view name, std::string_view instance,
                                             std::string_view key, const Data& data = {},
                                             const OperationOptions& options = {}) {
    return {*replay_, add_call(address(name, instance, key), data, options),
            &detail::output_in<Output>};
  }
  /// Makes the option `compensate` from a request to an instance of a class of this plugin.
  template <auto Method, class Given = detail::ArgumentsOf<Method>>
  [[nodiscard]] Compensation compensating_call(std::string_view instance,
                                               const Given& arguments = {}) {
    const auto [name, key] = names_of<Method>();
    return compensating_call(name, instance, key, as<detail::MethodStep<Method>>(arguments));
  }
  /// Makes it from a request to an instance of any class.
  template <class Data = boost::json::object>
  [[nodiscard]] Compensation compensating_call(std::string_view name, std::string_view instance,
                                               std::string_view key, const Data& data = {}) {
    return requests_.compensation(
        detail::call_type, detail::any_arguments("data", data, address(name, instance, key)), {});
  }

  /// Deletes the instance's state when this method succeeds. A later change of a member is a bug.
  void clear_state() { requests_.clear_state(); }

  /// Publishes a message whose type is described with STEPD_MESSAGE, and returns its id.
  template <detail::DescribedMessage Message>
  std::string publish(const Message& message, const FlowPublishOptions& options = {}) {
    return publish(detail::message_type<Message>, message, options);
  }
  /// Publishes a message of any type. The body is a JSON object or a described struct.
  template <class Body = boost::json::object>
  std::string publish(std::string_view type, const Body& body = {},
                      const FlowPublishOptions& options = {}) {
    boost::json::object others{{"type", type}};
    if (!options.correlation.empty()) others["correlation"] = options.correlation;
    if (!options.to.empty()) others["to"] = options.to;
    if (!options.id.empty()) others["id"] = options.id;
    return create("message.publish", detail::any_arguments("body", body, others),
                  {.id = options.operation_id});
  }

  /// Submits an independent job and returns its id. A rollback leaves that job alone. `job` is a
  /// job document, such as client::Job::json() returns. The only option is `id`.
  std::string submit(const boost::json::object& job, const OperationOptions& options = {});
  /// Submits a workflow function of this plugin. `fields` are further fields of the job:
  /// `flow.submit<remind>({.order = 42}, {{"delay", "3d"}})`.
  template <auto Function, class Given = detail::ArgumentsOf<Function>>
  std::string submit(const Given& arguments = {}, boost::json::object fields = {},
                     const OperationOptions& options = {}) {
    if (fields.contains("workflow") || fields.contains("args")) {
      replay_->fail("bad_operation", "flow.submit<function> sets workflow and args; remove them");
    }
    using S = detail::WorkflowStep<Function>;
    fields["workflow"] = type_of<S>();
    return create(detail::submit_type,
                  detail::any_arguments("args", as<S>(arguments), escaped(fields)), options);
  }

  /// Runs a step class of this plugin once when the function has ended, however it ends, after its
  /// compensations. The step that was deferred last runs first.
  template <detail::StepClass S, class Given = typename S::Arguments>
  void defer(const Given& arguments = {}, const OperationOptions& options = {}) {
    defer(type_of<S>(), as<S>(arguments), options);
  }
  /// Defers a step function of this plugin.
  template <auto Function, class Given = detail::ArgumentsOf<Function>>
  void defer(const Given& arguments = {}, const OperationOptions& options = {}) {
    defer<detail::FunctionStep<Function>>(arguments, options);
  }
  /// Defers any step type.
  template <class Arguments = boost::json::object>
  void defer(std::string_view type, const Arguments& arguments = {},
             const OperationOptions& options = {}) {
    requests_.defer(type, detail::any_arguments(arguments), options);
  }

  /// Sets a value that clients can read, of at most 64 KiB as JSON. It is committed when the
  /// function next waits or ends.
  template <class T = boost::json::value>
  void set(std::string_view name, const T& value) {
    requests_.set(std::string(name), [&] { return value_text(value); });
  }

  /// Removes a value, if there is one of this name.
  void unset(std::string_view name) { requests_.unset(std::string(name)); }

  /// Answers the sender of an event, with at most 1 MiB as JSON. The reply is recorded when the
  /// function next waits or returns, or fails after a commit. The first reply to an event counts.
  template <class Data, class T = boost::json::value>
  void reply(const Event<Data>& received, const T& value) {
    reply(received.id, value);
  }
  /// Answers the sender of the event with this id.
  template <class T = boost::json::value>
  void reply(std::string_view id, const T& value) {
    requests_.reply(std::string(id), [&] { return value_text(value); });
  }

  /// Makes the sender's Client::reply throw client::Refused with the error's code and message. The
  /// error is a StepFailed, a StepInDoubt, or a Refused: `flow.reply_error(event, {"closed"})`.
  template <class Data, class Error = Refused>
  void reply_error(const Event<Data>& received, const Error& reason) {
    reply_error(received.id, reason);
  }
  /// Answers the sender of the event with this id with an error.
  template <class Error = Refused>
  void reply_error(std::string_view id, const Error& reason) {
    requests_.reply_error(std::string(id), reason.code, reason.message);
  }

  /// Lets the operations that have ended so far stand, whatever rolls the job back later. It is
  /// recorded when the function next waits or ends. Only the outermost function can commit.
  void commit() { requests_.commit(); }
  /// Returns true once the history is so long that the function should continue as new.
  [[nodiscard]] bool should_continue() { return replay_->should_continue(); }
  /// Commits, ends the instance's job, and starts its successor with these arguments and all unread
  /// events. It leaves the function as a wait does, by throwing Suspended.
  template <class Arguments = boost::json::object>
  [[noreturn]] void continue_as_new(const Arguments& arguments = {}) {
    if constexpr (detail::DescribedStruct<Arguments> && !std::is_same_v<Arguments, Nothing>) {
      require_own_arguments(typeid(Arguments));
    }
    requests_.continue_as_new([&] { return json_text(arguments); });
  }
  /// The same, checked by the compiler: `flow.continue_as_new<counter>({.count = count})`.
  template <auto Function, class Given = detail::ArgumentsOf<Function>>
  [[noreturn]] void continue_as_new(const Given& arguments = {}) {
    detail::WorkflowStep<Function>::require_signature();
    continue_as_new(as<detail::WorkflowStep<Function>>(arguments));
  }

  /// Waits for all operations and returns their outputs, with Nothing for void. Throws the error of
  /// the first one that fails; the others keep running.
  template <class... Outputs>
  std::tuple<Valued<Outputs>...> all(const Operation<Outputs>&... operations) {
    wait_for_all({operations.number_...});
    return {operations.output()...};
  }
  /// The same for a list.
  template <class Output>
  std::vector<Valued<Output>> all(const std::vector<Operation<Output>>& operations) {
    wait_for_all(numbers_of(operations));
    std::vector<Valued<Output>> outputs;
    outputs.reserve(operations.size());
    for (const auto& operation : operations) outputs.push_back(operation.output());
    return outputs;
  }

  /// Returns the output of the first operation that succeeds; `index()` tells which one it is. The
  /// others are cancelled or undone before it returns. If all fail, it throws the last error.
  template <class... Outputs>
  std::variant<Valued<Outputs>...> first(const Operation<Outputs>&... operations) {
    using Result = std::variant<Valued<Outputs>...>;
    const std::size_t winner = race({operations.number_...});
    return boost::mp11::mp_with_index<sizeof...(Outputs)>(winner, [&](auto index) {
      return Result(std::in_place_index<index>, std::get<index>(std::tie(operations...)).output());
    });
  }
  /// The same for a list, which must not be empty.
  template <class Output>
  Winner<Output> first(const std::vector<Operation<Output>>& operations) {
    const std::size_t winner = race(numbers_of(operations));
    return {winner, operations[winner].output()};
  }

  /// Waits until one of the operations is over, and returns the index of the one that was first.
  /// It cancels nothing and throws no failure: call `get()` for the result.
  template <class... Outputs>
  [[nodiscard]] std::size_t next(const Operation<Outputs>&... operations) {
    return index_of_next({operations.number_...});
  }
  /// The same for a list, which must not be empty.
  template <class Output>
  [[nodiscard]] std::size_t next(const std::vector<Operation<Output>>& operations) {
    return index_of_next(numbers_of(operations));
  }

  /// Makes the option `compensate` from a step class of this plugin. Its own options may be
  /// `retry`, `timeout` and `heartbeat`.
  template <detail::StepClass S, class Given = typename S::Arguments>
  [[nodiscard]] Compensation compensation(const Given& arguments = {},
                                          const OperationOptions& options = {}) {
    return compensation(type_of<S>(), as<S>(arguments), options);
  }
  /// Makes it from a step function of this plugin.
  template <auto Function, class Given = detail::ArgumentsOf<Function>>
  [[nodiscard]] Compensation compensation(const Given& arguments = {},
                                          const OperationOptions& options = {}) {
    return compensation<detail::FunctionStep<Function>>(arguments, options);
  }
  /// Makes it from any step type.
  template <class Arguments = boost::json::object>
  [[nodiscard]] Compensation compensation(std::string_view type, const Arguments& arguments = {},
                                          const OperationOptions& options = {}) {
    return requests_.compensation(type, detail::any_arguments(arguments), options);
  }

  /// Returns the time of the latest result, or at first that of the function's start.
  [[nodiscard]] std::chrono::sys_time<std::chrono::milliseconds> now() const {
    return std::chrono::sys_time<std::chrono::milliseconds>(
        std::chrono::milliseconds(replay_->now_ms()));
  }
  /// Returns a new UUID, the same in every replay. It can be guessed from the job's id.
  [[nodiscard]] std::string uuid() { return detail::uuid_of(next_seed()); }
  /// Returns a number from 0 up to but excluding 1, the same in every replay.
  [[nodiscard]] double random() {
    return static_cast<double>(detail::hash_of(next_seed()) >> 11U) * 0x1p-53;
  }
  /// Guards new code. It is false in a job that had passed this point before the code was deployed.
  [[nodiscard]] bool patched(std::string_view name) { return replay_->patched(std::string(name)); }
  /// Returns a placeholder, to be used as a whole string in a step's arguments. The step gets the
  /// secret's value there; the function never sees it.
  [[nodiscard]] std::string secret(std::string_view name) { return requests_.secret(name); }

  /// Returns the job's id. While a rerun replays what it has kept, that is the original job's.
  [[nodiscard]] std::string_view job_id() const {
    const detail::TurnOrigin* const origin = replay_->origin();
    return origin != nullptr ? origin->job : ids_.job;
  }
  /// Returns the id of the job that was submitted. It differs from job_id in a sub-workflow.
  [[nodiscard]] std::string_view outermost_job_id() const {
    return replay_->origin() != nullptr ? job_id() : ids_.outermost_job;
  }
  /// Like outermost_job_id, but the same through all resumes.
  [[nodiscard]] std::string_view first_job_id() const {
    const bool is_resumed = ids_.first_job != ids_.outermost_job;
    return is_resumed ? ids_.first_job : outermost_job_id();
  }
  /// Returns the name of the instance that Client::send has started the job for, or an empty text.
  [[nodiscard]] std::string_view instance() const { return replay_->instance(); }
  /// Returns the job's tenant.
  [[nodiscard]] std::string_view tenant() const { return ids_.tenant; }

  /// Logs like Context::debug, but not during a replay.
  void debug(std::string_view message, const boost::json::object& fields = {}) {
    if (replay_->is_live()) context_->debug(message, fields);
  }
  /// Logs like Context::info, but not during a replay.
  void info(std::string_view message, const boost::json::object& fields = {}) {
    if (replay_->is_live()) context_->info(message, fields);
  }
  /// Logs like Context::warning, but not during a replay.
  void warning(std::string_view message, const boost::json::object& fields = {}) {
    if (replay_->is_live()) context_->warning(message, fields);
  }
  /// Logs like Context::error, but not during a replay.
  void error(std::string_view message, const boost::json::object& fields = {}) {
    if (replay_->is_live()) context_->error(message, fields);
  }

 private:
  friend class detail::WorkflowCall;
  template <auto Function>
  friend struct detail::WorkflowStep;
  using Target = detail::FlowRequests::Target;

  template <class Output>
  [[nodiscard]] static std::vector<std::size_t> numbers_of(
      const std::vector<Operation<Output>>& operations) {
    std::vector<std::size_t> numbers;
    numbers.reserve(operations.size());
    for (const auto& operation : operations) numbers.push_back(operation.number_);
    return numbers;
  }

  template <class T>
  [[nodiscard]] static std::string value_text(const T& value) {
    if constexpr (std::is_null_pointer_v<T> || std::is_same_v<T, boost::json::array>) {
      return json_text(boost::json::value(value));
    } else if constexpr (std::is_convertible_v<const T&, std::string_view>) {
      return json_text(std::string(std::string_view(value)));
    } else {
      return json_text(value);
    }
  }

  template <class S>
  [[nodiscard]] std::string_view type_of() {
    if constexpr (requires { S::require_signature(); }) S::require_signature();
    return requests_.registered_type(&detail::type_key<S>, typeid(S));
  }

  template <class S, class Given>
  [[nodiscard]] static decltype(auto) as(const Given& arguments) {
    return detail::as_arguments<typename S::Arguments>(arguments);
  }

  /// Returns the name of a method's class, and its key.
  template <auto Method>
  [[nodiscard]] std::pair<std::string_view, std::string_view> names_of() {
    const std::string_view type = type_of<detail::MethodStep<Method>>();
    const std::size_t dot = type.rfind('.');
    return {type.substr(0, dot), type.substr(dot + 1)};
  }

  [[nodiscard]] static boost::json::object address(std::string_view function,
                                                   std::string_view instance,
                                                   std::string_view key) {
    return {{"function", function}, {"instance", instance}, {"key", key}};
  }

  [[nodiscard]] std::string add_send(const detail::AnyArguments& arguments,
                                     const FlowSendOptions& options);

  template <class Data>
  [[nodiscard]] std::size_t add_call(const boost::json::object& to, const Data& data,
                                     const OperationOptions& options) {
    return requests_.start(Target::step, detail::call_type, detail::any_arguments("data", data, to),
                           options);
  }

  template <class Arguments>
  [[nodiscard]] std::size_t add(Target target, std::string_view type, const Arguments& arguments,
                                const OperationOptions& options) {
    return requests_.start(target, type, detail::any_arguments(arguments), options);
  }

  template <class Item>
  [[nodiscard]] std::size_t add_map(Target target, std::string_view type,
                                    const std::vector<Item>& items, const MapOptions& options) {
    constexpr std::size_t items_max = 100'000;
    if (items.size() > items_max) {
      replay_->fail("bad_operation", "the map of " + std::string(type) + " has " +
                                         std::to_string(items.size()) +
                                         " items; divide them into maps of at most 100000");
    }
    return requests_.start(target, type, detail::any_arguments("items", items, {}),
                           {.id = options.id,
                            .retry = options.retry,
                            .timeout = options.timeout,
                            .heartbeat = options.heartbeat,
                            .within = options.within,
                            .runs_on = options.runs_on},
                           options.parallel);
  }

  template <class Run, class Output = std::invoke_result_t<Run>>
  Output run_from(const std::source_location& caller, const Run& run) {
    if constexpr (std::is_default_constructible_v<Valued<Output>>) {
      if (replay_->cancellation().is_in_destructor(caller)) {
        if constexpr (std::is_void_v<Output>) {
          return cleanup(run);
        } else {
          Output output{};
          cleanup([&] { output = run(); });
          return output;
        }
      }
    }
    return run();
  }

  /// Call it in a catch block. A bug stops the turn at once, so that nothing runs after it.
  void keep_error_of_cleanup() noexcept;

  template <class T>
  [[nodiscard]] std::size_t add_wait(const boost::json::object& arguments,
                                     const OperationOptions& options) {
    const std::size_t number = add(Target::step, "wait.event", arguments, options);
    replay_->event_wait(number).misfit = &detail::misfit_of_event<T>;
    return number;
  }

  [[nodiscard]] std::size_t add_multi_wait(const std::vector<std::string>& keys,
                                           const EventBatch& batch,
                                           const OperationOptions& options);

  [[nodiscard]] std::string create(std::string_view type, const detail::AnyArguments& arguments,
                                   const OperationOptions& options);

  [[nodiscard]] boost::json::object escaped(const boost::json::object& job) try {
    return detail::escaped_job(job);
  } catch (const BadValue& error) {
    replay_->fail("bad_operation", std::string("flow.submit cannot send its job: ") + error.what());
  }

  /// The successor could not read another struct, and the instance would stop.
  void require_own_arguments(const std::type_info& given);

  void renew(std::vector<std::size_t>& numbers) {
    for (std::size_t& number : numbers) number = replay_->renewed(number);
  }

  [[nodiscard]] std::size_t index_of_next(std::vector<std::size_t> numbers);

  void wait_for_all(std::vector<std::size_t> numbers);

  /// Returns the winner's position in the list.
  [[nodiscard]] std::size_t race(std::vector<std::size_t> numbers);

  [[nodiscard]] std::string next_seed();

  Context* context_;  // It may be used only while the function is live.
  detail::FunctionIds ids_;
  detail::Replay* replay_;
  detail::FlowRequests requests_;
  std::exception_ptr cleanup_error_;
  const std::type_info* own_arguments_ = nullptr;  // It is null unless they are a struct.
};

#if STEPD_DEFINITIONS

STEPD_INLINE Flow::Flow(Context& context, detail::Replay& replay, const detail::PluginSteps& steps)
    : context_(&context),
      ids_(context.facts()),
      replay_(&replay),
      requests_(context, replay, steps) {}

STEPD_INLINE Operation<void> Flow::start_sleep(std::chrono::milliseconds duration,
                                               const OperationOptions& options) {
  return start<void>("wait.sleep", {{"time", detail::bounded_duration_text(duration)}}, options);
}

STEPD_INLINE std::string Flow::submit(const boost::json::object& job,
                                      const OperationOptions& options) {
  return create(detail::submit_type, detail::any_arguments(escaped(job)), options);
}

STEPD_INLINE std::string Flow::add_send(const detail::AnyArguments& arguments,
                                        const FlowSendOptions& options) {
  if (requests_.is_method()) {
    requests_.add_send(arguments);
    return options.id;
  }
  if (options.delay.count() > 0) {
    replay_->fail("bad_operation", "only a method can send with a delay; call flow.sleep first");
  }
  return create(detail::send_type, arguments, {.id = options.operation_id});
}

STEPD_INLINE void Flow::keep_error_of_cleanup() noexcept {
  const auto keep = [this] {
    if (!cleanup_error_) cleanup_error_ = std::current_exception();
  };
  if (replay_->has_stopped()) return;
  try {
    throw;
  } catch (const Cancelled&) {
    return;  // The function's next operation raises it again.
  } catch (const Suspended&) {
    return;  // The callback has continued as new.
  } catch (const StepFailed&) {
    keep();
  } catch (const StepInDoubt&) {
    keep();
  } catch (const Refused&) {
    keep();
  } catch (const Failed&) {
    keep();
  } catch (const std::exception& error) {
    replay_->stop({"exception", detail::thrown_type() + ": " + error.what()});
  } catch (...) {
    replay_->stop({"exception", detail::thrown_type() + " has left flow.cleanup"});
  }
}

STEPD_INLINE std::size_t Flow::add_multi_wait(const std::vector<std::string>& keys,
                                              const EventBatch& batch,
                                              const OperationOptions& options) {
  constexpr std::size_t keys_max = 100;
  constexpr std::size_t limit_max = 1000;
  if (keys.empty() || keys.size() > keys_max || batch.limit == 0 || batch.limit > limit_max) {
    replay_->fail("bad_operation", "a wait has " + std::to_string(keys.size()) +
                                       " keys and the limit " + std::to_string(batch.limit) +
                                       "; pass 1 to 100 keys, and a limit from 1 to 1000");
  }
  boost::json::object arguments{{"limit", batch.limit}};
  arguments["keys"] = boost::json::array(keys.begin(), keys.end());
  if (batch.linger.count() > 0) arguments["linger"] = detail::bounded_duration_text(batch.linger);
  if (batch.timeout) arguments["timeout"] = detail::bounded_duration_text(*batch.timeout);
  return add(Target::step, detail::multi_wait_type, arguments, options);
}

STEPD_INLINE std::string Flow::create(std::string_view type, const detail::AnyArguments& arguments,
                                      const OperationOptions& options) {
  using Output = detail::CreatedId;
  const std::size_t number = requests_.start(Target::step, type, arguments, options);
  return Operation<Output>(*replay_, number, &detail::output_in<Output, true>).get().id;
}

STEPD_INLINE void Flow::require_own_arguments(const std::type_info& given) {
  if (own_arguments_ == nullptr || *own_arguments_ == given) return;
  replay_->fail("bad_operation", "flow.continue_as_new has a " + detail::type_name(given.name()) +
                                     "; pass the function's own " +
                                     detail::type_name(own_arguments_->name()));
}

STEPD_INLINE std::size_t Flow::index_of_next(std::vector<std::size_t> numbers) {
  if (numbers.empty()) {
    replay_->fail("bad_operation", "next() has an empty list; give it at least one operation");
  }
  renew(numbers);
  return static_cast<std::size_t>(std::ranges::find(numbers, replay_->wait_for_next(numbers)) -
                                  numbers.begin());
}

STEPD_INLINE void Flow::wait_for_all(std::vector<std::size_t> numbers) {
  renew(numbers);
  if (!numbers.empty()) detail::require_success(*replay_, replay_->wait(numbers, false));
}

STEPD_INLINE std::size_t Flow::race(std::vector<std::size_t> numbers) {
  if (numbers.empty()) {
    replay_->fail("bad_operation", "first() has an empty list; give it at least one operation");
  }
  renew(numbers);
  for (const std::size_t number : numbers) replay_->enter_race(number);
  std::size_t winner = 0;
  while (true) {
    winner = replay_->wait(numbers, true);
    detail::require_success(*replay_, winner);
    const std::size_t replacement = replay_->replacement_of(winner);
    if (replacement == winner) break;
    std::replace(numbers.begin(), numbers.end(), winner, replacement);
  }
  replay_->discard_losers(numbers, winner);
  return static_cast<std::size_t>(std::find(numbers.begin(), numbers.end(), winner) -
                                  numbers.begin());
}

STEPD_INLINE std::optional<KeyedEvent> Flow::any_event(const std::vector<std::string>& keys,
                                                       std::chrono::milliseconds timeout,
                                                       const OperationOptions& options) {
  return start_any_event(keys, timeout, options).get();
}

STEPD_INLINE KeyedEvent Flow::any_event(const std::vector<std::string>& keys,
                                        const OperationOptions& options) {
  return start_any_event(keys, options).get();
}

STEPD_INLINE Operation<std::optional<KeyedEvent>> Flow::start_any_event(
    const std::vector<std::string>& keys, std::chrono::milliseconds timeout,
    const OperationOptions& options) {
  return {*replay_, add_multi_wait(keys, {.limit = 1, .timeout = timeout}, options),
          &detail::first_event_or_timeout_in};
}

STEPD_INLINE Operation<KeyedEvent> Flow::start_any_event(const std::vector<std::string>& keys,
                                                         const OperationOptions& options) {
  return {*replay_, add_multi_wait(keys, {.limit = 1}, options), &detail::first_event_in_result};
}

STEPD_INLINE std::vector<KeyedEvent> Flow::events(const std::vector<std::string>& keys,
                                                  const EventBatch& batch,
                                                  const OperationOptions& options) {
  return start_events(keys, batch, options).get();
}

STEPD_INLINE Operation<std::vector<KeyedEvent>> Flow::start_events(
    const std::vector<std::string>& keys, const EventBatch& batch,
    const OperationOptions& options) {
  return {*replay_, add_multi_wait(keys, batch, options), &detail::events_in_result};
}

STEPD_INLINE std::string Flow::next_seed() {
  const detail::TurnOrigin* const origin = replay_->origin();
  const std::string& key = origin != nullptr ? origin->idempotency_key : ids_.idempotency_key;
  return key + "/" + std::to_string(replay_->draw());
}

#endif

}  // namespace stepd
