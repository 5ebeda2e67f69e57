#include "host/definition/runs_on.hpp"

#include "host/definition/job_reader.hpp"
#include "host/model/worker_label.hpp"
#include "host/text/json_cursor.hpp"
#include "host/text/utf8.hpp"

namespace stepd::engine {
namespace {

/// Returns null or the label without escapes, and an empty text for any other value.
text::JsonText checked_runs_on(std::string_view json) {
  if (json == "null") return text::JsonText("null");
  const std::string label = json.starts_with('"') ? text::unquoted(json) : "";
  return is_label(label) ? text::JsonText(text::in_quotes(label)) : text::JsonText();
}

std::string demand_for_label() {
  return "must be a worker's label (" + std::string(label_form) + "), or null for any worker";
}

}  // namespace

text::JsonText JobReader::runs_on(const Sent& sent) {
  if (is_computed(sent)) return text::JsonText(text::without_blanks(sent.text));
  text::JsonText checked = checked_runs_on(sent.text);
  if (checked.empty()) refuse(sent.place, "bad_name", demand_for_label());
  return checked;
}

Resolution resolve_runs_on(const text::JsonText& runs_on, const Document& document) {
  constexpr std::size_t shown_bytes_max = 120;
  Resolution resolved = resolve_template(runs_on.view(), document);
  const auto* value = std::get_if<text::JsonText>(&resolved);
  if (value == nullptr) return resolved;
  if (text::JsonText checked = checked_runs_on(value->view()); !checked.empty()) return checked;
  return Error{.code = "bad_arguments",
               .message = "runs_on yields " + text::readable(value->view(), shown_bytes_max) +
                          ", but " + demand_for_label()};
}

}  // namespace stepd::engine
