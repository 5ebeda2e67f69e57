#include "host/features/responses.hpp"

#include <format>

#include "host/features/hints.hpp"
#include "model/names.hpp"

namespace stepd::http {

std::optional<std::string> unless_empty(std::string_view text) {
  return text.empty() ? std::nullopt : std::optional(std::string(text));
}

std::optional<std::vector<std::string>> unless_empty(std::vector<std::string> texts) {
  return texts.empty() ? std::nullopt : std::optional(std::move(texts));
}

std::optional<std::string> unless_zero(engine::Duration span) {
  return span == engine::Duration{} ? std::nullopt : std::optional(to_text(span));
}

std::optional<std::string> maybe_text(std::optional<engine::TimePoint> time) {
  return time ? std::optional(to_text(*time)) : std::nullopt;
}

std::optional<std::string> maybe_text(std::optional<engine::JobId> job) {
  return job ? std::optional(engine::to_text(*job)) : std::nullopt;
}

std::optional<api::Error> error_field(const engine::Error& error) {
  if (error == engine::Error{}) return std::nullopt;
  return api::Error{.code = error.code, .message = error.message, .details = error.details};
}

std::optional<bool> if_true(bool value) { return value ? std::optional(true) : std::nullopt; }

api::RetryPolicy policy_field(const engine::RetryPolicy& retry) {
  return {.attempts_max =
              api::Json(retry.ends() ? std::to_string(retry.attempts_max) : R"("unlimited")"),
          .initial = to_text(retry.initial),
          .max = to_text(retry.max),
          .multiplier = retry.multiplier,
          .jitter = retry.jitter};
}

std::string to_text(engine::ModuleHash hash) { return std::format("{:016x}", hash.value); }

std::vector<api::Remark> remarks_of(const std::vector<text::Problem>& problems) {
  std::vector<api::Remark> remarks;
  remarks.reserve(problems.size());
  for (const text::Problem& each : problems) {
    remarks.push_back({.code = each.code, .pointer = each.pointer, .message = each.message});
  }
  return remarks;
}

std::vector<api::WhyReason> reason_fields(const std::vector<engine::Reason>& reasons) {
  std::vector<api::WhyReason> fields;
  fields.reserve(reasons.size());
  for (const engine::Reason& reason : reasons) {
    fields.push_back({
        .step = unless_empty(reason.step),
        .code = std::string(reason.code),
        .message = with_commands(reason.message, reason.hints),
        .until = maybe_text(reason.until),
        .child = maybe_text(reason.child),
        .path = unless_empty(reason.path),
        .phase = unless_empty(reason.path.empty() ? "" : engine::name_of(reason.phase)),
        .next = reason.hints.empty() ? std::nullopt : std::optional(requests_of(reason.hints)),
        .accept_arguments = if_true(reason.accepts_arguments),
    });
    if (reason.gives_up_at) fields.back().gives_up_at = to_text(*reason.gives_up_at);
  }
  return fields;
}

}  // namespace stepd::http
