#include "host/core/definition/ignored_settings.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "base/time/span.hpp"

namespace stepd::engine {
namespace {

bool only_suspends(std::string_view type) {
  return type == "wait.event" || type == "wait.sleep" || type == "wait.until";
}

/// The bundled step type reports this code only for errors that it retries.
bool is_always_temporary(std::string_view type, std::string_view code) {
  constexpr auto types = std::to_array<std::string_view>(
      {"grpc.call", "http.request", "mail.send", "program.run", "sms.send"});
  constexpr auto prefixes = std::to_array<std::string_view>(
      {"broken_answer", "grpc_aborted", "grpc_deadline_exceeded", "grpc_internal",
       "grpc_unavailable", "grpc_unknown", "http_407", "http_408", "http_421", "http_423",
       "http_425", "http_429", "http_5", "smtp_4", "timed_out", "tls", "unreachable"});
  return std::ranges::count(types, type) != 0 && code != "http_501" && code != "http_505" &&
         std::ranges::any_of(prefixes, [code](auto prefix) { return code.starts_with(prefix); });
}

/// Names the filter's first error after which a call of this body is always followed by another.
std::string retried_for_ever(const Body& body, const CatchFilter& filter) {
  if (body.form != Body::Form::step || !body.job) return {};
  const StepDefinition& call = body.job->steps.front();
  if (!call.snapshot || call.snapshot->retry.ends() || call.snapshot->is_function ||
      only_suspends(call.type)) {
    return {};
  }
  for (const std::string& code : filter.codes) {
    if (call.timeout && code == timed_out_code) return "the step's timeout";
    if (is_always_temporary(call.type, code)) return code;
  }
  return {};
}

/// The earlier clauses take every error that this one names.
bool is_shadowed(const CatchFilter& filter, std::span<const Handler> earlier) {
  return !filter.codes.empty() && std::ranges::all_of(filter.codes, [&](const std::string& code) {
    return std::ranges::any_of(earlier, [&](const Handler& each) {
      return matches(each.filter, code) && (each.filter.in_doubt || !filter.in_doubt);
    });
  });
}

/// Checks the settings of one step.
class IgnoredSettings {
 public:
  IgnoredSettings(const JobDefinition& job, StepIndex index, Findings& findings)
      : job_(job), index_(index), step_(job.steps[index]), findings_(findings) {}

  void of_call(const StepTypeSnapshot& type, const Nesting& place) {
    if (step_.timeout) timeout(type);
    if (step_.heartbeat) heartbeat(type);
    if (step_.type == "wait.event") on_timeout();
    if (step_.retry != RetryOverrides{}) retry(type, place);
    if (step_.compensate_timeout || step_.compensate_retry != RetryOverrides{}) {
      compensation(type, place);
    }
  }

  void of_flow() {
    std::string field;
    for (const Branch& branch : step_.flow->branches) {
      for (std::size_t at = 0; at < branch.handlers.size(); ++at) {
        handler(branch, at, field + pointer_of_handler(branch, at) + "/codes");
      }
      field += "/else";
    }
  }

 private:
  void timeout(const StepTypeSnapshot& type) {
    if (step_.type == "wait.event") {
      warn("/timeout",
           "has no effect, because args decide when the wait ends; set the timeout only there");
    } else if (type.is_function || only_suspends(step_.type)) {
      warn("/timeout",
           "bounds one call, and not the time that " + step_.type +
               " waits; to bound that, put the step into steps and set the timeout beside those");
    }
  }

  void heartbeat(const StepTypeSnapshot& type) {
    if (only_suspends(step_.type)) {
      warn("/heartbeat", "has no effect, because no call runs while the step waits; remove it");
    } else if (type.heartbeat == Duration::zero()) {
      warn("/heartbeat",
           "has no effect, because " + step_.type +
               " is a remote step, whose server cannot send heartbeats; set a timeout instead, or "
               "run the step on a worker");
    } else if (type.kind == StepKind::plain && type.timeout != Duration::zero() &&
               type.heartbeat >= type.timeout) {
      warn("/heartbeat", "has no effect, because the call times out after " +
                             text::to_text(type.timeout) +
                             "; shorten the heartbeat, or raise the timeout");
    }
  }

  void on_timeout() {
    const std::string_view args = step_.args.view();
    if (text::child(args, "on_timeout") == R"("go_on")" && text::child(args, "timeout").empty()) {
      warn("/args/on_timeout", "has no effect without a timeout in args; add one");
    }
  }

  void retry(const StepTypeSnapshot& type, const Nesting& place) {
    const bool is_limited = step_.retry.attempts_max.value_or(0) != 0;
    if (is_limited && type.is_function) {
      warn("/retry/attempts_max",
           "has no effect on a workflow function, which is retried until it is fixed; set the "
           "retry policy of its operations");
    }
    if (type.retry.attempts_max != 1 || !place.past_pivot)
      delays("/retry", step_.retry, type.retry);
  }

  /// A step that itself asks for one attempt, or for a constant delay, gets what it states.
  void delays(const std::string& field, const RetryOverrides& own, const RetryPolicy& policy) {
    if (own.attempts_max == 1) return;
    if (policy.attempts_max == 1 && (own.initial || own.max || own.multiplier || own.jitter)) {
      warn(field, "sets a backoff, which has no effect with a single attempt; raise attempts_max");
    } else if (own.initial > policy.max) {
      warn(field + "/initial",
           "is cut to max, which is " + text::to_text(policy.max) + " here; set max too");
    } else if (own.multiplier > 1.0 && !own.max && policy.initial >= policy.max) {
      warn(field + "/multiplier",
           "has no effect, because the first delay is already max; raise max");
    }
  }

  void compensation(const StepTypeSnapshot& type, const Nesting& place) {
    std::string message = "has no effect, because ";
    if (place.is_in_cleanup && type.kind == StepKind::plain) {
      message += "this step is not compensated; use retry and timeout for its own calls";
    } else if (type.is_function) {
      message += "each operation of a workflow function has its own compensation; set it there";
    } else if (type.kind == StepKind::plain) {
      message += step_.type +
                 " has no compensation; remove it, or add a compensate and set retry and timeout "
                 "inside that";
    } else {
      return delays("/compensate_retry", step_.compensate_retry, type.compensate_retry);
    }
    if (step_.compensate_retry != RetryOverrides{}) warn("/compensate_retry", message);
    if (step_.compensate_timeout) warn("/compensate_timeout", message);
  }

  void handler(const Branch& branch, std::size_t at, const std::string& field) {
    const CatchFilter& filter = branch.handlers[at].filter;
    if (is_shadowed(filter, std::span(branch.handlers).first(at))) {
      warn(field, "are all taken by earlier clauses; remove this clause, or put it first");
    } else if (const std::string error = retried_for_ever(branch.body, filter); !error.empty()) {
      warn(field, "does not catch " + error +
                      ", after which the call is retried without end; set retry.attempts_max");
    }
  }

  void warn(const std::string& field, std::string message) {
    findings_.warn({.code = std::string(setting_ignored_code),
                    .pointer = pointer_of_step(job_, index_) + field,
                    .message = std::move(message)});
  }

  const JobDefinition& job_;
  StepIndex index_;
  const StepDefinition& step_;
  Findings& findings_;
};

/// Returns the object with one more field, or nothing if it has that field or is a reference.
std::optional<std::string> with_field(std::string_view object, std::string_view name,
                                      std::string_view value) {
  if (object.empty()) object = "{}";
  if (!object.starts_with('{')) return std::nullopt;
  text::JsonCursor cursor(object);
  for (cursor.open(); cursor.more(); cursor.take()) {
    const std::string key = text::unquoted(cursor.key());
    if (key == name || key.starts_with('$')) return std::nullopt;
  }
  return std::string(object.substr(0, object.size() - 1)) + (object == "{}" ? "" : ",") +
         text::in_quotes(name).append(":").append(value) + '}';
}

/// Returns the object with a new text in place of `part`, which lies inside it.
std::string replaced(std::string_view object, std::string_view part, std::string_view by) {
  return std::string(object).replace(static_cast<std::size_t>(part.data() - object.data()),
                                     part.size(), by);
}

/// Returns the part of the arguments that describes the step's command, if it has one.
std::string_view command_of(const StepDefinition& step) {
  if (step.type == "program.run_undoable") return text::child(step.args.view(), "run");
  return step.type == "program.run" ? step.args.view() : "";
}

}  // namespace

void obey_settings(StepDefinition& step, const StepType* type) {
  const std::string_view args = step.args.view();
  std::optional<std::string> obeying;
  if (step.timeout && step.type == "wait.event") {
    obeying = with_field(args, "timeout", text::in_quotes(text::to_text(*step.timeout)));
    if (obeying) step.timeout.reset();
  } else if (const std::uint32_t attempts = step.retry.attempts_max.value_or(1); attempts != 1) {
    const std::string_view command = command_of(step);
    // A worker may serve the plugin of release 1.4, which lacks the argument.
    if (command.empty() || (type != nullptr && type->version == 1)) return;
    const auto retrying = with_field(command, "attempts_max", std::to_string(attempts));
    if (retrying) obeying = replaced(args, command, *retrying);
  }
  if (obeying) step.args = text::JsonText(*std::move(obeying));
}

std::vector<text::Problem> take_unobeyed(std::vector<text::Problem>& warnings, Stated stated) {
  constexpr auto codes =
      std::to_array<std::string_view>({setting_ignored_code, "never_there", "never_fits",
                                       "placeholder_in_string", "expressions_off"});
  constexpr auto supplied = std::to_array({"/steps/", "/output", "/finally", "/tags"});
  std::vector<text::Problem> unobeyed;
  std::erase_if(warnings, [&](const text::Problem& each) {
    if (each.code == "expressions_off" && stated.expressions) return true;
    const auto is_in = [&each](const char* field) { return each.pointer.contains(field); };
    const bool is_stored = each.pointer.ends_with("/workflow") ||
                           (stated.workflow && std::ranges::any_of(supplied, is_in));
    if (is_stored || !std::ranges::contains(codes, each.code)) return false;
    unobeyed.push_back(each);
    return true;
  });
  return unobeyed;
}

Stated stated_in(std::string_view job) {
  return {.workflow = !text::child(job, "workflow").empty(),
          .expressions = !text::child(job, "expressions").empty()};
}

void warn_of_ignored_settings(const JobDefinition& job, const StepGraph& graph,
                              const Nesting& nesting, Findings& findings) {
  const auto pivot = pivot_of(job.steps);
  for (StepIndex index = 0; index < job.steps.size(); ++index) {
    const StepDefinition& step = job.steps[index];
    IgnoredSettings check(job, index, findings);
    if (step.flow) {
      check.of_flow();
    } else if (step.snapshot && transaction_of(job) != index) {
      const bool follows_pivot =
          pivot && !may_be_skipped(job.steps[*pivot]) && graph.precedes(*pivot, index);
      check.of_call(*step.snapshot, follows_pivot ? Nesting{.past_pivot = true} : nesting);
    }
  }
}

}  // namespace stepd::engine
