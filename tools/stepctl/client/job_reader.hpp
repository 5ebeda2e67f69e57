#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <istream>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>

namespace stepd::stepctl {

/// One job as it stands in a file, not judged yet: that is the daemon's to do.
struct JobText {
  std::string text;
  std::size_t line = 0;   // where it begins, from 1
  std::string trouble{};  // why it cannot be sent; empty: it can
};

/// Reads jobs one after the other: JSON Lines, one object over many lines, or any sequence of
/// both. A malformed job ends where the next line begins with '{', so that one bad line never
/// takes its neighbours with it. YAML is recognised by the file's name or by the first line, and
/// is read as a whole: each document is a job, and a fault in any throws NotOneJob.
class JobReader final {
 public:
  explicit JobReader(std::istream& in, std::string file = {}) : in_(in), file_(std::move(file)) {}

  /// Absent at the end of the input, and behind what is in trouble because it has more than 128 MiB
  /// or cannot be read.
  [[nodiscard]] std::optional<JobText> next();
  [[nodiscard]] std::uint64_t bytes_read() const { return bytes_; }
  /// Known after the first `next`.
  [[nodiscard]] bool is_yaml() const { return is_yaml_; }

 private:
  [[nodiscard]] std::optional<std::string> line();
  /// Up to the line's end, the stream's, or a little beyond the most that a job may have. False:
  /// there is none, or reading has failed.
  [[nodiscard]] bool read_line(std::string& text);
  [[nodiscard]] JobText given_up(std::size_t line, std::string trouble);
  /// Absent where the input is read to its end; else what has failed.
  [[nodiscard]] std::optional<JobText> end();
  [[nodiscard]] JobText recovered(std::deque<std::string> lines, std::size_t first);
  /// Reads the rest of the input behind `start`, which has been read already.
  void read_as_yaml(std::string start);
  [[nodiscard]] std::optional<JobText> next_document();

  std::istream& in_;
  std::string file_;
  bool is_yaml_ = false;
  std::deque<JobText> documents_;     // of YAML
  std::deque<std::string> returned_;  // read too far, to be read again
  std::size_t line_ = 0;              // number of the line given last
  std::uint64_t bytes_ = 0;
  bool gave_up_ = false;
};

/// The one job that `in` holds, as it stands there. Throws NotOneJob, naming `file`, where there is
/// none, more than one, or none that is JSON: with the line and the column (in bytes) then.
class NotOneJob : public std::runtime_error {
  using std::runtime_error::runtime_error;
};
[[nodiscard]] std::string only_job(std::istream& in, const std::string& file);
/// The same, after the reader has given its first `job`.
[[nodiscard]] JobText only_job(JobReader& reader, const std::optional<JobText>& job,
                               const std::string& file);

/// Throws NotOneJob, naming `file`, where the text, which begins at `first_line` of it, is no JSON.
void demand_json(const std::string& text, const std::string& file, std::size_t first_line = 1);

/// "LINE:COLUMN", the column in bytes, of what stands so many bytes into the text.
[[nodiscard]] std::string place_in(std::string_view text, std::size_t offset,
                                   std::size_t first_line = 1);

/// The job without its line breaks, for JSON Lines. What is no JSON stays none: a line break inside
/// a string becomes another character that cannot stand there either.
[[nodiscard]] std::string on_one_line(std::string job);

/// The job with this member, its value as JSON; absent where it has such a one already.
struct JobMember {
  std::string name;
  std::string value;
};
[[nodiscard]] std::optional<std::string> with_member(const std::string& job,
                                                     const JobMember& member);

/// Returns the job with `"expressions": true` if it has an expression or a placeholder, lists its
/// steps and does not state that field (F9). The text need not be valid.
[[nodiscard]] std::string with_expressions(std::string job);

}  // namespace stepd::stepctl
