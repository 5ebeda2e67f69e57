#include <signal.h>
#include <sys/wait.h>

#include <algorithm>
#include <set>

#include "host/testing/plugin_checker/conduct.hpp"

namespace stepd::workshop {

using engine::OutcomeKind;
using engine::Phase;

namespace {

/// Each host function takes two processes and several calls of the step.
constexpr std::size_t functions_max = 100;
constexpr std::chrono::minutes tried_for{1};

bool died_as_planned(const contained::Death& death) {
  return death.by_host == contained::Death::ByHost::no && WIFSIGNALED(death.status) &&
         WTERMSIG(death.status) == SIGKILL && !death.told;
}

/// An exception that is no answer of a step's is a fault of its code, more likely than not.
bool may_succeed_later(const engine::Outcome& outcome) {
  return outcome.kind == OutcomeKind::suspended ||
         (outcome.kind == OutcomeKind::retry && outcome.error.code != "exception");
}

std::string name_of(Phase phase) {
  return phase == Phase::compensate ? "a compensation" : "a call";
}

/// A step that dies at one host function of its execute or its compensation, and what is found by
/// those who come after.
class CrashedStep final {
 public:
  CrashedStep(Trial& trial, std::unique_ptr<TrialProcess>& after, Phase phase)
      : trial_(trial), after_(after), phase_(phase), job_(trial.job()) {
    if (phase_ == Phase::compensate) {
      static_cast<void>(Trial::settle(*after_, *job_, Phase::execute));
    }
  }

  /// False: the call ended before it came to the point.
  [[nodiscard]] bool crashes_at(const HostTricks::Crash& point) {
    auto process = trial_.start({.crash = point});
    first_ = Trial::call(*process, *job_, phase_);
    return first_.death() != nullptr;
  }
  /// Nothing: it goes on as if nothing had been, and can be undone.
  [[nodiscard]] std::optional<Finding> fault() {
    if (!died_as_planned(*first_.death())) return fault_of(first_);
    if (phase_ == Phase::execute) {
      if (auto fault = fault_of_going_on()) return fault;
    }
    if (!trial_.is_saga()) return std::nullopt;
    const CallEnd undone = Trial::settle(*after_, *job_, Phase::compensate);
    if (auto fault = fault_of(undone)) return fault;
    const auto kind = undone.outcome()->kind;
    if (kind != OutcomeKind::failed && kind != OutcomeKind::refused) return std::nullopt;
    return failed("its compensation " + words_of(*undone.outcome()));
  }
  void undo() { trial_.undo(after_, *job_); }

 private:
  [[nodiscard]] std::optional<Finding> fault_of_going_on() {
    if (trial_.type().offers_probe) {
      const CallEnd probed = Trial::settle(*after_, *job_, Phase::probe);
      if (auto fault = fault_of(probed)) return fault;
      const auto kind = probed.outcome()->kind;
      if (kind == OutcomeKind::succeeded) return std::nullopt;
      const bool is_known = kind == OutcomeKind::no_effect;
      if (trial_.type().not_repeatable && !is_known) return std::nullopt;  // it parks
    }
    const CallEnd again = Trial::settle(*after_, *job_, Phase::execute);
    if (auto fault = fault_of(again)) return fault;
    const auto kind = again.outcome()->kind;
    const bool goes_on = kind == OutcomeKind::succeeded || kind == OutcomeKind::suspended;
    if (goes_on) return std::nullopt;
    return failed("called again it " + words_of(*again.outcome()) +
                  ", though without the crash it does not; a call under the same idempotency key "
                  "must come to the same");
  }

  Trial& trial_;
  std::unique_ptr<TrialProcess>& after_;
  const Phase phase_;
  std::unique_ptr<TrialJob> job_;
  CallEnd first_{.how = contained::Death{}};
};

/// The numbers up to this one, or as many of them as are to be tried, in an order of chance: a call
/// that is too slow for all is not only tried at its beginning.
std::vector<std::uint32_t> some_of(std::uint32_t functions, Chance& chance) {
  std::set<std::uint32_t> chosen;
  while (chosen.size() < std::min<std::size_t>(functions, functions_max)) {
    chosen.insert(1 + static_cast<std::uint32_t>(chance() % functions));
  }
  std::vector<std::uint32_t> order(chosen.begin(), chosen.end());
  std::ranges::shuffle(order, chance);
  return order;
}

/// Nothing: the call ended before it came to the point. A finding that has passed: it bears it.
std::optional<Finding> try_point(Trial& trial, std::unique_ptr<TrialProcess>& after, Phase phase,
                                 const HostTricks::Crash& point) {
  CrashedStep step(trial, after, phase);
  if (!step.crashes_at(point)) {
    step.undo();
    return std::nullopt;
  }
  auto fault = step.fault();
  if (!fault) return passed("");
  fault->says = "after a crash " + std::string(point.after ? "right after" : "right before") +
                " host function " + std::to_string(point.at) + " of " + name_of(phase) + ": " +
                fault->says;
  return fault;
}

/// Counts what a call asks of its host when nothing disturbs it, or says what is wrong with it.
/// `after` is a process for what comes before and after that call.
std::variant<Count, Finding> counted_call(Trial& trial, std::unique_ptr<TrialProcess>& after,
                                          Phase phase) {
  const auto job = trial.job();
  if (phase == Phase::compensate) static_cast<void>(Trial::settle(*after, *job, Phase::execute));
  Count count;
  const Listener listener{
      .log = [&count](std::int32_t, std::string_view message, std::string_view fields) {
        count = contained::told_count(message, fields).value_or(count);
      }};
  auto process = trial.start({.counts = true});
  const CallEnd end = process->call(*job, {.phase = phase, .limit = Trial::call_max}, listener);
  if (auto fault = fault_of(end)) return *std::move(fault);
  if (phase == Phase::execute) trial.undo(after, *job);
  return count;
}

Finding crash_everywhere(Trial& trial, Phase phase, Chance& chance) {
  auto after = trial.start();
  const auto counted = counted_call(trial, after, phase);
  if (const auto* fault = std::get_if<Finding>(&counted)) return *fault;
  const std::uint32_t functions = std::get<Count>(counted).called;
  const auto end = std::chrono::steady_clock::now() + tried_for;
  std::uint32_t borne = 0;
  for (const std::uint32_t at : some_of(functions, chance)) {
    if (std::chrono::steady_clock::now() >= end) break;
    const auto before = try_point(trial, after, phase, {.at = at, .after = false});
    if (before && before->verdict == Verdict::failed) return *before;
    const auto behind = try_point(trial, after, phase, {.at = at, .after = true});
    if (behind && behind->verdict == Verdict::failed) return *behind;
    if (before && behind) ++borne;
  }
  const std::string where = "of " + name_of(phase);
  if (borne == 0) return skipped("there is no host function " + where + " to crash it at");
  const std::string all = std::to_string(functions);
  return passed("answers as ever after a crash before and after " +
                (borne == functions
                     ? "each host function " + where + " (" + all + ")"
                     : std::to_string(borne) + " of " + all + " host functions " + where) +
                "; whether its work was done once is not seen here, but by a test with "
                "survives_every_crash");
}

}  // namespace

Finding check_crash(Trial& trial, Chance& chance) {
  if (trial.type().not_repeatable && !trial.type().offers_probe) {
    return skipped("is declared not repeatable and has no probe: after a crash it parks");
  }
  if (auto why = trial.why_not_plain()) return *std::move(why);
  return crash_everywhere(trial, Phase::execute, chance);
}

Finding check_key(Trial& trial, Chance&) {
  if (!trial.is_saga()) return skipped("is a plain step: it may have no effect");
  if (auto why = trial.why_not_plain()) return *std::move(why);
  auto after = trial.start();
  const auto counted = counted_call(trial, after, Phase::execute);
  if (const auto* fault = std::get_if<Finding>(&counted)) return *fault;
  if (std::get<Count>(counted).asked_for_key) return passed("asks for its idempotency key");
  Finding finding = passed("never asks for its idempotency key");
  finding.details.emplace_back(
      "after a crash it is called again, and its work is done twice unless whoever does it is "
      "given "
      "context.idempotency_key()");
  return finding;
}

Finding check_compensate_crash(Trial& trial, Chance& chance) {
  if (!trial.is_saga()) return skipped("is a plain step: it has no compensation");
  if (auto why = trial.why_not_plain()) return *std::move(why);
  return crash_everywhere(trial, Phase::compensate, chance);
}

Finding check_compensate_twice(Trial& trial, Chance&) {
  if (!trial.is_saga()) return skipped("is a plain step: it has no compensation");
  if (auto why = trial.why_not_plain()) return *std::move(why);
  auto process = trial.start();
  const auto job = trial.job();
  const CallEnd executed = Trial::settle(*process, *job, Phase::execute);
  if (auto fault = fault_of(executed)) return *std::move(fault);
  for (const char* which :
       {"its compensation", "its compensation, called once more under its key,"}) {
    const CallEnd undone = Trial::settle(*process, *job, Phase::compensate);
    if (auto fault = fault_of(undone)) {
      fault->says = std::string(which) + ": " + fault->says;
      return *std::move(fault);
    }
    const auto kind = undone.outcome()->kind;
    const std::string words = std::string(which) + " " + words_of(*undone.outcome());
    if (may_succeed_later(*undone.outcome())) return skipped(words);
    if (kind != OutcomeKind::succeeded) {
      return failed(words + "; what is undone already is undone, and that is a success");
    }
  }
  return passed("undoing it a second time changes nothing");
}

Finding check_compensate_without_execute(Trial& trial, Chance&) {
  if (!trial.is_saga()) return skipped("is a plain step: it has no compensation");
  auto process = trial.start();
  const auto job = trial.job();
  const CallEnd undone = Trial::settle(*process, *job, Phase::compensate);
  if (auto fault = fault_of(undone)) return *std::move(fault);
  const auto kind = undone.outcome()->kind;
  const std::string words = words_of(*undone.outcome());
  if (kind == OutcomeKind::succeeded) return passed("undoing what never happened succeeds");
  // Where execute itself cannot do without what is missing, nobody knows what undoing would come
  // to.
  const auto* plain = trial.plain().outcome();
  const std::string& code = undone.outcome()->error.code;
  if (plain && !code.empty() && plain->error.code == code) return skipped(words);
  if (may_succeed_later(*undone.outcome())) return skipped(words);
  return failed(words +
                ", where its execute never took effect; undoing nothing is a success: a host "
                "calls it so after a crash");
}

}  // namespace stepd::workshop
