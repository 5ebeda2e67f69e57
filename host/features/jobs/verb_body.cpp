#include "host/features/jobs/verb_body.hpp"

#include <utility>

#include "base/json/canonical.hpp"
#include "base/json/json_writer.hpp"
#include "base/time/instant.hpp"
#include "base/time/span.hpp"
#include "host/core/schedule/timetable.hpp"
#include "host/features/content_hash.hpp"
#include "model/names.hpp"
#include "model/record.hpp"

namespace stepd::http {
namespace {

using engine::Verb;

constexpr std::size_t reason_bytes_max = 4096;

std::string_view word_of(Verb::Truth truth) {
  switch (truth) {
    case Verb::Truth::done:
      return "done";
    case Verb::Truth::none:
      return "none";
    case Verb::Truth::undone:
      return "undone";
  }
  return "";
}

void read_rerun(Verb& verb, const Scope& scope, const api::ActOnJobs& body) {
  verb.step = narrowing_name(scope, "from", body.from);
  verb.latest = body.latest == true;
  verb.from_failure = body.failed == true;
  verb.repeats_cleanups = body.repeat_cleanups == true;
  verb.repeats_effects = body.again == true;
  if (verb.from_failure && verb.repeats_effects) {
    invalid("not_allowed", "/again",
            "cannot be combined with failed, which repeats no effect: keep one of the two");
  }
  if (verb.from_failure && !verb.step.empty()) {
    invalid("not_allowed", "/from",
            "cannot be combined with failed, which continues the job's own steps where they "
            "failed: keep one of the two");
  }
}

/// It takes the times that a job's own `run_at` and `delay` take.
engine::NewStart new_start(const Scope& scope, const api::ActOnJobs& body) {
  constexpr engine::TimePoint end = std::chrono::sys_days(std::chrono::year(2200) / 1 / 1);
  const std::string run_at = checked_name(scope, "run_at", body.run_at);
  const std::string delay = checked_name(scope, "delay", body.delay);
  if (run_at.empty() && delay.empty()) {
    invalid("missing_member", "/run_at",
            R"(is required: the new start time; or use delay, such as "2h")");
  }
  if (run_at.empty()) {
    const auto span = text::parse_span(delay);
    if (!span) {
      invalid("bad_span", "/delay",
              R"(must be a duration from now, up to 100 years, such as "90s" or "1h 30m")");
    }
    return {.delay = span};
  }
  if (!delay.empty()) {
    invalid("not_allowed", "/delay", "cannot be combined with run_at: keep one of the two");
  }
  const auto time = schedule::parse_time(run_at);
  if (!time) invalid("bad_time", "/run_at", schedule::time_fault(run_at));
  if (time >= end) invalid("out_of_range", "/run_at", "must lie in the years 1970 to 2199");
  return {.run_at = time};
}

/// What the request id stands for from now on: all that is asked for, the reason included, for it
/// stands in the journal; not who asks (O1).
engine::ContentHash content_of(const Verb& verb) {
  std::string text;
  JsonWriter json(text);
  json.begin_object();
  json.member("verb", engine::name_of(verb.kind));
  json.member("step", verb.step);
  json.member("reason", verb.reason);
  if (!verb.output.empty()) {
    json.member("output", text::JsonText(text::canonical(verb.output.view())));
  }
  if (verb.latest) json.member("latest", true);
  if (verb.retry_mode == Verb::RetryMode::accept_arguments) json.member("accept_arguments", true);
  if (verb.skips_cleanup) json.member("force", true);
  if (verb.from_failure) json.member("failed", true);
  if (verb.repeats_effects) json.member("again", true);
  if (verb.kind == Verb::Kind::resolve) json.member("truth", word_of(verb.truth));
  if (verb.kind == Verb::Kind::priority) json.member("priority", verb.priority);
  if (verb.start.run_at) json.member("run_at", text::to_text(*verb.start.run_at));
  if (verb.start.delay) json.member("delay", text::to_text(*verb.start.delay));
  json.end_object();
  return content_hash(text);
}

/// But for what tells one request from another.
Verb asked_in(const Scope& scope, const api::ActOnJobs& body, Verb::Kind kind) {
  Verb verb;
  verb.kind = kind;
  verb.actor = checked_name(scope, "actor", body.actor);
  verb.reason = checked_text("reason", body.reason, reason_bytes_max);
  if (kind == Verb::Kind::retry) verb.step = narrowing_name(scope, "step", body.step);
  if (kind == Verb::Kind::cancel) verb.skips_cleanup = body.force == true;
  if (kind == Verb::Kind::rerun) read_rerun(verb, scope, body);
  if (body.priority) verb.priority = static_cast<std::int32_t>(body.priority->value);
  if (body.accept_arguments == true) verb.retry_mode = Verb::RetryMode::accept_arguments;
  if (kind == Verb::Kind::reschedule) verb.start = new_start(scope, body);
  // These say which step, and why, because they decide what is true of the outside world.
  if (kind == Verb::Kind::abandon || kind == Verb::Kind::skip || kind == Verb::Kind::resolve) {
    verb.step = required_name(scope, "step", body.step);
    verb.reason = required_text("reason", body.reason, reason_bytes_max);
  }
  if (kind == Verb::Kind::submit) {
    verb.output = checked_json("output", body.output.view(), engine::transaction_output_bytes_max);
  } else if (kind == Verb::Kind::skip || kind == Verb::Kind::resolve) {
    verb.output =
        checked_json("output", body.output.view(), scope.settings.limits.output_bytes_max);
  }
  if (kind != Verb::Kind::resolve) return verb;
  if (body.truth == "none") verb.truth = Verb::Truth::none;
  if (body.truth == "undone") verb.truth = Verb::Truth::undone;
  if (verb.truth != Verb::Truth::done && !verb.output.empty()) {
    invalid("wrong_value", "/output",
            "must be left out: only a step resolved as done has an output");
  }
  return verb;
}

}  // namespace

Verb verb_in(const Scope& scope, const api::ActOnJobs& body, Verb::Kind kind) {
  Verb verb = asked_in(scope, body, kind);
  // A token or a user of single sign-on cannot pass for another actor in the journal.
  if (!scope.caller.token.empty() || scope.caller.claim) verb.actor = scope.caller.actor;
  verb.request_id = checked_name(scope, "request_id", body.request_id);
  if (verb.request_id.empty()) verb.request_id = fresh_id();
  verb.content = content_of(verb);
  return verb;
}

}  // namespace stepd::http
