#include "tools/stepctl/client/job_reader.hpp"

#include <algorithm>
#include <cctype>
#include <cerrno>
#include <cstdint>
#include <iterator>
#include <new>

#include "base/encoding/utf8.hpp"
#include "base/json/json_check.hpp"
#include "base/json/json_cursor.hpp"
#include "base/text/whole_text.hpp"
#include "tools/stepctl/client/json_text.hpp"
#include "tools/stepctl/client/yaml_reader.hpp"

namespace stepd::stepctl {
namespace {

constexpr std::size_t job_bytes_max = std::size_t{128} << 20U;

/// Returns the end of the string that begins at `quote`, or the text's end if it is not closed.
std::size_t end_of_string(std::string_view text, std::size_t quote) {
  return quote + text::JsonCursor(text.substr(quote)).take().size();
}

/// Matches the brackets of one JSON value over lines. It ignores other faults, at which a parser
/// would stop, so that a job with a trailing comma stays one job and is reported once.
class Nesting final {
 public:
  enum class Verdict : std::uint8_t { open, closed, malformed };

  Verdict add(std::string line) {
    line += '\n';  // Only a string that is not closed includes this byte.
    for (std::size_t at = 0; (at = line.find_first_not_of(" \t\r\n", at)) != line.npos;) {
      const char c = line[at];
      at = c == '"' ? end_of_string(line, at) : at + 1;
      if (at == line.size()) return Verdict::malformed;
      if (c == '{' || c == '[') {
        if (last_ != '[' && last_ != ',' && last_ != ':') return Verdict::malformed;
        closers_ += c == '{' ? '}' : ']';
      } else if (c == '}' || c == ']') {
        if (!closers_.ends_with(c)) return Verdict::malformed;
        closers_.pop_back();
      }
      last_ = c;
    }
    return closers_.empty() ? Verdict::closed : Verdict::open;
  }

 private:
  std::string closers_;
  char last_ = ',';  // A value may follow a comma, as it may at the start.
};

bool is_blank(std::string_view line) { return line.find_first_not_of(" \t\r") == line.npos; }

/// A line that holds only a comment, in any of the usual styles.
bool is_comment_line(std::string_view line) {
  line.remove_prefix(std::min(line.find_first_not_of(" \t"), line.size()));
  if (line.starts_with('#') || line.starts_with("//")) return true;
  const std::size_t end = line.starts_with("/*") ? line.find("*/", 2) : line.npos;
  return end != line.npos && is_blank(line.substr(end + 2));
}

/// A line at whose very start an object begins: where a reader that lost its way finds it again.
bool begins_object(std::string_view line) { return line.starts_with('{'); }

std::string joined(const std::deque<std::string>& lines) {
  std::string text;
  for (const std::string& line : lines) {
    if (!text.empty()) text += '\n';
    text += line;
  }
  return text;
}

}  // namespace

std::optional<std::string> JobReader::line() {
  std::string text;
  if (!returned_.empty()) {
    text = std::move(returned_.front());
    returned_.pop_front();
  } else {
    try {
      if (!read_line(text)) return std::nullopt;
    } catch (const std::bad_alloc&) {
      in_.setstate(std::ios::badbit);
      errno = ENOMEM;
      return std::nullopt;
    }
    bytes_ += text.size() + 1;
    if (line_ == 0) text = text::without_mark(text);
  }
  ++line_;
  return text;
}

bool JobReader::read_line(std::string& text) {
  std::array<char, 65'536> part;  // NOLINT(cppcoreguidelines-pro-type-member-init)
  errno = 0;
  while (text.size() <= job_bytes_max) {
    in_.getline(part.data(), part.size());
    const auto count = static_cast<std::size_t>(in_.gcount());
    if (in_.bad()) return false;
    if (in_.good()) {
      text.append(part.data(), count - 1);  // the line's end is counted
      return true;
    }
    text.append(part.data(), count);
    if (in_.eof()) return !text.empty();
    in_.clear();  // the part is full, and the line goes on
  }
  return true;
}

JobText JobReader::given_up(std::size_t line, std::string trouble) {
  gave_up_ = true;
  return {{}, line, std::move(trouble)};
}

std::optional<JobText> JobReader::end() {
  if (!in_.bad()) return std::nullopt;
  return given_up(line_ + 1, "the rest " + text::reading_fault());
}

void JobReader::read_as_yaml(std::string start) {
  is_yaml_ = true;
  if (in_.good()) start += text::whole_text(in_, file_, yaml_bytes_max);
  if (start.size() > yaml_bytes_max) {
    throw NotOneJob(file_ + " has more than 16 MiB of YAML: split it, or use JSON Lines");
  }
  bytes_ = start.size();
  std::ranges::move(read_yaml(start, file_), std::back_inserter(documents_));
}

std::optional<JobText> JobReader::next_document() {
  if (documents_.empty()) return std::nullopt;
  JobText document = std::move(documents_.front());
  documents_.pop_front();
  return document;
}

std::optional<JobText> JobReader::next() {
  if (gave_up_) return std::nullopt;
  if (!is_yaml_ && has_yaml_name(file_)) read_as_yaml({});
  if (is_yaml_) return next_document();
  const bool may_be_yaml = line_ == 0 && !file_.ends_with(".json") && !file_.ends_with(".jsonl");
  std::optional<std::string> text = line();
  while (text && is_blank(*text)) text = line();
  if (!text) return end();
  if (may_be_yaml && starts_like_yaml(*text)) {
    read_as_yaml(std::string(line_ - 1, '\n') + *text + "\n");
    return next_document();
  }
  while (text && text->size() <= job_bytes_max && (is_blank(*text) || is_comment_line(*text))) {
    text = line();
  }
  if (!text) return end();

  const std::size_t first = line_;
  constexpr const char* too_large = "the job is larger than 128 MiB, the most that one may have";
  if (text->size() > job_bytes_max) return given_up(first, too_large);
  const auto opening = std::string_view(*text).substr(text->find_first_not_of(" \t\r"), 2);
  // Going on would submit the jobs that are commented out.
  if (opening == "/*") return given_up(first, "a comment must fill one line: start each with //");
  if (opening[0] != '{' && opening[0] != '[') return JobText{*text, first, {}};

  Nesting nesting;
  std::deque<std::string> lines;
  std::size_t size = 0;
  while (text) {
    size += text->size() + 1;
    if (size > job_bytes_max) return given_up(first, too_large);
    const Nesting::Verdict verdict = nesting.add(*text);
    lines.push_back(std::move(*text));
    if (verdict == Nesting::Verdict::closed) return JobText{joined(lines), first, {}};
    if (verdict == Nesting::Verdict::malformed) break;
    text = line();
  }
  if (auto broken = end()) return broken;
  return recovered(std::move(lines), first);
}

JobText JobReader::recovered(std::deque<std::string> lines, std::size_t first) {
  std::size_t end = 1;
  while (end < lines.size() && !begins_object(lines[end])) ++end;
  if (end < lines.size()) {
    line_ -= lines.size() - end;
    const auto rest = lines.begin() + static_cast<std::ptrdiff_t>(end);
    returned_.insert(returned_.begin(), rest, lines.end());
    lines.erase(rest, lines.end());
    return {joined(lines), first, {}};
  }
  std::size_t size = 0;
  while (std::optional<std::string> text = line()) {
    if (begins_object(*text)) {
      returned_.push_front(std::move(*text));
      --line_;
      break;
    }
    size += text->size() + 1;
    if (size < job_bytes_max) lines.push_back(std::move(*text));
  }
  return {joined(lines), first, {}};
}

std::string only_job(std::istream& in, const std::string& file) {
  JobReader reader(in, file);
  return only_job(reader, reader.next(), file).text;
}

JobText only_job(JobReader& reader, const std::optional<JobText>& job, const std::string& file) {
  if (!job) {
    throw NotOneJob("there is no job in " + file + ": it is empty (a job is a JSON object)");
  }
  if (!job->trouble.empty()) throw NotOneJob(file + ": " + job->trouble);
  demand_json(job->text, file, job->line);
  if (const std::optional<JobText> second = reader.next()) {
    if (!second->trouble.empty()) throw NotOneJob(file + ": " + second->trouble);
    demand_json(second->text, file, second->line);
    throw NotOneJob(file + " goes on at line " + std::to_string(second->line) +
                    ", and one job is asked for: put it into a file of its own");
  }
  return *job;
}

void demand_json(const std::string& text, const std::string& file, std::size_t first_line) {
  constexpr std::size_t depth_max = 2000;  // how deep is too deep the daemon says
  const auto fault = text::find_syntax_fault(text, depth_max);
  if (!fault || fault->code == "too_deep") return;
  throw NotOneJob(file + ":" + place_in(text, fault->offset, first_line) + ": " + fault->message);
}

std::string place_in(std::string_view text, std::size_t offset, std::size_t first_line) {
  const std::string_view before = text.substr(0, std::min(offset, text.size()));
  const auto lines = static_cast<std::size_t>(std::count(before.begin(), before.end(), '\n'));
  const std::size_t column = before.size() - (before.rfind('\n') + 1) + 1;  // npos + 1 is 0
  return std::to_string(first_line + lines) + ":" + std::to_string(column);
}

std::string on_one_line(std::string job) {
  constexpr char never_in_json = '\x1f';
  std::size_t string_end = 0;
  for (std::size_t at = 0; at < job.size(); ++at) {
    if (job[at] == '"' && at >= string_end) string_end = end_of_string(job, at);
    if (job[at] == '\n' || job[at] == '\r') job[at] = at < string_end ? never_in_json : ' ';
  }
  return job;
}

std::optional<std::string> with_member(const std::string& job, const JobMember& member) {
  const std::optional<json::object> parsed = parse_object(job);
  if (!parsed) return job;  // the daemon says what is wrong with it
  if (parsed->contains(member.name)) return std::nullopt;
  const std::size_t brace = job.find('{');
  std::string added = "\"" + member.name + "\":" + member.value;
  if (!parsed->empty()) added += ',';
  return std::string(job).insert(brace + 1, added);
}

std::string with_expressions(std::string job) {
  if (!job.contains('$') || text::child(job, "steps").empty() || !text::child(job, "kind").empty())
    return job;
  bool has_expression = job.contains(R"("$cel")") || job.contains(R"("$text")");
  // A shell's ${HOME} or ${1} is no placeholder.
  for (std::size_t at = 0; !has_expression && (at = job.find("${", at + 1)) != std::string::npos;) {
    has_expression = std::isupper(static_cast<unsigned char>(job[at + 2])) == 0 &&
                     std::isdigit(static_cast<unsigned char>(job[at + 2])) == 0;
  }
  if (!has_expression) return job;
  return with_member(job, {"expressions", "true"}).value_or(job);
}

}  // namespace stepd::stepctl
