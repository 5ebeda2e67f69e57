#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "model/call_request.hpp"
#include "model/outcome.hpp"
#include "tests/flow/ledger.hpp"

namespace stepd::flow_tests {

/// How a scripted step behaves until an operator has dealt with it. Its output is its name.
struct Behaviour {
  enum class Kind : std::uint8_t {
    succeeds,
    flaky,        // its first call asks for a retry
    unavailable,  // every call does
    refuses,
    fails,    // after taking effect
    stuck,    // it succeeds, and its compensation is refused
    balks,    // It succeeds, and the first call of its compensation asks for a retry.
    resists,  // It succeeds, and every call of its compensation asks for a retry.
    waits,    // It takes effect, and succeeds a minute after its first call.
    garbles   // It takes effect, and its answer parks it.
  };
  Kind kind = Kind::succeeds;
  std::string code = "no";
};
using Script = std::function<Behaviour(const StepCall&)>;

/// Returns the JSON fields of a scripted step, whose name is a `$text`. The kinds are:
/// - `saga`, `plain` and `pivot`, which is plain;
/// - `bare` and `replaced`: a plain and a saga type with a `compensate`, and `strict`: a plain type
///   with one that is `only_if_done`. To the ledger they are saga steps (G1);
/// - `own`: like `bare`, but the caller adds the `compensate`, in which `undo` undoes the effect;
/// - `final`: a plain step that reports `outcome.state` to the ledger (G2).
[[nodiscard]] std::string step_fields(const std::string& kind, const std::string& name,
                                      bool may_pass_back);

[[nodiscard]] std::string name_in(const text::JsonText& args);
/// Throws Breach if the step's own arguments show that it should not be called so.
[[nodiscard]] StepCall step_call_of(const engine::CallRequest& request);

/// Runs the calls of scripted steps, and outlives the host's crashes.
class ScriptedSteps {
 public:
  explicit ScriptedSteps(Script script) : script_(std::move(script)) {}

  [[nodiscard]] engine::Outcome run(const StepCall& call, Ledger& ledger, engine::TimePoint now);
  /// From now on the step and its compensation succeed.
  void repair(const std::string& name) { repaired_.insert(name); }

 private:
  Script script_;
  std::set<std::string> repaired_;
  std::map<std::string, engine::TimePoint> waits_until_;  // by idempotency key
};

}  // namespace stepd::flow_tests
