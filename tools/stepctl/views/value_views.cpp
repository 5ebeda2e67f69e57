#include "tools/stepctl/views/value_views.hpp"

#include <ranges>
#include <vector>

#include "base/json/json_cursor.hpp"
#include "base/json/json_pointer.hpp"
#include "tools/stepctl/client/job_fields.hpp"
#include "tools/stepctl/terminal/problem.hpp"

namespace stepd::stepctl {
namespace {

constexpr std::string_view part_opening = R"({"$stored":{"kind":)";

/// The text begins with the summary of a part.
std::string part_text(std::string_view json) {
  const json::object part = or_empty(parse_object(text::child(json, "$stored")));
  const std::string count =
      part.contains("count") ? " of " + std::to_string(number_at(part, "count")) : "";
  return text_at(part, "kind") + count + ", " + bytes_text(number_at(part, "bytes"));
}

struct PlacedPart {
  std::string pointer;
  std::string text;
};

void find_parts(std::vector<PlacedPart>& found, std::string_view json, const std::string& pointer) {
  if (json.starts_with(part_opening)) return found.push_back({pointer, part_text(json)});
  if (!json.contains(part_opening)) return;
  text::JsonCursor cursor(json);
  const bool is_object = cursor.kind() == text::JsonCursor::Kind::object;
  cursor.open();
  for (std::size_t index = 0; cursor.more(); ++index) {
    const std::string token = is_object ? text::unquoted(cursor.key()) : std::to_string(index);
    find_parts(found, cursor.take(), text::pointer_to(pointer, token));
  }
}

}  // namespace

std::string summary_line(const api::Json& summary) {
  std::string line = json_line(summary);
  for (auto at = line.find(part_opening); at != line.npos; at = line.find(part_opening, at + 1)) {
    const std::string_view part = text::JsonCursor(std::string_view(line).substr(at)).take();
    line.replace(at, part.size(), "<" + part_text(part) + ">");
  }
  return line;
}

void print_parts(const Session& session, const api::Job& job) {
  constexpr std::size_t shown_max = 10;
  std::vector<PlacedPart> parts;
  find_parts(parts, job.args.view(), "/args");
  for (const api::Step& step : job.steps) {
    find_parts(parts, step.output.view(), text::pointer_to("/steps", step.id) + "/output");
  }
  find_parts(parts, job.output.view(), "/output");
  for (const api::Step& step : job.steps) {
    find_parts(parts, step.args.view(), text::pointer_to("/steps", step.id) + "/args");
  }
  if (parts.empty()) return;
  Table table({"LARGE VALUE", "SIZE"});
  for (const PlacedPart& part : parts | std::views::take(shown_max)) {
    table.add({{part.pointer}, {part.text}});
  }
  if (parts.size() > shown_max) {
    table.add(
        {{"...", Tone::dim}, {std::to_string(parts.size() - shown_max) + " more", Tone::dim}});
  }
  session.output.print("\n" + table.text(session.output.out()));
  const std::string pointer = in_shell_quotes(parts.front().pointer);
  session.output.note("print one: " + session.command("job part " + job.id + " " + pointer) + "\n");
}

std::string named_value_text(const json::key_value_pair& value) {
  return std::string(value.key()) + " = " + one_line(value.value());
}

void add_values(Table& table, const api::Job& job) {
  for (const auto& value : object_of(job.values)) {
    add_line(table, "value", named_value_text(value));
  }
}

void add_submitted_jobs(Table& table, const api::Job& job) {
  constexpr std::size_t shown_max = 10;
  std::size_t shown = 0;
  for (const api::JobSubmitted& other : items_of(job.submitted)) {
    if (shown++ == shown_max) {
      add_line(table, "detached",
               "and more (see: stepctl job list --tag submitted_by=job:" + job.id + ")");
      return;
    }
    add_line(table, "detached", other.id + " (" + other.state + ") " + other.name);
  }
}

ExitCode view_value(const Session& session, const Answered& answered) {
  session.output.print(compact(text::child(answered.answer.body, "value")) + "\n");
  return ExitCode::done;
}

}  // namespace stepd::stepctl
