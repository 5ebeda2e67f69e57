#pragma once

#include <boost/json.hpp>
#include <cstdint>
#include <optional>
#include <stepd/client/requests.hpp>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace stepd::client {

/// A job that is on stepd's disk and will run.
struct Submitted {
  std::string id;                ///< of the job
  std::string key;               ///< that it was sent with, also a random one
  bool existing = false;         ///< the key named it already: nothing new was made
  std::vector<Remark> warnings;  ///< what stepd finds odd about the job
};

/// What became of one of many jobs.
struct BatchAnswer {
  Submitted submitted;             ///< the job; when it was refused, its key alone
  std::optional<Refusal> refusal;  ///< why it was not taken; `unsure`: whether it was is not known

  /// Whether it is on disk.
  [[nodiscard]] bool accepted() const { return !refusal; }
};

/// Why a job rolls back or has ended without success.
struct JobError {
  std::string code;            ///< The code that the step or workflow function has given.
  std::string message;         ///< A sentence for people.
  boost::json::value details;  ///< The details that came with the error, if any.
  std::string step;  ///< The step that has failed. It is empty after a cancel or a deadline.
};

/// A job as stepd has it on disk.
class JobRecord {
 public:
  /// Of the JSON that `GET /v1/jobs/ID` answers with.
  explicit JobRecord(boost::json::object json) : json_(std::move(json)) {}

  /// The job's id.
  [[nodiscard]] std::string id() const { return detail::text_at(json_, "id"); }
  /// "queued", "running", "waiting", "parked", "succeeded", "failed" …: http.md has them all.
  [[nodiscard]] std::string state() const { return detail::text_at(json_, "state"); }
  /// Why it turned back or is parked; often empty.
  [[nodiscard]] std::string reason() const { return detail::text_at(json_, "reason"); }
  /// It will not change any more.
  [[nodiscard]] bool settled() const { return !detail::text_at(json_, "settled_at").empty(); }
  /// Every step succeeded or was skipped.
  [[nodiscard]] bool succeeded() const { return state() == "succeeded"; }
  /// What the job returned; null until it has succeeded.
  [[nodiscard]] const boost::json::value& output() const { return member(json_, "output"); }
  /// Returns the error of a job that rolls back or has ended without success.
  [[nodiscard]] std::optional<JobError> error() const {
    const boost::json::object* const found = member(json_, "error").if_object();
    if (found == nullptr) return std::nullopt;
    return JobError{detail::text_at(*found, "code"), detail::text_at(*found, "message"),
                    member(*found, "details"), detail::text_at(*found, "step")};
  }
  /// Returns what the job's workflow function has set with `flow.set`, by name.
  [[nodiscard]] boost::json::object values() const {
    const boost::json::object* const found = member(json_, "values").if_object();
    return found == nullptr ? boost::json::object() : *found;
  }
  /// Returns the job's tags.
  [[nodiscard]] boost::json::object tags() const {
    const boost::json::object* const found = member(json_, "tags").if_object();
    return found == nullptr ? boost::json::object() : *found;
  }
  /// What a step returned; null when there is nothing.
  [[nodiscard]] const boost::json::value& output_of(std::string_view step) const {
    const boost::json::value& steps = member(json_, "steps");
    if (!steps.is_array()) return null();
    for (const boost::json::value& entry : steps.get_array()) {
      if (!entry.is_object() || detail::text_at(entry.get_object(), "id") != step) continue;
      return member(entry.get_object(), "output");
    }
    return null();
  }
  /// All that is known of it.
  [[nodiscard]] const boost::json::object& json() const { return json_; }

 private:
  static const boost::json::value& null() {
    static const boost::json::value nothing;
    return nothing;
  }
  static const boost::json::value& member(const boost::json::object& object,
                                          std::string_view name) {
    const boost::json::value* const value = object.if_contains(name);
    return value == nullptr ? null() : *value;
  }

  boost::json::object json_;
};

/// What has happened to a job that is followed.
struct JobNews {
  /// "journal": a row of it, `{"row", "at", "entries"}`, each once and in order. "progress": of a
  /// step that says how far it is, `{"step", "permille", "note"}`. "values": those that a
  /// workflow function has changed, `{"values"}`.
  std::string kind;
  boost::json::object content;  ///< as http.md describes it
};

/// What `Client::follow_chunks` reports.
struct StreamUpdate {
  /// One of the kinds of JobNews, or "chunk", "restart" or "gap".
  std::string kind;
  boost::json::object content;  ///< A chunk is in its field `data`.
  std::string cursor;           ///< Another `follow_chunks` can continue after this update.
};

/// An event that is on disk.
struct EventSent {
  std::string id;         ///< of the event
  std::string given_to;   ///< the job that waited for it; empty: it is kept for one that will
  bool repeated = false;  ///< it was on disk before
};

/// An event for an instance, once it is on disk.
struct SentToInstance {
  std::string id;         ///< The event's id, which Client::reply takes.
  std::string job;        ///< The job that has the event. It is empty if a repeat finds none.
  bool repeated = false;  ///< The event was on disk before.
};

/// A message that is on disk.
struct MessagePublished {
  std::string id;            ///< of the message
  std::string correlation;   ///< names the instance of a saga that it is for
  std::int64_t letters = 0;  ///< how many subscribers get it; 0: nobody has heard it
  bool repeated = false;     ///< it was on disk before
};

/// What an operator's request came to.
struct VerbAnswer {
  std::string job;         ///< the new job of a rerun or an undo, else the one that was asked about
  std::string request_id;  ///< that it was sent with
  bool changed = true;     ///< false: what was asked for was so already
};

namespace detail {

/// Returns the job with a key, so that a repeat makes no second one. A generated key has a mark
/// that lets stepd forget it together with the job.
[[nodiscard]] inline boost::json::object with_key(boost::json::object job) {
  if (job.contains("key")) return job;
  if (job.contains("idempotency")) {
    throw Refused(Refusal::own("key_needed", "a job with idempotency needs a key of your own"));
  }
  job["key"] = "auto~" + random_id();
  return job;
}

[[nodiscard]] inline Submitted submitted_in(const boost::json::object& answer, std::string key) {
  return {text_at(answer, "id"), std::move(key), truth_at(answer, "existing"),
          remarks_at(answer, "warnings")};
}

}  // namespace detail
}  // namespace stepd::client
