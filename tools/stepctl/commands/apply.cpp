#include <algorithm>
#include <charconv>
#include <filesystem>
#include <vector>

#include "tools/stepctl/client/yaml_reader.hpp"
#include "tools/stepctl/commands/job_input.hpp"
#include "tools/stepctl/commands/job_source.hpp"
#include "tools/stepctl/terminal/problem.hpp"
#include "tools/stepctl/views/views.hpp"

namespace stepd::stepctl {
namespace {

/// The YAML and JSON files in a folder and below it, sorted, without hidden ones.
std::vector<std::string> files_in(const std::string& folder) try {
  std::vector<std::string> files;
  const std::filesystem::recursive_directory_iterator end;
  constexpr auto with_links = std::filesystem::directory_options::follow_directory_symlink;
  for (auto at = std::filesystem::recursive_directory_iterator(folder, with_links); at != end;
       ++at) {
    const std::string name = at->path().filename().string();
    if (name.starts_with('.')) {
      at.disable_recursion_pending();
    } else if ((has_yaml_name(name) || name.ends_with(".json")) && !at->is_directory()) {
      files.push_back(at->path().string());
    }
  }
  std::ranges::sort(files);
  return files;
} catch (const std::filesystem::filesystem_error& error) {
  throw CannotRead("cannot read the folder " + folder + ": " + error.code().message());
}

/// YAML reads `description:` without a value as null. It is sent as an empty string, which every
/// release can store and read. The lines of the text stay as they are.
std::string with_empty_descriptions(std::string document) {
  std::vector<std::size_t> offsets;
  for (std::vector<std::string_view> open{document}; !open.empty();) {
    const std::string_view value = open.back();
    open.pop_back();
    text::JsonCursor cursor(value);
    if (cursor.kind() == text::JsonCursor::Kind::array) {
      for (cursor.open(); cursor.more();) open.push_back(cursor.take());
    } else if (cursor.kind() == text::JsonCursor::Kind::object) {
      const auto [description, steps] = text::fields_named(value, "description", "steps");
      if (!steps.empty()) open.push_back(steps);
      if (description != "null") continue;
      offsets.push_back(static_cast<std::size_t>(description.data() - document.data()));
    }
  }
  for (const std::size_t offset : offsets) document.replace(offset, 4, R"(""  )");
  return document;
}

/// A schedule's job evaluates expressions by default, and a subscription's has to say so.
std::string evaluating(std::string document) {
  const auto [kind, job] = text::fields_named(document, "kind", "job");
  if (kind != R"("subscription")" || job.empty()) return document;
  const std::string stated = with_expressions(std::string(job));
  return document.replace(static_cast<std::size_t>(job.data() - document.data()), job.size(),
                          stated);
}

class DefinitionFiles {
 public:
  explicit DefinitionFiles(Output& output) : output_(output) {}

  void read_path(const std::string& path) {
    std::error_code unreadable;  // reported when it is opened
    if (!std::filesystem::is_directory(path, unreadable)) return read_file(path);
    for (const std::string& file : files_in(path)) read_file(file);
  }

  [[nodiscard]] bool empty() const { return documents_.empty(); }

  [[nodiscard]] std::string json_array() const {
    std::string array = "[";
    for (const JobSource& document : documents_) {
      array.append(array.size() > 1 ? "," : "").append(compact(evaluating(document.job.text)));
    }
    return array + "]";
  }

  /// The daemon's errors or warnings, each with its file and line.
  [[nodiscard]] std::string findings(const std::vector<api::Remark>& list,
                                     const std::string& label) const {
    std::string lines;
    for (const api::Remark& each : list) lines += finding(each.pointer, label, each.message);
    return lines;
  }

 private:
  void read_file(const std::string& file) {
    JobInput input(file, output_, {.content = "definitions"});
    JobReader reader(input.stream(), input.name());
    while (std::optional<JobText> document = reader.next()) {
      if (!document->trouble.empty()) throw NotOneJob(input.name() + ": " + document->trouble);
      bytes_ += document->text.size();
      if (bytes_ > yaml_bytes_max) {
        throw NotOneJob(input.name() + ": the definitions exceed 16 MiB: apply fewer at a time");
      }
      demand_json(document->text, input.name(), document->line);
      document->text = with_empty_descriptions(std::move(document->text));
      add(input.name(), *document);
    }
  }

  /// A list stands for its elements.
  void add(const std::string& file, const JobText& document) {
    text::JsonCursor cursor(document.text);
    if (cursor.kind() != text::JsonCursor::Kind::array)
      return documents_.push_back({file, document});
    std::size_t line = document.line;
    const char* counted_to = document.text.data();
    cursor.open();
    while (cursor.more()) {
      const std::string_view element = cursor.take();
      line +=
          static_cast<std::size_t>(std::count(counted_to, std::to_address(element.begin()), '\n'));
      counted_to = element.data();
      documents_.push_back({file, {std::string(element), line}});
    }
  }

  [[nodiscard]] std::string finding(std::string_view pointer, const std::string& label,
                                    const std::string& message) const {
    constexpr std::string_view prefix = "/documents/";
    std::size_t index = documents_.size();
    if (pointer.starts_with(prefix)) {
      const char* const end = pointer.data() + pointer.size();
      pointer = {std::from_chars(pointer.data() + prefix.size(), end, index).ptr, end};
    }
    if (index < documents_.size()) return finding_line(documents_[index], pointer, label, message);
    return label + ": " + (pointer.empty() ? "" : printable(pointer) + ": ") +
           printable(with_commands(message)) + "\n";
  }

  Output& output_;
  std::vector<JobSource> documents_;
  std::size_t bytes_ = 0;
};

}  // namespace

ExitCode run(const Session& session, const ApplyFiles& command) {
  DefinitionFiles files(session.output);
  for (const std::string& path : command.paths) files.read_path(path);
  // `stepctl dev` gives no path when its folder has no definition left, and so prunes all.
  if (files.empty() && !command.paths.empty()) {
    throw CannotRead("there is no definition in " + command.paths.front() +
                     (command.paths.size() > 1 ? " or the other paths" : "") +
                     ": give .yaml, .yml or .json files, or a folder of them");
  }
  Asked asked = command.asked;
  sign(asked);
  const std::string body =
      with_member(body_of(asked), {"documents", files.json_array()}).value_or("");
  const Answer answer = session.client.post_patiently(target_of(asked), body);
  const Screen& screen = session.output.err();
  const auto changes = response_in<api::DefinitionChanges>(answer);
  if (!changes) {
    const auto errors = problem_in(answer).errors;
    if (!errors || errors->empty()) return refuse(session, answer);
    session.output.say(files.findings(*errors, paint("error", Tone::bad, screen)));
    session.output.note("nothing was stored\n");
    return ExitCode::refused;
  }
  session.output.note(files.findings(changes->warnings, paint("warning", Tone::warn, screen)));
  if (!session.json) return view_definition_changes(session, {asked, answer});
  session.output.print(indented(answer.body));
  return ExitCode::done;
}

}  // namespace stepd::stepctl
