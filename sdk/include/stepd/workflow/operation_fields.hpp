#pragma once

#include <algorithm>
#include <boost/json/object.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <stepd/bad_value.hpp>
#include <stepd/duration_text.hpp>
#include <stepd/json_text.hpp>
#include <stepd/json_view.hpp>
#include <stepd/separate_compilation.hpp>
#include <stepd/workflow/operation.hpp>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

/// Writes the fields of an operation as the workflow protocol has them.
namespace stepd::detail {

/// The arguments of an operation, with the secrets taken out. Flow::secret returns the marker, the
/// secret's name and the marker again. The marker is random, so no data can pose as a secret.
class OperationArguments final {
 public:
  /// Throws BadValue unless the text is a JSON object.
  OperationArguments(std::string json, std::string_view marker);

  [[nodiscard]] const std::string& text() const { return text_; }
  [[nodiscard]] bool has_secrets() const { return !secrets_.empty(); }
  /// Returns `args` and `secrets`, each after a comma.
  [[nodiscard]] std::string fields() const;
  /// Members are sorted, and null members left out. A new std::optional in a step's arguments thus
  /// does not change the digests of running jobs.
  [[nodiscard]] const std::string& canonical() const { return canonical_; }

 private:
  enum class Form : std::uint8_t { as_given, canonical };

  void append(std::string& to, const JsonView& from, const ValuePath& path, Form form);
  void append_object(std::string& to, const JsonView& from, const ValuePath& path, Form form);
  void append_text(std::string& to, std::string_view text, const ValuePath& path, Form form);
  void require_no_secret(std::string_view text, const ValuePath& path) const;

  std::string_view marker_;
  std::string text_;
  std::string canonical_;
  boost::json::object secrets_;
};

/// A negative duration counts as zero, and one beyond the host's limit of 100 years is cut to it.
[[nodiscard]] std::string bounded_duration_text(std::chrono::milliseconds duration);

/// Returns those of `retry`, `timeout` and `heartbeat` that are set, each after a comma.
[[nodiscard]] std::string policy_fields(const OperationOptions& options);

#if STEPD_DEFINITIONS

STEPD_INLINE OperationArguments::OperationArguments(std::string json, std::string_view marker)
    : marker_(marker) {
  const JsonView view(json);
  if (!view.is_object()) throw BadValue({}, "must be an object");
  canonical_.reserve(json.size());
  append(canonical_, view, {}, Form::canonical);
  if (marker.empty()) {
    text_ = std::move(json);
  } else {
    append(text_, view, {}, Form::as_given);
  }
}

STEPD_INLINE std::string OperationArguments::fields() const {
  return ",\"args\":" + text_ + (has_secrets() ? ",\"secrets\":" + text_of_value(secrets_) : "");
}

STEPD_INLINE void OperationArguments::append(std::string& to, const JsonView& from,
                                             const ValuePath& path, Form form) {
  if (from.is_object()) return append_object(to, from, path, form);
  // A string without escapes and secrets is canonical already.
  const bool is_rewritten =
      from.is_string() && (!marker_.empty() || from.text().find('\\') != std::string_view::npos);
  if (is_rewritten) return append_text(to, from.string(), path, form);
  if (!from.is_array()) return void(to += from.text());
  std::size_t index = 0;
  to += '[';
  from.each_element([&](const JsonView& element) {
    if (index != 0) to += ',';
    append(to, element, ValuePath(path, index++), form);
  });
  to += ']';
}

STEPD_INLINE void OperationArguments::append_object(std::string& to, const JsonView& from,
                                                    const ValuePath& path, Form form) {
  std::vector<std::pair<std::string, JsonView>> members;
  from.each_member([&](const std::string& name, const JsonView& value) {
    if (form == Form::as_given || !value.is_null()) members.emplace_back(name, value);
  });
  if (form == Form::canonical) {
    std::sort(members.begin(), members.end(),
              [](const auto& one, const auto& other) { return one.first < other.first; });
  }
  to += '{';
  for (const auto& [name, value] : members) {
    require_no_secret(name, path);
    if (to.back() != '{') to += ',';
    append_string(to, name);
    to += ':';
    append(to, value, ValuePath(path, name), form);
  }
  to += '}';
}

STEPD_INLINE void OperationArguments::append_text(std::string& to, std::string_view text,
                                                  const ValuePath& path, Form form) {
  const std::size_t size = marker_.size();
  const bool is_secret = size != 0 && text.size() >= 2 * size && text.starts_with(marker_) &&
                         text.find(marker_, size) == text.size() - size;
  if (!is_secret) {
    require_no_secret(text, path);
    return append_string(to, text);
  }
  const std::string_view name = text.substr(size, text.size() - 2 * size);
  secrets_[path.pointer()] = name;
  to += form == Form::as_given ? "null" : "secret";
  if (form == Form::canonical) append_string(to, name);
}

STEPD_INLINE void OperationArguments::require_no_secret(std::string_view text,
                                                        const ValuePath& path) const {
  if (marker_.empty() || text.find(marker_) == std::string_view::npos) return;
  throw BadValue(path.pointer(), "has flow.secret() inside a text, but it must be a whole value");
}

STEPD_INLINE std::string bounded_duration_text(std::chrono::milliseconds duration) {
  constexpr std::chrono::milliseconds longest = std::chrono::hours(24) * 36525;
  return duration_text(std::clamp(duration, {}, longest));
}

STEPD_INLINE std::string policy_fields(const OperationOptions& options) {
  const RetryPolicy& policy = options.retry;
  boost::json::object retry;
  if (policy.attempts_max != 0) retry["attempts_max"] = policy.attempts_max;
  if (policy.initial.count() >= 0) retry["initial"] = duration_text(policy.initial);
  if (policy.max.count() >= 0) retry["max"] = duration_text(policy.max);
  if (policy.multiplier >= 0) retry["multiplier"] = policy.multiplier;
  if (policy.jitter >= 0) retry["jitter"] = policy.jitter;
  std::string fields = retry.empty() ? "" : ",\"retry\":" + text_of_value(retry);
  if (options.timeout.count() != 0) fields += ",\"timeout\":" + json_text_of(options.timeout);
  if (options.heartbeat.count() != 0) fields += ",\"heartbeat\":" + json_text_of(options.heartbeat);
  return fields;
}

#endif

}  // namespace stepd::detail
