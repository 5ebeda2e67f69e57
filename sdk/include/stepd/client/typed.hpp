/// Names a step or a workflow together with the types of its arguments and its output, so that an
/// application can start it without linking its code. This header needs C++20.
///
///     inline constexpr stepd::client::Task<Order, Receipt> charge{"shop.charge"};
///
///     const auto job = client.start(charge, {.order = 7}, "order-7");
///     const Receipt receipt = charge.output_of(client.wait(job.id));
#pragma once

#include <algorithm>
#include <boost/json.hpp>
#include <stepd/client/answers.hpp>
#include <stepd/client/errors.hpp>
#include <stepd/client/job.hpp>
#include <stepd/event.hpp>
#include <stepd/json_reader.hpp>
#include <stepd/json_writer.hpp>
#include <stepd/nothing.hpp>
#include <stepd/stored_state.hpp>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

namespace stepd::client {
namespace detail {

/// Says whether stepd could take a part of the value for a reference.
[[nodiscard]] inline bool has_dollar_key(const boost::json::value& value) {
  if (value.is_array()) return std::ranges::any_of(value.get_array(), has_dollar_key);
  return value.is_object() && std::ranges::any_of(value.get_object(), [](const auto& field) {
           return field.key().starts_with('$') || has_dollar_key(field.value());
         });
}

/// Wraps what looks like a reference, so that a step receives it as data.
[[nodiscard]] inline boost::json::object escaped(boost::json::object args) {
  if (std::ranges::any_of(args, [](const auto& field) { return field.key().starts_with('$'); })) {
    return stepd::detail::marked("$literal", std::move(args), stepd::detail::verbatim_mark);
  }
  for (auto& field : args) {
    if (!has_dollar_key(field.value())) continue;
    field.value() =
        stepd::detail::marked("$literal", std::move(field.value()), stepd::detail::verbatim_mark);
  }
  return args;
}

/// Throws Error if the JSON does not fit the type. `subject` names it in the message.
template <class T>
[[nodiscard]] T read_as(const std::string& json, const stepd::detail::ReadRules& rules,
                        const std::string& subject, const std::string& job = {}) {
  try {
    return stepd::detail::JsonReader(rules).from_text<T>(json);
  } catch (const BadValue& error) {
    throw Error(
        Refusal::own("bad_result", subject + " does not fit its type: " + error.what(), job));
  }
}

/// What Task, Workflow and Method have in common.
template <class ArgumentsType, class OutputType>
class Signature {
 public:
  using Arguments = Valued<ArgumentsType>;
  using Output = OutputType;

  /// `name` must outlive this object, as a string literal does.
  constexpr explicit Signature(std::string_view name) : name_(name) {}

  /// Returns the output of a job that has succeeded. Throws WrongState with the error of any other
  /// job, and Error if the output does not fit the type.
  Output output_of(const JobRecord& job) const {
    if (!job.succeeded()) {
      const auto error = job.error();
      throw WrongState(Refusal::own(
          "not_succeeded",
          "job " + job.id() + " has no output: it is " + job.state() +
              (error ? " (" + error->code + ": " + error->message + ")" : "; wait for it first"),
          job.id()));
    }
    if constexpr (!std::is_void_v<Output>) {
      return read_as<Output>(text_of(job.output()), stepd::detail::rules_of_earlier_output,
                             "the output of job " + job.id(), job.id());
    }
  }

 protected:
  [[nodiscard]] std::string_view name() const { return name_; }

  [[nodiscard]] boost::json::object args_of(const Arguments& arguments) const {
    try {
      boost::json::value json = JsonText(json_text(arguments)).value();
      if (json.is_object()) return std::move(json.get_object());
      throw BadValue("", "must be a described struct or a JSON object");
    } catch (const BadValue& error) {
      throw Refused(Refusal::own("bad_arguments", "the arguments of " + std::string(name_) +
                                                      " cannot be sent: " + error.what()));
    }
  }

 private:
  std::string_view name_;
};

}  // namespace detail

/// A step type of any plugin or worker, which runs as a job of its own.
template <class ArgumentsType = void, class OutputType = void>
class Task : public detail::Signature<ArgumentsType, OutputType> {
 public:
  using detail::Signature<ArgumentsType, OutputType>::Signature;

  /// Returns a job whose one step has the id "task". The arguments are data, never references.
  [[nodiscard]] Job job(const Valued<ArgumentsType>& arguments = {}) const {
    return Job(this->name()).step("task", this->name(), detail::escaped(this->args_of(arguments)));
  }
};

/// A workflow function of any plugin or worker, or a stored workflow.
template <class ArgumentsType = void, class OutputType = void>
class Workflow : public detail::Signature<ArgumentsType, OutputType> {
 public:
  using detail::Signature<ArgumentsType, OutputType>::Signature;

  /// Returns a job that runs it.
  [[nodiscard]] Job job(const Valued<ArgumentsType>& arguments = {}) const {
    return Job::workflow(this->name(), this->args_of(arguments));
  }
};

/// A method of a class of instances, for Client::send, Client::reply and Client::call.
template <class ArgumentsType = void, class OutputType = void>
class Method : public detail::Signature<ArgumentsType, OutputType> {
 public:
  using Reply = Valued<OutputType>;  ///< This is what the method returns.

  /// Both texts must outlive this object: `{"shop.wallet", "buy"}`.
  constexpr Method(std::string_view class_name, std::string_view key)
      : detail::Signature<ArgumentsType, OutputType>(class_name), key_(key) {}

  /// Returns the name of its class.
  [[nodiscard]] std::string class_name() const { return std::string(this->name()); }
  /// Returns its key within the class.
  [[nodiscard]] std::string key() const { return std::string(key_); }
  /// Returns the data of a request. Throws Refused if JSON cannot hold the arguments.
  [[nodiscard]] boost::json::value data(const Valued<ArgumentsType>& arguments) const {
    return this->args_of(arguments);
  }
  /// Converts a reply. Throws Error if it does not fit the type.
  [[nodiscard]] Reply reply_in([[maybe_unused]] const boost::json::value& value) const {
    if constexpr (std::is_void_v<OutputType>) {
      return {};
    } else {
      return detail::read_as<Reply>(detail::text_of(value), stepd::detail::rules_of_earlier_output,
                                    "the reply of " + class_name() + '.' + key());
    }
  }

 private:
  std::string_view key_;
};

/// A class of instances, for Client::instance. The struct may have only some fields of the state.
template <class StateType>
class InstanceClass {
 public:
  using State = StateType;  ///< This is the struct that the stored state is read into.

  /// `name` must outlive this object, as a string literal does.
  constexpr explicit InstanceClass(std::string_view name) : name_(name) {}

  /// Returns its name.
  [[nodiscard]] std::string name() const { return std::string(name_); }
  /// Converts the field `saved` of an instance. Throws Error if it does not fit the type.
  [[nodiscard]] State state_in(boost::json::object instance) const {
    const boost::json::value& saved = instance["saved"];
    const std::string json =
        saved.is_object() ? stepd::detail::migrated_state<State>(detail::text_of(saved)) : "{}";
    return detail::read_as<State>(json, stepd::detail::rules_of_own_record,
                                  "the state of this " + name());
  }

 private:
  std::string_view name_;
};

}  // namespace stepd::client
