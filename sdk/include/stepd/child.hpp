#pragma once

#include <boost/describe.hpp>
#include <boost/json/array.hpp>
#include <boost/json/value.hpp>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <stepd/json_reader.hpp>
#include <stepd/json_text.hpp>
#include <stepd/outcome.hpp>
#include <stepd/separate_compilation.hpp>
#include <string>

namespace stepd {

/// A job that the step has started, as it stands.
template <class T>
struct Child {
  std::string key;            // the step's name for it
  std::string job_id;         // a UUID
  std::uint32_t number = 0;   // which of the step's to settle it was, from 1; 0: it has not
  std::string state;          // "succeeded", "failed" …; empty until it has settled
  std::optional<T> output;    // when it succeeded
  std::string error_code;     // when it did not
  std::string error_message;  // for people

  /// It has ended, whichever way.
  [[nodiscard]] bool settled() const { return !state.empty(); }
  /// It has ended well, and `output` is there.
  [[nodiscard]] bool succeeded() const { return state == "succeeded"; }
  /// Of a job that undoes another: it has undone all of it.
  [[nodiscard]] bool undid() const { return state == "compensated"; }
};

namespace detail {

/// A job that the step has started, as the host tells of it.
struct ToldError {
  std::string code;
  std::string message;
};
BOOST_DESCRIBE_STRUCT(ToldError, (), (code, message))
struct ToldChild {
  std::string key;
  std::string job;
  std::uint32_t number = 0;
  std::optional<std::string> state;
  JsonText output;
  std::optional<ToldError> error;
};
BOOST_DESCRIBE_STRUCT(ToldChild, (), (key, job, number, state, output, error))

template <class T>
[[nodiscard]] Child<T> child_in(const ToldChild& told) {
  Child<T> child;
  child.key = told.key;
  child.job_id = told.job;
  child.number = told.number;
  child.state = told.state.value_or("");
  if (child.succeeded()) {
    child.output.emplace(JsonReader(rules_of_earlier_output).from_text<T>(told.output.text()));
  }
  if (told.error) {
    child.error_code = told.error->code;
    child.error_message = told.error->message;
  }
  return child;
}

#if STEPD_DEFINITIONS

/// Those of a step's jobs that are not undone though they should be, and why.
class UndoShortfall final {
 public:
  void add(const Child<boost::json::value>& child, const std::string& why) {
    ++missing_;
    if (missing_ <= told_max) {
      lines_ += (lines_.empty() ? "" : "; ") + line(child, why);
      told_.push_back({{"job", child.job_id}, {"key", child.key}, {"why", why}});
    }
  }
  void add(const Child<boost::json::value>& child, const Child<boost::json::value>& undo) {
    if (undo.undid()) return;
    if (undo.settled()) return add(child, undo.error_message);
    if (under_way_.empty()) {
      under_way_ = "job " + child.job_id + " is still being undone, by job " + undo.job_id;
    }
  }
  void add_not_made(const Child<boost::json::value>& child) {
    add(child,
        "because a rerun keeps what it did, say: undo it once that can be (stepctl job undo " +
            child.job_id + ")");
  }

  /// `job` and `step` are those whose compensation it is.
  void throw_if_any(std::string_view job, std::string_view step) const {
    if (!under_way_.empty()) throw Retry{"undo_under_way", under_way_};
    if (missing_ == 0) return;
    const std::string place = std::string(job) + " " + std::string(step);
    throw Failed{"child_not_undone",
                 (missing_ == 1 ? std::string("not undone: ")
                                : "not undone are " + std::to_string(missing_) + " jobs: ") +
                     lines_ + (missing_ > told_max ? "; and more" : "") +
                     ". Once that is mended, retry this step (stepctl job retry " + place +
                     "); where it cannot be, undo by hand what is left and say so (stepctl job "
                     "resolve " +
                     place + " --undone --reason …)",
                 {{"not_undone", told_}}};
  }

 private:
  static constexpr std::size_t told_max = 20;

  /// A refusal of the host's begins with the job itself.
  [[nodiscard]] static std::string line(const Child<boost::json::value>& child,
                                        const std::string& why) {
    const std::string job = "job " + child.job_id;
    const std::string named = job + " (" + child.key + ")";
    return why.starts_with(job + " ") ? named + why.substr(job.size()) : named + ": " + why;
  }

  std::size_t missing_ = 0;
  std::string lines_;
  boost::json::array told_;
  std::string under_way_;  // the first
};

#endif

}  // namespace detail
}  // namespace stepd
