#include "host/testing/plugin_checker/step_run.hpp"

#include <boost/json.hpp>
#include <future>
#include <memory>
#include <optional>
#include <stop_token>

#include "base/json/json_cursor.hpp"
#include "base/json/json_value.hpp"
#include "host/testing/plugin_checker/debugger.hpp"
#include "host/testing/plugin_checker/interruption.hpp"
#include "host/testing/plugin_checker/module_steps.hpp"
#include "host/testing/plugin_checker/repeated_call.hpp"
#include "host/testing/plugin_checker/trial_process.hpp"
#include "host/testing/plugin_checker/tried_message.hpp"
#include "model/names.hpp"

namespace stepd::workshop {

namespace json = boost::json;
using engine::OutcomeKind;
using engine::Phase;

namespace {

constexpr std::chrono::milliseconds quiesce_budget = std::chrono::seconds(5);
/// Under a debugger nothing is too slow.
constexpr std::chrono::milliseconds no_end = std::chrono::hours(24 * 365);

json::object error_of(const engine::Error& error) {
  json::object told{{"code", error.code}, {"message", error.message}};
  if (!error.details.empty()) told["details"] = text::value_of(error.details.view());
  return told;
}

engine::Outcome outcome_of(const contained::Death& death, const CallEnd& end) {
  engine::Outcome outcome;
  const bool overran = death.by_host == contained::Death::ByHost::overran;
  outcome.kind = overran ? OutcomeKind::timed_out : OutcomeKind::crashed;
  std::string words = contained::in_words(death, "its process");
  if (overran) words += " (" + span_text(end.took) + " after it began)";
  outcome.error = {overran ? "not_stopped" : "crashed",
                   contained::with_print(std::move(words), death.printed),
                   contained::details_of(death)};
  return outcome;
}

std::string words_of(const engine::Wait& wait) {
  if (wait == engine::Wait{}) return "it waits for its next message";
  std::string words = "it waits";
  if (!wait.key.empty()) words += (wait.takes_event ? " for an event " : " as ") + wait.key;
  if (wait.children) words += " for jobs it has started";
  if (wait.due) {
    words += wait.due->span > engine::Duration::zero() ? ", for " + span_text(wait.due->span)
                                                       : ", until a point in time";
  }
  return words + "; a daemon would call it again then";
}

std::string words_of(const engine::TimeoutWish& wish) {
  if (!wish.span) return "cancels the time-out " + wish.name;
  const auto span = std::chrono::floor<std::chrono::microseconds>(*wish.span);
  return "sets the time-out " + wish.name + " in " + span_text(span);
}

json::object told(const engine::Publish& message) {
  json::object members{{"type", message.type}, {"body", text::value_of(message.body.view())}};
  const auto add = [&members](const char* name, const std::string& text) {
    if (!text.empty()) members[name] = text;
  };
  add("name", message.name);
  add("id", message.id);
  add("correlation", message.correlation);
  add("to", message.to);
  if (!message.headers.empty()) members["headers"] = text::value_of(message.headers.view());
  return members;
}

/// What it wants of its messages; a saga's state is what the next call of it begins with.
void add_messages(json::object& call, const engine::StepType& type,
                  const engine::Outcome& outcome) {
  if (type.hears.empty() && outcome.messages.empty()) return;
  json::array& published = call["published"].emplace_array();
  for (const engine::Publish& message : outcome.messages) published.push_back(told(message));
  if (!type.message_saga) return;
  json::array& timeouts = call["timeouts"].emplace_array();
  for (const engine::TimeoutWish& wish : outcome.timeouts) {
    json::object timeout{{"name", wish.name}, {"after_us", nullptr}};
    if (wish.span) timeout["after_us"] = wish.span->count();
    timeouts.push_back(std::move(timeout));
  }
  call["state"] = outcome.checkpoint ? text::value_of(*outcome.checkpoint) : json::value();
}

void tell_messages(Report& report, const engine::StepType& type, const engine::Outcome& outcome) {
  for (const engine::Publish& message : outcome.messages) {
    report.print("publishes " + message.type + " " + std::string(message.body.view()) + "\n");
  }
  for (const engine::TimeoutWish& wish : outcome.timeouts) report.print(words_of(wish) + "\n");
  if (type.message_saga && outcome.checkpoint) report.print("state " + *outcome.checkpoint + "\n");
}

json::object told(Phase phase, const CallEnd& end, const engine::Outcome& outcome) {
  json::object call{{"phase", engine::name_of(phase)},
                    {"outcome", engine::name_of(outcome.kind)},
                    {"took_us", end.took.count()},
                    {"output", nullptr},
                    {"error", nullptr}};
  if (!outcome.output.empty()) call["output"] = text::value_of(outcome.output.view());
  if (!outcome.error.code.empty()) call["error"] = error_of(outcome.error);
  if (outcome.retry_after) call["retry_after_us"] = outcome.retry_after->count();
  if (outcome.wait) call["waits"] = words_of(*outcome.wait);
  return call;
}

void tell(Report& report, Phase phase, const CallEnd& end, const engine::Outcome& outcome) {
  std::string text = std::string(engine::name_of(phase)) + " " +
                     std::string(engine::name_of(outcome.kind)) + " in " + span_text(end.took);
  if (!outcome.error.code.empty()) {
    if (outcome.error.code != engine::name_of(outcome.kind)) text += ": " + outcome.error.code;
    if (!outcome.error.message.empty()) text += ": " + outcome.error.message;
  }
  if (outcome.wait) text += ": " + words_of(*outcome.wait);
  const bool says_enough = report.is_quiet() && outcome.kind == OutcomeKind::succeeded;
  if (!says_enough) report.print(text + "\n");
  if (end.death() != nullptr) {
    contained::Death death = *end.death();
    if (!report.is_quiet()) death.sanitizer_report.clear();  // It was shown as it was printed.
    for (const std::string& block : contained::crash_report(death)) report.print(block + "\n");
  } else if (!outcome.error.details.empty()) {
    const std::string_view details = outcome.error.details.view();
    const bool was_logged = !report.is_quiet() && details.starts_with(R"({"backtrace":)");
    if (!was_logged) report.print(text::indented(details));
  }
  if (!outcome.output.empty()) report.print(text::indented(outcome.output.view()));
}

/// One step of a loaded plugin, called phase by phase.
class Run final {
 public:
  Run(const RunStep& work, TrialProcess& process, std::stop_token stop, Report& report)
      : work_(work), process_(process), stop_(std::move(stop)), report_(report) {}

  [[nodiscard]] int of(const engine::StepType& type, TrialJob& job, bool json) {
    std::optional<Debugger> debugger;
    if (work_.debug) {
      debugger.emplace(process_.number(), stop_, [this](auto text) { report_.say(text); });
      if (stop_.stop_requested()) {
        report_.say("error: interrupted; the step was not called");
        return 1;
      }
    }
    json::array calls;
    bool all_well = true;
    for (const Phase phase : work_.phases) {
      const CallEnd end = call(type, phase, job);
      const engine::Outcome outcome =
          end.outcome() ? *end.outcome() : outcome_of(*end.death(), end);
      if (json) {
        json::object call = told(phase, end, outcome);
        add_messages(call, type, outcome);
        calls.push_back(std::move(call));
      } else {
        tell(report_, phase, end, outcome);
        if (!report_.is_quiet()) tell_messages(report_, type, outcome);
      }
      const bool goes_on = type.message_saga && outcome.kind == OutcomeKind::suspended;
      all_well = all_well && (outcome.kind == OutcomeKind::succeeded || goes_on);
      if (end.death()) break;
    }
    if (json) report_.print(text::indented(text::text_of(document(type, std::move(calls)))));
    return all_well ? 0 : 1;
  }

 private:
  [[nodiscard]] CallEnd call(const engine::StepType& type, Phase phase, TrialJob& job) {
    const auto declared = phase == Phase::compensate ? type.compensate_timeout : type.timeout;
    const TrialProcess::Wish wish{
        .phase = phase,
        .limit = work_.debug ? std::chrono::milliseconds::zero()
                             : std::chrono::ceil<std::chrono::milliseconds>(declared),
        .stop = stop_};
    CallEnd end = process_.call(job, wish, report_.listener());
    if (end.was_stopped && !stop_.stop_requested()) {
      report_.note("the call was asked to stop: its time-out of " + span_text(declared) +
                   " was over");
    }
    return end;
  }

  [[nodiscard]] json::object document(const engine::StepType& type, json::array calls) const {
    return {{"file", work_.file}, {"type", type.name}, {"calls", std::move(calls)}};
  }

  const RunStep& work_;
  TrialProcess& process_;
  const std::stop_token stop_;
  Report& report_;
};

/// A signal ends a slow start. A quick one is not watched, because ending the watch takes a moment.
auto start_interruptibly(const ModuleCopy& module, const TrialProcess::Setting& setting,
                         const Interruption& interruption) {
  auto started =
      std::async(std::launch::async, [&] { return TrialProcess::start(module, setting); });
  if (started.wait_for(std::chrono::seconds(1)) == std::future_status::ready) return started.get();
  const auto watch = interruption.end_after([&module] { module.remove(); });
  return started.get();
}

}  // namespace

int run_step(const RunStep& work, bool json, Report& report) {
  const std::string args = object_text(work.args, "--args");
  const std::string configuration = object_text(work.configuration, "--config");
  const bool has_state = !work.state.words.empty();
  const std::string state = has_state ? object_text(work.state, "--state") : std::string();
  const plugin::SecretPlaces secrets = given_secrets(work);
  auto repeated = repeated_call(work, secrets);
  const Interruption interruption;
  const auto copied = ModuleCopy::of(work.file);
  if (const auto* refusal = std::get_if<plugin::Refusal>(&copied)) {
    report.say("error: " + refusal->sentence);
    return 1;
  }
  TrialProcess::Setting setting{
      .tricks = {.may_be_traced = work.debug},
      .configuration = configuration,
      .secrets = secrets,
      .heard = [&report](std::string_view text) { report.note("plugin: " + std::string(text)); }};
  if (work.debug) setting.stop_grace = no_end;
  auto started = start_interruptibly(std::get<ModuleCopy>(copied), setting, interruption);
  if (const auto* fault = std::get_if<TrialProcess::Fault>(&started)) {
    report.say("error: " + work.file + " " + fault->fact);
    return 1;
  }
  auto& process = *std::get<std::unique_ptr<TrialProcess>>(started);
  const auto* offered = type_named(process.description(), work.type, work.file, report);
  if (offered == nullptr) return 1;
  const auto type = tried_with(*offered, work.message);
  if (!type) {
    report.say("error: " + heard_by(*offered) + ", and not " + work.message);
    return 1;
  }
  auto completed_args = repeated ? repeated->request.args : completed(*type, args, report);
  if (!completed_args) return 1;
  TrialJob job(*type, *completed_args);
  if (repeated) job.repeat(*std::move(repeated));
  if (has_state) job.records().save({.bytes = state});
  std::stop_source stop;
  const auto watch = interruption.watch([&](int signal) {
    // The first one asks the call to stop. Under a debugger that has no end, and nobody is there to
    // send another once the terminal is gone.
    const bool is_alone = work.debug && signal == SIGHUP;
    if (!stop.request_stop() || is_alone) static_cast<void>(process.end());
  });
  const int code = Run(work, process, stop.get_token(), report).of(*type, job, json);
  if (const auto trouble = process.quiesce(quiesce_budget)) {
    report.note("warning: " + work.file + " " + *trouble);
  }
  return code;
}

}  // namespace stepd::workshop
