#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <stepd/context.hpp>
#include <stepd/separate_compilation.hpp>
#include <stepd/workflow/argument_fit.hpp>
#include <stepd/workflow/digest.hpp>
#include <stepd/workflow/operation.hpp>
#include <stepd/workflow/operation_fields.hpp>
#include <stepd/workflow/replay.hpp>
#include <string>
#include <string_view>
#include <typeinfo>
#include <vector>

namespace stepd::detail {

/// Refers to arguments of any type. `write` returns their JSON, or throws BadValue.
struct AnyArguments {
  std::function<std::string()> write;
  std::function<void(ArgumentFit&)> inspect;
};

template <class T>
[[nodiscard]] AnyArguments any_arguments(const T& value) {
  return {[&value] { return json_text(value); },
          [&value](ArgumentFit& fit) { fit.inspect(value, {}); }};
}

/// The arguments are the field `name` with this value, followed by `others`.
template <class T>
[[nodiscard]] AnyArguments any_arguments(const char* name, const T& value,
                                         const boost::json::object& others) {
  return {[name, &value, &others] {
            std::string json = "{";
            append_field(json, name, json_text(value));
            return json + (others.empty() ? "" : ",") + text_of_value(others).substr(1);
          },
          [name, &value](ArgumentFit& fit) { fit.inspect(value, ValuePath(ValuePath(), name)); }};
}

/// Checks and encodes what a function asks of the host: operations, deferred steps,
/// values, replies, and a method's state and sends. Only the function's thread may call it.
class FlowRequests final {
 public:
  enum class Target : std::uint8_t { step, workflow };

  FlowRequests(Context& context, Replay& replay, const PluginSteps& steps);

  [[nodiscard]] std::string_view registered_type(const char* key, const std::type_info& step);

  /// Starts an operation, or finds it in the history. Returns its number. With `parallel`, it is a
  /// map over the `items` of its arguments.
  [[nodiscard]] std::size_t start(Target target, std::string_view type, const AnyArguments& given,
                                  const OperationOptions& options,
                                  std::optional<std::size_t> parallel = {});

  [[nodiscard]] Compensation compensation(std::string_view type, const AnyArguments& given,
                                          const OperationOptions& options);

  void defer(std::string_view type, const AnyArguments& given, const OperationOptions& options);

  void set(const std::string& name, const std::function<std::string()>& write);

  void unset(const std::string& name);

  void reply(const std::string& id, const std::function<std::string()>& write);
  void reply_error(const std::string& id, const std::string& code, const std::string& message);

  void commit();
  void commit_results();

  void begin_method() { is_method_ = true; }
  [[nodiscard]] bool is_method() const { return is_method_; }

  /// Adds to the sends that are committed with a method's state.
  void add_send(const AnyArguments& send);
  void clear_state();
  void write_state_with(std::function<std::string()> write);
  /// Takes the state that a method has left, unless it has cleared that.
  void end_method();

  [[noreturn]] void continue_as_new(const std::function<std::string()>& write);

  [[nodiscard]] std::string secret(std::string_view name);
  [[nodiscard]] bool contains_secret(std::string_view json) const;

  /// Call it when the host has recorded the last answer of a function that goes on.
  void advance();

  /// Adds the values, the commit, the error replies and the deferred steps to an answer that is
  /// still open.
  void append_to(std::string& answer) const;
  /// Returns the open answer of a function that has returned, with a method's state and sends.
  [[nodiscard]] std::string with_state(std::string answer) const;
  /// Returns the open answer of a turn that does not fail, with all replies.
  [[nodiscard]] std::string with_replies(std::string answer);
  /// A turn that fails delivers only the replies before its last commit.
  [[nodiscard]] std::string with_committed_replies(std::string answer) const;

 private:
  using Counts = std::map<std::string, std::size_t>;

  [[noreturn]] void refuse(std::string message);
  void require_function(const char* call, const char* remedy);
  /// Returns the fields of an operation's options, each after a comma.
  [[nodiscard]] std::string settings_of(Target target, std::string_view type,
                                        const std::string& name,
                                        const OperationArguments& arguments,
                                        const OperationOptions& options);
  /// Returns the key of the wait.event that the history has in place of this multi-wait, if it has
  /// one. Its result does not name the key, so that is found by the digest.
  [[nodiscard]] std::optional<std::string> recorded_key(const AnyArguments& given);
  /// As in arguments, the order of fields and those that are null do not count.
  void note_answer(const std::string& id, const std::function<std::string()>& write,
                   const std::string* code);
  /// A recorded turn has already delivered the replies that a replay makes again. `code` is that of
  /// an error reply, or null.
  void add_reply(const std::string& id, const std::function<std::string()>& write,
                 const std::string* code);
  [[nodiscard]] JsonText checked_value(const std::string& what, const std::string& name,
                                       const std::function<std::string()>& write);
  /// A value that is too large counts as 0. In an instance, the host removes it with a notice.
  [[nodiscard]] static std::size_t counted_bytes(const std::string& name, const JsonText& value);
  void remove_value(const std::string& name);
  [[nodiscard]] std::string runs_on_field(const OperationOptions& options, std::string_view type);
  /// The daemon refuses a label for its own steps, so that of a definition counts only on a worker.
  [[nodiscard]] std::string defined_label(std::string_view type) const;
  [[nodiscard]] static bool has_control_character(std::string_view text);
  [[nodiscard]] std::string next_name(Counts& counts, std::string_view type, const std::string& id);
  [[nodiscard]] OperationArguments written(const char* kind, std::string_view name,
                                           const AnyArguments& given);
  [[nodiscard]] static std::string subject_of(Target target, std::string_view type);
  [[nodiscard]] static std::string digest_of(const std::string& subject,
                                             const OperationArguments& arguments,
                                             const std::string& id);
  [[nodiscard]] static std::string request_of(const std::string& name, const std::string& digest,
                                              const std::string& fields);
  [[nodiscard]] std::string map_field(const std::string& name, const OperationArguments& items,
                                      std::size_t parallel);
  void check_submit(const std::string& name, const OperationArguments& job,
                    const std::string& settings);
  /// The host may have added a schema's defaults to its record, so there are two ways to fit.
  [[nodiscard]] bool fits(const std::string& subject, const AnyArguments& given,
                          const JsonText& record, const std::string& digest) const;
  [[nodiscard]] static std::vector<std::string> keys_in(const OperationArguments& wait);

  Context* context_;
  Replay* replay_;
  const PluginSteps* steps_;
  std::string secret_marker_;
  Counts counts_;  // These count operations without an id, by type.
  Counts deferred_counts_;
  std::set<std::string> deferred_names_;
  std::string deferred_;
  std::size_t deferred_before_ = 0;
  JsonFields values_;
  JsonFields replies_;  // These have come after the last commit.
  JsonFields committed_replies_;
  JsonFields error_replies_;
  std::optional<std::size_t> committed_results_;
  std::set<std::string> unset_;
  std::size_t values_bytes_ = 0;
  bool is_method_ = false;
  std::function<std::string()> write_state_;
  std::optional<JsonText> state_;  // Until the method ends, it is the state that it has cleared.
  std::vector<JsonText> sends_;
};

}  // namespace stepd::detail

#if STEPD_DEFINITIONS
#include <stepd/workflow/requests_definitions.hpp>
#endif
