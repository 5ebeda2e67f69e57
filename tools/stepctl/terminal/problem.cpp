#include "tools/stepctl/terminal/problem.hpp"

#include <algorithm>
#include <cctype>

#include "host/operations/operations.hpp"

namespace stepd::stepctl {
namespace {

std::string prefix(const std::string& place, std::string_view word, Tone tone,
                   const Screen& screen) {
  std::string text;
  if (!place.empty()) text = printable(place) + ": ";
  return text + paint(word, tone, screen) + ": ";
}

/// Whether the detail says no more than the first of the errors: the lines about them say it
/// better, with their places.
bool says_only_its_errors(const api::Remark& first, const std::string& detail) {
  const std::string message = with_commands(first.message);
  return !first.pointer.empty() &&
         (detail.ends_with(message) || detail.starts_with(first.pointer + ": " + message));
}

void append_finding(std::string& text, const api::Remark& finding, const std::string& headline) {
  const std::string message = with_commands(finding.message);
  const std::string shown = message == headline ? std::string() : message;
  if (!finding.pointer.empty()) {
    text.append("  at ").append(printable(finding.pointer));
    if (!shown.empty()) text.append(": ").append(printable(shown));
    text += '\n';
  } else if (!shown.empty()) {
    text.append("  ").append(printable(shown)).append("\n");
  }
}

/// Quoted if a shell would split or expand it.
std::string shell_word(const std::string& text) {
  const auto is_plain = [](unsigned char letter) {
    constexpr std::string_view signs = "_@%+=:,./-";
    return (letter < 0x80U && std::isalnum(letter) != 0) ||
           signs.find(static_cast<char>(letter)) != std::string_view::npos;
  };
  return std::ranges::all_of(text, is_plain) ? text : in_shell_quotes(text);
}

/// The daemon encodes the colon of a name such as HOST:PID when it puts the name into a path.
std::string with_colons(std::string name) {
  constexpr std::string_view colon = "%3A";
  for (auto at = name.find(colon); at != std::string::npos; at = name.find(colon, at)) {
    name.replace(at, colon.size(), ":");
  }
  return name;
}

/// A body behind a request, such as ` {"key":"k"}`, has the command's further arguments.
struct Body {
  std::string arguments{};  // Each follows a space.
  std::size_t length = 0;   // 0: there is none
};

Body body_in(std::string_view text) {
  if (!text.starts_with(" {")) return {};
  json::stream_parser parser;
  json::error_code trouble;
  Body body{.length = parser.write_some(text.data(), text.size(), trouble)};
  if (trouble || !parser.done()) return {};
  const json::value fields = parser.release();
  for (const auto& field : fields.get_object()) {
    body.arguments += field.value().is_bool()
                          ? " --" + shell_word(field.key())
                          : " " + shell_word(text_at(fields.get_object(), field.key()));
  }
  return body;
}

}  // namespace

std::string in_shell_quotes(const std::string& text) {
  std::string quoted = "'";
  for (const char letter : text) quoted += letter == '\'' ? "'\\''" : std::string(1, letter);
  return quoted + "'";
}

std::string with_commands(std::string text) {
  for (std::size_t at = 0; at < text.size(); ++at) {
    if (text[at] < 'A' || text[at] > 'Z') continue;
    for (const operations::Operation& operation : operations::all()) {
      if (operation.command.name.empty()) continue;
      if (!std::string_view(text).substr(at).starts_with(operation.method + " /v1/")) continue;
      const auto path = at + operation.method.size() + 1;
      const auto end = std::min(text.find_first_of(" ,;)", path), text.size());
      const auto in_path =
          operations::subject_in(std::string_view(text).substr(path, end - path), operation);
      if (!in_path) continue;
      const Body body = body_in(std::string_view(text).substr(end));
      std::string command = "stepctl " + operation.command.name;
      if (!in_path->empty()) command.append(" ").append(with_colons(std::string(*in_path)));
      command += body.arguments;
      text.replace(at, end + body.length - at, command);
      at += command.size() - 1;  // the subject is a user's text
      break;
    }
  }
  return text;
}

std::string problem_text(const api::Problem& problem, const std::string& place,
                         const Screen& screen) {
  std::string headline = with_commands(problem.detail);
  if (headline.empty()) headline = problem.title;
  if (headline.empty()) headline = "refused with status " + std::to_string(problem.status);
  if (problem.tenant) headline += " (use --tenant " + *problem.tenant + ")";
  const auto errors = items_of(problem.errors);
  if (!errors.empty() && says_only_its_errors(errors.front(), headline)) {
    headline =
        errors.size() == 1 ? "refused" : "refused for " + counted(std::ssize(errors), "reason");
  }
  std::string text = prefix(place, "error", Tone::bad, screen) + printable(headline) + "\n";
  for (const api::Remark& finding : errors) append_finding(text, finding, headline);
  return text;
}

std::string refusal_text(int status, const std::string& body, const std::string& place,
                         const Screen& screen) {
  if (parse_object(body)) {
    api::Problem problem{.status = status};  // A proxy's JSON may lack the field.
    read(body, problem);
    return problem_text(problem, place, screen);
  }
  constexpr std::size_t shown_max = 200;
  return prefix(place, "error", Tone::bad, screen) + "the answer has status " +
         std::to_string(status) +
         " and is not a problem document: " + printable(cut(body, shown_max, screen.unicode)) +
         "\n";
}

std::string error_line(const std::string& message, const Screen& screen) {
  return prefix("", "error", Tone::bad, screen) + printable(message) + "\n";
}

std::string warning_line(const api::Remark& warning, const std::string& place,
                         const Screen& screen) {
  std::string text =
      prefix(place, "warning", Tone::warn, screen) + printable(with_commands(warning.message));
  if (!warning.pointer.empty()) text += " (at " + printable(warning.pointer) + ")";
  return text + '\n';
}

}  // namespace stepd::stepctl
