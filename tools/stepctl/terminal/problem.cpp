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
bool says_only_its_errors(const json::object& problem, const std::string& detail) {
  const json::array& errors = list_at(problem, "errors");
  if (errors.empty() || !errors.front().is_object()) return false;
  const json::object& error = errors.front().get_object();
  const std::string pointer = text_at(error, "pointer");
  const std::string message = with_commands(text_at(error, "message"));
  return !pointer.empty() &&
         (detail.ends_with(message) || detail.starts_with(pointer + ": " + message));
}

void append_finding(std::string& text, const json::object& finding, const std::string& headline) {
  const std::string pointer = text_at(finding, "pointer");
  const std::string message = with_commands(text_at(finding, "message"));
  const std::string shown = message == headline ? std::string() : message;
  if (!pointer.empty()) {
    text.append("  at ").append(printable(pointer));
    if (!shown.empty()) text.append(": ").append(printable(shown));
    text += '\n';
  } else if (!shown.empty()) {
    text.append("  ").append(printable(shown)).append("\n");
  }
  const std::string remedy = text_at(finding, "remedy");
  if (!remedy.empty()) text.append("     ").append(printable(remedy)).append("\n");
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

std::string problem_text(const json::object& problem, const std::string& place,
                         const Screen& screen) {
  std::string headline = with_commands(text_at(problem, "detail"));
  if (headline.empty()) headline = text_at(problem, "title");
  if (headline.empty()) headline = "refused with status " + text_at(problem, "status");
  const std::string owner = text_at(problem, "tenant");
  if (!owner.empty()) headline += " (use --tenant " + owner + ")";
  const std::size_t errors = list_at(problem, "errors").size();
  if (says_only_its_errors(problem, headline)) {
    headline = errors == 1 ? "refused"
                           : "refused for " + counted(static_cast<std::int64_t>(errors), "reason");
  }
  std::string text = prefix(place, "error", Tone::bad, screen) + printable(headline) + "\n";
  for (const json::value& finding : list_at(problem, "errors")) {
    if (finding.is_object()) append_finding(text, finding.get_object(), headline);
  }
  return text;
}

std::string refusal_text(int status, const std::string& body, const std::string& place,
                         const Screen& screen) {
  if (const std::optional<json::object> problem = parse_object(body)) {
    return problem_text(*problem, place, screen);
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

std::string warning_line(const json::object& warning, const std::string& place,
                         const Screen& screen) {
  std::string text = prefix(place, "warning", Tone::warn, screen) +
                     printable(with_commands(text_at(warning, "message")));
  const std::string pointer = text_at(warning, "pointer");
  if (!pointer.empty()) text += " (at " + printable(pointer) + ")";
  return text + '\n';
}

std::string warnings_text(const json::object& answer, const std::string& place,
                          const Screen& screen) {
  std::string text;
  for (const json::value& entry : list_at(answer, "warnings")) {
    if (entry.is_object()) text += warning_line(entry.get_object(), place, screen);
  }
  return text;
}

}  // namespace stepd::stepctl
