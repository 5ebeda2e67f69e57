#include "host/core/definition/runs_on.hpp"

#include <algorithm>

#include "base/encoding/utf8.hpp"
#include "base/json/json_cursor.hpp"
#include "base/json/json_value.hpp"
#include "host/core/definition/job_reader.hpp"
#include "model/worker_label.hpp"

namespace stepd::engine {
namespace {

/// Returns null or the label without escapes, and an empty text for any other value.
text::JsonText checked_runs_on(std::string_view json) {
  if (json == "null") return text::JsonText("null");
  const std::string label = json.starts_with('"') ? text::unquoted(json) : "";
  return is_label(label) ? text::JsonText(text::in_quotes(label)) : text::JsonText();
}

std::string demand_for_label() {
  return "must be a worker's label (" + std::string(label_form) +
         R"(), {"one_of": PATTERN}, or null for any worker)";
}

/// A pattern is a label in which `*` stands for any letters.
bool is_label_pattern(std::string pattern) {
  std::ranges::replace(pattern, '*', 'x');
  return is_label(pattern);
}

}  // namespace

text::JsonText JobReader::runs_on(const Sent& sent) {
  if (is_computed(sent)) return text::JsonText(text::without_blanks(sent.text));
  if (const std::string_view one_of = text::child(sent.text, "one_of"); !one_of.empty()) {
    const std::string pattern = one_of.starts_with('"') ? text::unquoted(one_of) : "";
    text::JsonText checked(R"({"one_of":)" + text::in_quotes(pattern) + '}');
    if (!is_label_pattern(pattern) || text::value_of(sent.text).as_object().size() != 1) {
      refuse(sent.place, "bad_name",
             R"(must have only "one_of", with a pattern of labels such as "box*": )" +
                 std::string(label_form) + ", and * for any letters");
      return {};
    }
    return checked;
  }
  text::JsonText checked = checked_runs_on(sent.text);
  if (checked.empty()) refuse(sent.place, "bad_name", demand_for_label());
  return checked;
}

Resolution resolve_runs_on(const text::JsonText& runs_on, const Document& document) {
  constexpr std::size_t shown_bytes_max = 120;
  if (!label_pattern_in(runs_on).empty()) return runs_on;
  Resolution resolved = resolve_template(runs_on.view(), document);
  const auto* value = std::get_if<text::JsonText>(&resolved);
  if (value == nullptr) return resolved;
  if (text::JsonText checked = checked_runs_on(value->view()); !checked.empty()) return checked;
  return Error{.code = "bad_arguments",
               .message = "runs_on yields " + text::readable(value->view(), shown_bytes_max) +
                          ", but " + demand_for_label()};
}

}  // namespace stepd::engine
