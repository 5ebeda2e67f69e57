/// Keeps the data in a job from being read as references. <stepd/client/job.hpp> makes references.
#pragma once

#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <boost/json/value.hpp>
#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <optional>
#include <stepd/bad_value.hpp>
#include <stepd/json_text.hpp>
#include <stepd/separate_compilation.hpp>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace stepd::detail {

/// Returns `{name: value}` with one of the marks of json_text.hpp.
[[nodiscard]] boost::json::object marked(std::string_view name, boost::json::value value,
                                         std::string_view mark);

/// Returns the job as stepd must get it: only the program's references are references, and other
/// data that stepd would interpret is in `$literal`. Throws BadValue for a plain object that looks
/// like a reference. The job's `args` are data, unless a schedule submits it.
[[nodiscard]] boost::json::object escaped_job(boost::json::object job, bool is_scheduled = false);

/// Returns a step's arguments, given as JSON text, in a form that stepd does not interpret.
[[nodiscard]] boost::json::value escaped_arguments(std::string_view json);

#if STEPD_DEFINITIONS

/// Walks through one job, and changes it in place.
class JobEscaper final {
 public:
  /// A step has fields, a template may have references, and a string in a setting has no `${…}`.
  enum class Place : std::uint8_t { step, in_template, setting, data };

  /// `expressions` is empty if the job states nothing, and has no expression.
  explicit JobEscaper(std::optional<bool> expressions) : expressions_(expressions) {}

  [[nodiscard]] static Place place_of(std::string_view field, const boost::json::value& value) {
    if (is_among(field, {"steps", "race", "else", "catch", "finally", "compensate"})) {
      return Place::step;
    }
    const bool is_template = is_among(field, {"args", "output", "tags", "initial", "fail"}) ||
                             (field == "for_each" && !value.is_string());
    return is_template ? Place::in_template : Place::setting;
  }

  [[nodiscard]] static bool has_expression(const boost::json::value& value) {
    if (const auto* items = value.if_array()) {
      return std::any_of(items->begin(), items->end(), has_expression);
    }
    return value.is_object() && has_own_expression(value.get_object());
  }
  [[nodiscard]] static bool has_own_expression(const boost::json::object& fields) {
    if (has_mark(fields, reference_mark) && is_expression(fields)) return true;
    return std::any_of(fields.begin(), fields.end(),
                       [](const auto& field) { return has_expression(field.value()); });
  }

  void visit(boost::json::value& value, const ValuePath& path, Place place) {
    if (auto* items = value.if_array()) {
      std::size_t index = 0;
      for (auto& item : *items) visit(item, ValuePath(path, index++), place);
    } else if (value.is_object()) {
      visit_object(value, path, place);
    } else if (value.is_string() && place == Place::in_template && expressions_ == true &&
               has_placeholder(value.get_string())) {
      value = marked("$literal", std::move(value), verbatim_mark);
    }
  }

 private:
  [[nodiscard]] static bool is_among(std::string_view name,
                                     std::initializer_list<std::string_view> names) {
    return std::find(names.begin(), names.end(), name) != names.end();
  }
  [[nodiscard]] static bool is_expression(const boost::json::object& fields) {
    return fields.contains("$cel") || fields.contains("$text");
  }

  void visit_object(boost::json::value& value, const ValuePath& path, Place place) {
    boost::json::object& fields = value.get_object();
    if (has_mark(fields, verbatim_mark)) return;
    const bool is_reference = has_mark(fields, reference_mark);
    if (is_reference) accept(fields, path, place);
    const bool is_wrapped = !is_reference && place != Place::data && needs_literal(fields, path);
    if (const auto* name = fields.if_contains("as"); place == Place::step && name != nullptr) {
      if (name->is_string()) variables_.emplace_back(name->get_string());
    }
    for (auto& field : fields) {
      if (is_reference && !is_among(field.key(), {"$default", "$literal"})) continue;
      const Place inner = place == Place::step ? place_of(field.key(), field.value()) : place;
      const bool is_data = is_wrapped || field.key() == "$literal";
      visit(field.value(), ValuePath(path, field.key()), is_data ? Place::data : inner);
    }
    if (is_wrapped) value = marked("$literal", std::move(value), verbatim_mark);
  }

  void accept(boost::json::object& reference, const ValuePath& path, Place place) const {
    if (place == Place::data) throw BadValue(path.pointer(), std::string(misplaced_reference));
    if (expressions_ == false && is_expression(reference)) {
      throw BadValue(path.pointer(), "is an expression, but expressions is false; remove that");
    }
    reference.erase(reference_mark);
    reference[verbatim_mark] = mark_value();
  }

  /// Says whether stepd would interpret or refuse a plain object, and throws if it may be meant so.
  [[nodiscard]] bool needs_literal(const boost::json::object& fields, const ValuePath& path) const {
    bool is_special = false;
    for (const auto& field : fields) {
      const std::string_view key = field.key();
      if (key.empty() || key.front() != '$') continue;
      const auto* text = field.value().if_string();
      const bool is_source = key == "$cel" || key == "$text";
      const bool takes_text = key == "$secret" || (is_source && expressions_ != false);
      if ((key == "$ref" && text != nullptr && (text->empty() || text->front() == '/')) ||
          (fields.size() == 1 && (key == "$literal" || (takes_text && text != nullptr)))) {
        throw BadValue(path.pointer(), "is a plain object with " + std::string(key) +
                                           "; write stepd::client::" + std::string(key.substr(1)) +
                                           "(...), or wrap data from outside in "
                                           "stepd::client::literal(...)");
      }
      is_special =
          is_special || key == "$ref" || key == "$literal" || (is_source && expressions_ == true);
    }
    return is_special;
  }

  /// stepd passes other placeholders on, such as a shell's `${HOME}`.
  [[nodiscard]] bool has_placeholder(std::string_view rest) const {
    constexpr std::string_view letters =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_";
    for (std::size_t at = 0; (at = rest.find_first_not_of("${ ", rest.find("${"))) < rest.size();) {
      rest.remove_prefix(at);
      const std::string_view name = rest.substr(0, rest.find_first_not_of(letters));
      if (std::find(variables_.begin(), variables_.end(), name) != variables_.end() ||
          is_among(name, {"args", "steps", "job", "tenant", "now", "secret", "item", "index",
                          "previous", "error", "output", "outcome", "execute_key", "scheduled_at",
                          "previous_at", "previous_run_at"})) {
        return true;
      }
    }
    return false;
  }

  std::optional<bool> expressions_;
  std::vector<std::string> variables_;  // The job's loops have named these with `as`.
};

STEPD_INLINE boost::json::object marked(std::string_view name, boost::json::value value,
                                        std::string_view mark) {
  boost::json::object fields;
  fields[name] = std::move(value);
  fields[mark] = mark_value();
  return fields;
}

STEPD_INLINE boost::json::object escaped_job(boost::json::object job, bool is_scheduled) {
  std::optional<bool> expressions;
  const auto* stated = job.if_contains("expressions");
  if (stated != nullptr && stated->is_bool()) expressions = stated->get_bool();
  if (job.contains("workflow") || (is_scheduled && !expressions)) expressions = true;
  if (!expressions && JobEscaper::has_own_expression(job)) {
    job["expressions"] = expressions.emplace(true);
  }
  for (auto& field : job) {
    const std::string_view name = field.key();
    const bool is_of_schedule = is_scheduled && (name == "args" || name == "tags");
    JobEscaper(is_of_schedule ? true : expressions)
        .visit(field.value(), ValuePath(ValuePath(), name),
               name == "args" && !is_scheduled ? JobEscaper::Place::data
                                               : JobEscaper::place_of(name, field.value()));
  }
  return job;
}

STEPD_INLINE boost::json::value escaped_arguments(std::string_view json) {
  boost::json::value args = value_of(JsonView(json), {});
  // A JsonText keeps the escapes of whoever has written it.
  const bool is_plain =
      json.find(R"("$)") == std::string::npos && json.find(R"("\u0024)") == std::string::npos;
  if (is_plain) return args;
  return marked("$literal", std::move(args), verbatim_mark);
}

#endif

}  // namespace stepd::detail
