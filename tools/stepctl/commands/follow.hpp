#pragma once

#include <chrono>
#include <optional>
#include <string>
#include <vector>

#include "tools/stepctl/client/response.hpp"
#include "tools/stepctl/commands/commands.hpp"

namespace stepd::stepctl {

/// How long a command that waits puts up with a daemon that is away: long enough for a restart.
class Patience final {
 public:
  /// Call after a failure: waits a moment and answers true, or false once a minute has passed.
  [[nodiscard]] bool wait_again();
  /// Call after a success.
  void renew() { failing_since_.reset(); }

 private:
  std::optional<std::chrono::steady_clock::time_point> failing_since_;
};

/// Who is told of a job while it goes on.
class Follower {
 public:
  Follower() = default;
  Follower(const Follower&) = delete;
  Follower& operator=(const Follower&) = delete;
  virtual ~Follower() = default;

  /// Each of these gets the event's JSON as it came.
  virtual void add_row(const api::Row& row, std::string_view text) = 0;
  virtual void add_progress(std::string_view progress) = 0;
  /// The values of a workflow function have changed, or the stream has been opened.
  virtual void add_values(std::string_view /*values*/) {}
  [[nodiscard]] virtual bool wants_chunks() const { return false; }
  /// Otherwise the rows have summaries in place of large values.
  [[nodiscard]] virtual bool wants_whole_values() const { return false; }
  /// Takes an event of a call's stream: `chunk`, `gap` or `restart`.
  virtual void add_chunk(const std::string& /*type*/, std::string_view /*event*/) {}
  /// Nothing more is to be read for now.
  virtual void rest() {}
  /// Some time passed (about a tenth of a second), or something was added.
  virtual void draw(bool lost) = 0;
};

/// Follows the job's event stream until it settles, over restarts of the daemon, each row once.
/// Answers with the job's document as settled, or with the refusal that came instead.
[[nodiscard]] Answer follow(const Session& session, const std::string& id, Follower& follower);

/// How long to wait for jobs: checked now and then. Throws std::runtime_error once it is over.
class Limit final {
 public:
  explicit Limit(std::optional<Span> at_most) : at_most_(at_most) {}
  /// `jobs` names the `count` unsettled jobs: "job 0193…", "3 of 5 jobs".
  void check(const std::string& jobs, std::size_t count) const;

 private:
  std::optional<Span> at_most_;
  std::chrono::steady_clock::time_point began_ = std::chrono::steady_clock::now();
};

/// Waits for one job with a board of its steps on the terminal, and prints how it ended.
[[nodiscard]] ExitCode wait_for(const Session& session, const std::string& id,
                                std::optional<Span> at_most);

/// Waits for many jobs with a line that counts; answers `done` when all succeeded.
[[nodiscard]] ExitCode wait_for_all(const Session& session, const std::vector<std::string>& ids,
                                    std::optional<Span> at_most);

/// How a settled job ended: state, reason, output; to stderr as a note.
ExitCode report_end(const Session& session, const Answer& job);

}  // namespace stepd::stepctl
