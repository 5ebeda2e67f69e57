#pragma once

#include <array>
#include <boost/json.hpp>
#include <chrono>
#include <cstdint>
#include <ctime>
#include <stepd/client/errors.hpp>
#include <stepd/duration_text.hpp>
#include <stepd/json_text.hpp>
#include <stepd/references.hpp>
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
[[nodiscard]] inline std::string text_of(const boost::json::value& value) try {
  return stepd::detail::text_of_value(value);
} catch (const BadValue& error) {
  throw Refused(Refusal::own("bad_reference", error.what()));
}

[[nodiscard]] inline boost::json::object as_sent(boost::json::object job,
                                                 bool is_scheduled = false) try {
  return stepd::detail::escaped_job(std::move(job), is_scheduled);
} catch (const BadValue& error) {
  throw Refused(Refusal::own("bad_reference", error.what()));
}

/// Marks the outermost objects in a part of the author's own document, so that they stay as
/// written.
inline void mark_as_written(boost::json::value& value) {
  if (auto* fields = value.if_object()) {
    (*fields)[stepd::detail::verbatim_mark] = stepd::detail::mark_value();
  } else if (auto* items = value.if_array()) {
    for (auto& item : *items) mark_as_written(item);
  }
}

/// Lets the references in the author's own document be written, wherever they stand.
inline void accept_references(boost::json::value& value) {
  if (auto* fields = value.if_object()) {
    fields->erase(stepd::detail::reference_mark);
    for (auto& field : *fields) accept_references(field.value());
  } else if (auto* items = value.if_array()) {
    for (auto& item : *items) accept_references(item);
  }
}

[[nodiscard]] inline boost::json::value reference(std::string_view name, boost::json::value value) {
  return stepd::detail::marked(name, std::move(value), stepd::detail::reference_mark);
}

}  // namespace detail

/// In a step's args or a job's output: what is recorded at this JSON pointer, as
/// `/args/order` or `/steps/pay/output/receipt`.
[[nodiscard]] inline boost::json::value ref(std::string_view pointer) {
  return detail::reference("$ref", detail::json_of(pointer));
}

/// The same, or `fallback` if nothing is there.
[[nodiscard]] inline boost::json::value ref(std::string_view pointer, boost::json::value fallback) {
  boost::json::value result = ref(pointer);
  result.get_object()["$default"] = std::move(fallback);
  return result;
}

/// In a step's args: the secret of this name, which stepd reads at each call and never records.
[[nodiscard]] inline boost::json::value secret(std::string_view name) {
  return detail::reference("$secret", detail::json_of(name));
}

/// The value of a CEL expression, such as `args.cents * 2`.
[[nodiscard]] inline boost::json::value cel(std::string_view expression) {
  return detail::reference("$cel", detail::json_of(expression));
}

/// A string with expressions inserted, such as `Bearer ${secret.bank}`.
[[nodiscard]] inline boost::json::value text(std::string_view pattern) {
  return detail::reference("$text", detail::json_of(pattern));
}

/// In a step's args or a job's output: the value as it is, even where it looks like a reference.
[[nodiscard]] inline boost::json::value literal(boost::json::value value) {
  return detail::reference("$literal", std::move(value));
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
  /// One that has the fields of a job file. Its references must come from `ref` and its like.
  explicit Job(boost::json::object job) : json_(std::move(job)) {}

  /// A job that runs a workflow function or a stored workflow: `Job::workflow("shop.order", args)`.
  [[nodiscard]] static Job workflow(std::string_view name, boost::json::object args = {}) {
    boost::json::object job;
    job["workflow"] = name;
    job["args"] = std::move(args);
    return Job(std::move(job));
  }

  /// The text of a job file, whose references count as they are written. Never put data into it.
  [[nodiscard]] static Job parse(std::string_view text) {
    try {
      boost::json::value value = JsonText(text).value();
      if (value.is_object()) return as_written(std::move(value.get_object()));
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

  /// As a job file has it, but its references have a mark that only this SDK's calls remove.
  [[nodiscard]] const boost::json::object& json() const { return json_; }

 private:
  /// The steps and tags that the program adds later are checked as usual.
  [[nodiscard]] static Job as_written(boost::json::object job) {
    if (stepd::detail::text_of_value(job).find('$') == std::string::npos)
      return Job(std::move(job));
    for (auto& field : job) {
      if (field.key() != "tags" || !field.value().is_object()) {
        detail::mark_as_written(field.value());
        continue;
      }
      for (auto& tag : field.value().get_object()) detail::mark_as_written(tag.value());
    }
    return Job(std::move(job));
  }

  Job& set(std::string_view name, boost::json::value value) {
    json_[name] = std::move(value);
    return *this;
  }

  boost::json::object json_;
};

}  // namespace stepd::client
