#include <array>
#include <stdexcept>

#include "tools/stepctl/client/response.hpp"
#include "tools/stepctl/commands/commands.hpp"
#include "tools/stepctl/commands/job_input.hpp"
#include "tools/stepctl/terminal/problem.hpp"

/// `job export` and `job import`.
namespace stepd::stepctl {
namespace {

/// The last line of an export, which counts its jobs; absent: the export is cut off.
std::optional<json::object> end_of_export(std::string_view tail) {
  if (!tail.ends_with('\n')) return std::nullopt;
  tail.remove_suffix(1);
  const auto line = parse_object(tail.substr(tail.rfind('\n') + 1));
  if (!line || member(*line, "end") == nullptr) return std::nullopt;
  return object_at(*line, "end");
}

/// Sends the lines of a file in requests of bounded size, and reports what is skipped.
class ImportRequests {
 public:
  ImportRequests(const Session& session, std::string file)
      : session_(session), file_(std::move(file)) {
    Asked asked(operations::operation("import_jobs"));
    sign(asked);
    target_ = target_of(asked);
  }

  /// False: the daemon has refused a request, which has been said.
  [[nodiscard]] bool add(std::string_view piece) {
    // Beyond the daemon's limit for a line, so that it reports what is cut here.
    constexpr std::size_t body_bytes_max = std::size_t{2064} << 20U;
    constexpr std::size_t bytes_at_once = std::size_t{8} << 20U;
    constexpr std::int64_t lines_at_once = 1000;  // the daemon reports as many problems
    while (!piece.empty()) {
      const std::size_t end = piece.find('\n');
      if (body_.size() < body_bytes_max) body_ += piece.substr(0, end);
      if (end == std::string_view::npos) break;
      piece.remove_prefix(end + 1);
      body_ += '\n';
      const bool is_full = ++lines_ == lines_at_once || body_.size() >= bytes_at_once;
      if (is_full && !send_lines()) return false;
    }
    return true;
  }

  [[nodiscard]] bool send_lines() {
    const Answer answer = post();
    const auto told = response_in<api::Imported>(answer);
    if (!told) {
      refuse(session_, answer, place_of(1));
      return false;
    }
    for (const api::ImportedProblem& problem : told->problems) {
      session_.output.say(
          error_line(place_of(problem.line) + ": " + problem.detail, session_.output.err()));
    }
    imported_ += told->imported;
    repeated_ += told->repeated;
    skipped_ += told->skipped;
    lines_before_ += std::exchange(lines_, 0);
    body_.clear();
    return true;
  }

  [[nodiscard]] ExitCode conclude() const {
    if (session_.json) {
      session_.output.print(indented(json::serialize(
          json::object{{"imported", imported_}, {"repeated", repeated_}, {"skipped", skipped_}})));
    } else {
      session_.output.note("imported " + counted(imported_, "job") + "; " +
                           std::to_string(repeated_) + " already there, " +
                           counted(skipped_, "line") + " skipped\n");
    }
    return skipped_ == 0 ? ExitCode::done : ExitCode::refused;
  }

 private:
  [[nodiscard]] Answer post() const {
    try {
      return session_.client.post(target_, body_, "application/x-ndjson");
    } catch (const ConnectionLost& lost) {
      throw ConnectionLost(std::string(lost.what()) +
                           "; repeat the command (each job is imported only once)");
    }
  }

  [[nodiscard]] std::string place_of(std::int64_t line) const {
    return file_ + ":" + std::to_string(lines_before_ + line);
  }

  const Session& session_;
  const std::string file_;
  std::string target_;
  std::string body_;
  std::int64_t lines_ = 0;  // that have ended in `body_`
  std::int64_t lines_before_ = 0;
  std::int64_t imported_ = 0;
  std::int64_t repeated_ = 0;
  std::int64_t skipped_ = 0;
};

}  // namespace

ExitCode run(const Session& session, const ExportJobs& command) {
  constexpr std::size_t tail_bytes = 256;
  Asked asked = command.asked;
  sign(asked);
  std::string tail;
  const Answer answer = session.client.get_in_pieces(target_of(asked), [&](std::string_view piece) {
    session.output.print(piece);
    tail += piece;
    if (tail.size() > tail_bytes) tail.erase(0, tail.size() - tail_bytes);
  });
  if (!answer.is_good()) return refuse(session, answer);
  const auto end = end_of_export(tail);
  if (!end) throw ConnectionLost("the export is incomplete: repeat the command");
  session.output.note("exported " + counted(number_at(*end, "jobs"), "job") + "\n");
  const std::int64_t unreadable = number_at(*end, "unreadable");
  if (unreadable == 0) return ExitCode::done;
  session.output.say(
      error_line("left out " + counted(unreadable, "job") +
                     " with a damaged record (see: stepctl doctor), or with over 600 MiB of values",
                 session.output.err()));
  return ExitCode::refused;
}

ExitCode run(const Session& session, const ImportJobs& command) {
  JobInput input(command.file, session.output, {.content = "the lines of an export"});
  ImportRequests requests(session, input.name());
  std::array<char, 65536> piece{};
  std::istream& stream = input.stream();
  while (stream.read(piece.data(), piece.size()).gcount() > 0) {
    if (!requests.add({piece.data(), static_cast<std::size_t>(stream.gcount())})) {
      return ExitCode::refused;
    }
  }
  if (stream.bad()) throw CannotRead(input.name() + " cannot be read to its end");
  return requests.send_lines() ? requests.conclude() : ExitCode::refused;
}

}  // namespace stepd::stepctl
