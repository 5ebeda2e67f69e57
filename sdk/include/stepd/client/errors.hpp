#pragma once

#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

/// What the client throws. Each type says what to do next; `catch (const stepd::client::Error&)`
/// takes them all.
namespace stepd::client {

/// One thing that stepd has to say about what was sent.
struct Remark {
  std::string code;     ///< for programs; stable
  std::string pointer;  ///< where in what was sent (RFC 6901)
  std::string message;  ///< for people
};

/// Why something was not done.
struct Refusal {
  int status = 0;               ///< of HTTP; 0: the client itself refuses
  std::string code;             ///< for programs; stable
  std::string detail;           ///< one sentence
  std::string job;              ///< the job that is in the way, or that it is about
  std::vector<Remark> remarks;  ///< what is wrong with what was sent, one by one

  /// Of the client itself.
  [[nodiscard]] static Refusal own(std::string code, std::string detail, std::string job = {}) {
    return {0, std::move(code), std::move(detail), std::move(job), {}};
  }
};

/// The base of all others. By itself: stepd has failed, and its log says why.
class Error : public std::runtime_error {
 public:
  /// Of what stepd or the client says.
  explicit Error(Refusal refusal)
      : std::runtime_error(sentence(refusal)), refusal_(std::move(refusal)) {}

  /// For programs: `duplicate_step`, `key_taken`. http.md lists the common ones.
  [[nodiscard]] const std::string& code() const noexcept { return refusal_.code; }
  /// Of HTTP; 0 when no answer of stepd's is behind this.
  [[nodiscard]] int status() const noexcept { return refusal_.status; }
  /// The job that is in the way, or that it is about; often empty.
  [[nodiscard]] const std::string& job() const noexcept { return refusal_.job; }
  /// What is wrong with what was sent, one by one.
  [[nodiscard]] const std::vector<Remark>& remarks() const noexcept { return refusal_.remarks; }
  /// All of it.
  [[nodiscard]] const Refusal& refusal() const noexcept { return refusal_; }

 private:
  /// The remarks say more than the sentence, which is made of the first of them.
  static std::string sentence(const Refusal& refusal) {
    if (refusal.remarks.empty()) return refusal.detail.empty() ? refusal.code : refusal.detail;
    std::string text;
    for (const Remark& remark : refusal.remarks) {
      if (!text.empty()) text += "; ";
      text += (remark.pointer.empty() ? remark.code : remark.pointer) + " " + remark.message;
    }
    return text;
  }

  Refusal refusal_;
};

/// What was sent will never be accepted: change it. `remarks` says what, with JSON pointers.
class Refused : public Error {
  using Error::Error;
};

/// The token is missing or wrong, this daemon does not allow it, or its certificate is not trusted.
class NotAllowed : public Error {
  using Error::Error;
};

/// There is no such job, message or step, or it is another tenant's.
class NotFound : public Error {
  using Error::Error;
};

/// The key, request id, or id of an event or message was used with other content. Choose another,
/// or look at `job()`.
class KeyTaken : public Error {
  using Error::Error;
};

/// What the job is doing does not allow it: look at the job, then decide.
class WrongState : public Error {
  using Error::Error;
};

/// Nothing was recorded: stepd's disk is full or its file damaged. An operator has to see to it.
class NotStored : public Error {
  using Error::Error;
};

/// No stepd answered within the time-out, and nothing was recorded. Try later.
class Unreachable : public Error {
  using Error::Error;
};

/// The answer was lost, and the repeats found nobody: it may have been recorded. The same again
/// under the same key tells.
class Unsure : public Error {
 public:
  /// With the key that it was sent under.
  Unsure(Refusal refusal, std::string key) : Error(std::move(refusal)), key_(std::move(key)) {}

  /// The job's key, the request id, or the id of the event or message; also one that the client has
  /// made up.
  [[nodiscard]] const std::string& key() const noexcept { return key_; }

 private:
  std::string key_;
};

/// The application's database has failed or refused. Roll back; run all of it again where that can
/// help. `code` is the database's own: an SQLSTATE, or a number.
class DatabaseFailed : public Error {
  using Error::Error;
};

/// The row of the transaction is there already, or another transaction was faster. Roll back and
/// run all of it again: that finds the earlier run, or makes a new job.
class RowTaken : public DatabaseFailed {
  using DatabaseFailed::DatabaseFailed;
};

/// Whether the transaction is committed is not known: the answer to COMMIT was lost, and the
/// database cannot be asked now. stepd goes on asking, and runs `job()` if it is. Running all of it
/// again under the job's key finds out.
class CommitUnknown : public Error {
  using Error::Error;
};

}  // namespace stepd::client
