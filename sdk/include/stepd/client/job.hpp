#pragma once

#include <array>
#include <boost/json.hpp>
#include <chrono>
#include <cstdint>
#include <ctime>
#include <stepd/client/errors.hpp>
#include <stepd/duration_text.hpp>
#include <stepd/json_text.hpp>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace stepd::client {
namespace detail {

[[nodiscard]] inline boost::json::value json_of(std::string_view text) {
  return boost::json::string(text);
}
[[nodiscard]] inline boost::json::value json_of(std::chrono::microseconds span) {
  return json_of(stepd::detail::duration_text(span));
}
/// RFC 3339, rounded up to a second.
[[nodiscard]] inline boost::json::value json_of(std::chrono::system_clock::time_point time) {
  const std::time_t seconds =
      std::chrono::system_clock::to_time_t(std::chrono::ceil<std::chrono::seconds>(time));
  std::tm utc{};
  std::array<char, 32> text{};
  gmtime_r(&seconds, &utc);
  return json_of(
      std::string_view(text.data(), std::strftime(text.data(), text.size(), "%FT%TZ", &utc)));
}

/// Boost.JSON would write 12.5 as 1.25E1, and so it would reach whoever a step sends it to.
[[nodiscard]] inline std::string text_of(const boost::json::value& value) {
  std::string text;
  stepd::detail::append_value(text, value);
  return text;
}

}  // namespace detail

/// In a step's args or a job's output: what is recorded at this JSON pointer, as
/// `/args/order` or `/steps/pay/output/receipt`.
[[nodiscard]] inline boost::json::value ref(std::string_view pointer) {
  return boost::json::object{{"$ref", pointer}};
}

/// In a step's args or a job's output: the value as it is, even where it looks like a reference.
[[nodiscard]] inline boost::json::value literal(boost::json::value value) {
  boost::json::object result;
  result["$literal"] = std::move(value);
  return result;
}

/// How often a step is tried, and what is waited in between. What is left out comes from the step
/// type.
class RetryPolicy {
 public:
  /// After so many attempts the step is given up.
  RetryPolicy& attempts_max(std::uint32_t count) { return set("attempts_max", count); }
  /// It is tried until it succeeds. No saga step may have this.
  RetryPolicy& unlimited() { return set("attempts_max", "unlimited"); }
  /// The wait after the first attempt.
  RetryPolicy& initial(std::chrono::microseconds span) {
    return set("initial", detail::json_of(span));
  }
  /// The longest wait.
  RetryPolicy& max(std::chrono::microseconds span) { return set("max", detail::json_of(span)); }
  /// Each wait is so many times the one before.
  RetryPolicy& multiplier(double factor) { return set("multiplier", factor); }
  /// The share of a wait that is left to chance, 0 to 1.
  RetryPolicy& jitter(double share) { return set("jitter", share); }

  /// As the job has it.
  [[nodiscard]] const boost::json::object& json() const { return json_; }

 private:
  RetryPolicy& set(std::string_view name, boost::json::value value) {
    json_[name] = std::move(value);
    return *this;
  }

  boost::json::object json_;
};

/// One step of a job, for those that need more than a name, a type and arguments.
class Step {
 public:
  /// `id` is its name in the job, `type` what a plugin offers: "bank.transfer_out".
  Step(std::string_view id, std::string_view type, boost::json::object args = {}) {
    json_["id"] = id;
    json_["step"] = type;
    if (!args.empty()) json_["args"] = std::move(args);
  }

  /// The steps that it comes directly after; none: it starts at once. Without this it comes after
  /// the step before it.
  Step& after(const std::vector<std::string>& ids) {
    return set("after", boost::json::value_from(ids));
  }
  /// The point of no return: once it has succeeded the job only goes forward.
  Step& pivot() { return set("pivot", true); }
  /// How often it is tried.
  Step& retry(const RetryPolicy& policy) { return set("retry", policy.json()); }
  /// How often its compensation is tried.
  Step& compensate_retry(const RetryPolicy& policy) {
    return set("compensate_retry", policy.json());
  }
  /// How long one call may take.
  Step& timeout(std::chrono::microseconds span) { return set("timeout", detail::json_of(span)); }
  /// How long a call may give no sign of life.
  Step& heartbeat(std::chrono::microseconds span) {
    return set("heartbeat", detail::json_of(span));
  }
  /// How long a call may go on without stepd or its database.
  Step& outage(std::chrono::microseconds span) { return set("outage", detail::json_of(span)); }
  /// How long one call of its compensation may take.
  Step& compensate_timeout(std::chrono::microseconds span) {
    return set("compensate_timeout", detail::json_of(span));
  }
  /// Only workers with this label run the step and its compensation.
  Step& runs_on(const std::string& label) { return set("runs_on", detail::json_of(label)); }

  /// As the job has it.
  [[nodiscard]] const boost::json::object& json() const { return json_; }

 private:
  Step& set(std::string_view name, boost::json::value value) {
    json_[name] = std::move(value);
    return *this;
  }

  boost::json::object json_;
};

/// A job to be submitted. It is a value: copy it, and change the copy.
class Job {
 public:
  /// `name` says what kind of job it is, for lists and filters.
  explicit Job(std::string_view name) { json_["name"] = name; }
  /// One that is JSON already, as a job file has it.
  explicit Job(boost::json::object job) : json_(std::move(job)) {}

  /// A job that runs a workflow function or a stored workflow: `Job::workflow("shop.order", args)`.
  [[nodiscard]] static Job workflow(std::string_view name, boost::json::object args = {}) {
    boost::json::object job;
    job["workflow"] = name;
    job["args"] = std::move(args);
    return Job(std::move(job));
  }

  /// The text of a job file.
  [[nodiscard]] static Job parse(std::string_view text) {
    try {
      boost::json::value value = JsonText(text).value();
      if (value.is_object()) return Job(std::move(value.get_object()));
    } catch (const BadValue& wrong) {
      throw Refused(
          Refusal::own("malformed_json", std::string("the job is no JSON: ") + wrong.what()));
    }
    throw Refused(Refusal::own("malformed_json", "the job is JSON, but no object"));
  }

  /// Names at most one job of the tenant: however often it is submitted, it is one job. Take what
  /// the business has for it, as "order-42".
  Job& key(std::string_view key) { return set("key", detail::json_of(key)); }
  /// What the job is about; steps refer to it: `ref("/args/order")`.
  Job& args(boost::json::object args) { return set("args", std::move(args)); }
  /// One more step.
  Job& step(std::string_view id, std::string_view type, boost::json::object args = {}) {
    return step(Step(id, type, std::move(args)));
  }
  /// One more step, with all that it may have.
  Job& step(const Step& step) {
    boost::json::value& steps = json_["steps"];
    if (!steps.is_array()) steps.emplace_array();
    steps.get_array().push_back(step.json());
    return *this;
  }
  /// The job's output, with references. Without it, that of the only last step.
  Job& output(boost::json::value output) { return set("output", std::move(output)); }
  /// The time that the job has; afterwards it is undone.
  Job& deadline(std::chrono::microseconds span) { return set("deadline", detail::json_of(span)); }
  /// -100 to 100, the higher the sooner. A point is worth 10 s of waiting.
  Job& priority(int priority) { return set("priority", priority); }
  /// The label applies to each step of a worker that names none itself.
  Job& runs_on(const std::string& label) { return set("runs_on", detail::json_of(label)); }
  /// The queue whose permit it needs before its first step. The queue must have been applied.
  Job& queue(std::string_view name) { return set("queue", detail::json_of(name)); }
  /// Adds a tag, by which a search finds the job. The value is a string, a number or a `ref`.
  Job& tag(std::string_view name, boost::json::value value) {
    boost::json::value& tags = json_["tags"];
    if (!tags.is_object()) tags.emplace_object();
    tags.get_object()[name] = std::move(value);
    return *this;
  }
  /// It starts this long after it was accepted. Not together with `run_at`.
  Job& delay(std::chrono::microseconds span) { return set("delay", detail::json_of(span)); }
  /// It starts at this RFC 3339 time, such as "2030-12-31T09:00:00+01:00".
  Job& run_at(std::string_view time) { return set("run_at", detail::json_of(time)); }
  /// It starts at this time, rounded up to a second.
  Job& run_at(std::chrono::system_clock::time_point time) {
    return set("run_at", detail::json_of(time));
  }
  /// Which build of a plugin it runs on: "compatible", "exact" or "latest".
  Job& pin(std::string_view pin) { return set("pin", detail::json_of(pin)); }
  /// Has no effect. stepd refuses a value other than "1.4".
  Job& defaults(std::string_view release) { return set("defaults", detail::json_of(release)); }
  /// When the key's last job has settled without success, run it anew instead of returning it.
  Job& rerun_unsuccessful() { return set("on_settled", "rerun_unsuccessful"); }
  /// With "key", the steps' idempotency keys derive from the job's key, which must never name other
  /// work. A job that is submitted again after a restore then has the same keys.
  Job& idempotency(std::string_view source) { return set("idempotency", detail::json_of(source)); }
  /// For a transaction: how long stepd waits for the submit before it asks the database (10 s).
  Job& check_after(std::chrono::microseconds span) {
    boost::json::value& transaction = json_["transaction"];
    if (!transaction.is_object()) transaction.emplace_object();
    transaction.get_object()["check_after"] = detail::json_of(span);
    return *this;
  }

  /// As a job file has it.
  [[nodiscard]] const boost::json::object& json() const { return json_; }

 private:
  Job& set(std::string_view name, boost::json::value value) {
    json_[name] = std::move(value);
    return *this;
  }

  boost::json::object json_;
};

}  // namespace stepd::client
