#include "host/executors/plugin_loader/module_caller.hpp"

#include <exception>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "host/core/call/step_call.hpp"
#include "host/executors/plugin_loader/containment.hpp"
#include "model/shared_catalogue.hpp"

namespace stepd::runtime {

namespace {

engine::Outcome may_work_later(std::string code, std::string message) {
  engine::Outcome outcome;
  outcome.kind = engine::OutcomeKind::retry;
  outcome.error = {.code = std::move(code), .message = std::move(message), .details = {}};
  return outcome;
}

/// The engine has not heard yet that the build was let go.
engine::Outcome not_there(const engine::CallRequest& request) {
  engine::Outcome outcome;
  outcome.kind = engine::OutcomeKind::not_started;
  outcome.error = {.code = "module_gone",
                   .message = "the build of step type " + request.type +
                              " that was to run is not loaded any more",
                   .details = {}};
  outcome.retry_after = std::chrono::milliseconds(100);
  return outcome;
}

/// A call that did not reach its step on a step server uses no attempt and has no effect (J11).
/// Of the remote plugin's steps, only those of step servers have no `conduct`.
void excuse_if_unavailable(const plugin::StepModule& step, engine::Outcome& outcome) {
  if (outcome.kind == engine::OutcomeKind::retry &&
      outcome.error.code == plugin::step_unavailable_code && !step.conduct &&
      engine::plugin_id_of(step.type) == plugin::remote_plugin_id) {
    outcome.kind = engine::OutcomeKind::not_started;
  }
}

/// A rehearsal names no build.
bool tells_of_build(const engine::CallRequest& request) {
  return request.phase == engine::Phase::execute && request.module != engine::ModuleHash{};
}

/// Keeps the module for as long as its calls are under way, and tells how they end.
class ModuleCallsAhead final : public plugin::CallsAhead {
 public:
  ModuleCallsAhead(const plugin::PluginRegistry& plugins,
                   std::vector<std::shared_ptr<const plugin::StepModule>> steps,
                   std::unique_ptr<plugin::CallsAhead> calls)
      : plugins_(plugins), steps_(std::move(steps)), calls_(std::move(calls)) {}

  std::optional<engine::Outcome> next(const engine::CallRequest& request, plugin::CallPorts& ports,
                                      std::stop_token stop) override {
    const plugin::StepModule& step = *steps_[turn_++];
    auto outcome = calls_->next(request, ports, stop);
    if (outcome) excuse_if_unavailable(step, *outcome);
    if (outcome && tells_of_build(request) && !stop.stop_requested()) {
      plugins_.ended(step, request.id.job, *outcome);
    }
    return outcome;
  }
  std::size_t take_back() override { return calls_->take_back(); }

 private:
  const plugin::PluginRegistry& plugins_;
  const std::vector<std::shared_ptr<const plugin::StepModule>> steps_;  // of each call
  const std::unique_ptr<plugin::CallsAhead> calls_;
  std::size_t turn_ = 0;
};

}  // namespace

StepCaller::Share ModuleCaller::send_ahead(std::span<const engine::CallRequest* const> calls,
                                           engine::TimePoint now) {
  const auto module_of = [](const auto& step) { return step ? step->contained : nullptr; };
  std::vector<std::shared_ptr<const plugin::StepModule>> steps;
  for (const engine::CallRequest* call : calls) {
    const bool is_as_before = !steps.empty() && steps.back() &&
                              steps.back()->type.name == call->type &&
                              steps.back()->type.module == call->module;
    auto step = is_as_before ? steps.back() : plugins_.find(call->type, call->module);
    if (!steps.empty() && module_of(step) != module_of(steps.front())) break;
    steps.push_back(std::move(step));
  }
  const std::size_t count = steps.size();
  const auto module = module_of(steps.front());
  if (!module || count < 2) return {.count = count};
  try {
    auto sent = module->send_ahead(calls.first(count), now);
    if (!sent) return {.count = count};
    return {
        .count = count,
        .ahead = std::make_unique<ModuleCallsAhead>(plugins_, std::move(steps), std::move(sent))};
  } catch (const std::exception&) {
    // The host's own trouble: each call meets it by itself, and tells.
    return {.count = count};
  }
}

engine::Outcome ModuleCaller::run(const engine::CallRequest& request, plugin::CallPorts& ports,
                                  std::stop_token stop) {
  const auto step = plugins_.find(request.type, request.module);
  if (!step) return not_there(request);
  const std::stop_token asked = stop;
  try {
    auto outcome = step->contained
                       ? step->contained->run(request, ports, std::move(stop))
                       : plugin::run_call(*step, request, ports, std::move(stop), limits_);
    excuse_if_unavailable(*step, outcome);
    // What a call answers when it is to stop says little of the build; see timed_out.
    if (tells_of_build(request) && !asked.stop_requested()) {
      plugins_.ended(*step, request.id.job, outcome);
    }
    return outcome;
  } catch (const std::exception& error) {
    // The host's own trouble (no memory, no descriptors), not the plugin's.
    return may_work_later("host_trouble",
                          std::string("the host could not run the call: ") + error.what());
  }
}

void ModuleCaller::timed_out(const engine::CallRequest& request) {
  const auto step = plugins_.find(request.type, request.module);
  if (!step || !tells_of_build(request)) return;
  engine::Outcome outcome;
  outcome.kind = engine::OutcomeKind::timed_out;
  outcome.error = {.code = "timed_out", .message = "it took too long", .details = {}};
  plugins_.ended(*step, request.id.job, outcome);
}

bool ModuleCaller::runs_here(const engine::CallRequest& request) const {
  const auto step = plugins_.find(request.type, request.module);
  return step && !step->contained;
}

}  // namespace stepd::runtime
