#include "host/core/definition/arguments.hpp"

#include <algorithm>
#include <array>
#include <boost/json/value.hpp>
#include <string>
#include <utility>

#include "base/json/completed.hpp"
#include "base/json/json_cursor.hpp"
#include "base/json/json_pointer.hpp"
#include "base/json/json_value.hpp"
#include "base/json/value_name.hpp"
#include "base/schema/schema.hpp"
#include "host/core/definition/document.hpp"
#include "host/core/definition/runs_on.hpp"
#include "host/core/definition/value_reads.hpp"
#include "model/name_check.hpp"

namespace stepd::engine {
namespace {

using Problems = std::vector<text::Problem>;

constexpr std::size_t tags_max = 16;
constexpr std::size_t tag_name_bytes_max = 100;
constexpr std::size_t tag_value_bytes_max = 600;
constexpr std::array<std::string_view, 5> host_tags{"workflow", "schedule", "queue", "error",
                                                    "failed_step"};

/// A tag's value as a JSON string, empty if the tag is left out; or what is wrong with it.
std::variant<std::string, Error> tag_value(std::string_view json, const Document& document) {
  Resolution resolved = resolve_template(json, document);
  if (auto* error = std::get_if<Error>(&resolved)) return std::move(*error);
  const std::string_view value = std::get<text::JsonText>(resolved).view();
  using Kind = text::JsonCursor::Kind;
  const Kind kind = text::JsonCursor(value).kind();
  if (kind == Kind::null) return std::string();
  const std::string plain = text::value_name(value).text;
  const bool is_scalar = kind == Kind::string || kind == Kind::number;
  if (is_scalar && plain.size() <= tag_value_bytes_max && is_printable(plain)) {
    return text::in_quotes(plain);
  }
  return Error{.message =
                   "must be a string or a number of at most 600 bytes without control characters, "
                   "or null to leave the tag out"};
}

Problems resolve_tags(JobDefinition& job, PartSource* parts) {
  Problems problems;
  const Document document{.job = job, .parts = parts};
  std::string tags;
  text::JsonCursor cursor(job.tags.view());
  cursor.open();
  while (cursor.more()) {
    const std::string name = text::unquoted(cursor.key());
    auto value = tag_value(cursor.take(), document);
    if (auto* error = std::get_if<Error>(&value)) {
      problems.push_back({"bad_tag", text::pointer_to("/tags", name), std::move(error->message)});
    } else if (const std::string& json = std::get<std::string>(value); !json.empty()) {
      tags.append(tags.empty() ? "{" : ",").append(text::in_quotes(name)).append(":").append(json);
    }
  }
  job.tags = text::JsonText(tags.empty() ? tags : tags + '}');
  return problems;
}

}  // namespace

Problems bind_arguments(JobDefinition& job, text::JsonText args, PartSource* parts) {
  job.args = std::move(args);
  if (job.workflow) {
    if (job.args.empty()) job.args = text::JsonText("{}");
    const auto large = parse_stand_in(job.args.view());
    if (text::JsonCursor(job.args.view()).kind() != text::JsonCursor::Kind::object ||
        (large && large->kind != StandIn::Kind::object)) {
      return {{"wrong_type", "/args", "must be an object"}};
    }
  }
  if (job.workflow && !job.workflow->args_schema.empty()) {
    std::string filled;
    if (parts != nullptr && text::has_stand_in(job.args.view()))
      append_whole(filled, job.args.view(), *parts);
    const std::string_view whole = filled.empty() ? job.args.view() : filled;
    boost::json::value value = text::value_of(whole);
    text::SchemaVerdict verdict = text::check_and_complete(
        value, text::StepSchema(job.workflow->args_schema), {.pointer = "/args"});
    if (!verdict.problems.empty()) return std::move(verdict.problems);
    if (verdict.completed) job.args = text::JsonText(text::completed(whole, value));
  }
  if (!job.runs_on.empty()) {
    Resolution label = resolve_runs_on(job.runs_on, {.job = job, .parts = parts});
    if (auto* error = std::get_if<Error>(&label)) return {{"bad_name", "/runs_on", error->message}};
    job.runs_on = std::get<text::JsonText>(std::move(label));
  }
  return job.tags.empty() ? Problems() : resolve_tags(job, parts);
}

Problems check_tag_names(const text::JsonText& tags) {
  Problems problems;
  text::JsonCursor cursor(tags.view());
  cursor.open();
  for (std::size_t count = 1; cursor.more(); ++count) {
    if (count > tags_max) return {{"too_many_tags", "/tags", "has more than 16 tags, the limit"}};
    const std::string name = text::unquoted(cursor.key());
    cursor.take();
    if (!is_word(name) || name.size() > tag_name_bytes_max) {
      problems.push_back({"bad_name", text::pointer_to("/tags", name),
                          "is not a tag name: use up to 100 letters, digits, '_', '-' and '.'"});
    } else if (std::ranges::count(host_tags, name) != 0) {
      problems.push_back({"bad_name", text::pointer_to("/tags", name),
                          "is a tag that stepd sets itself; choose another name"});
    }
  }
  return problems;
}

}  // namespace stepd::engine
