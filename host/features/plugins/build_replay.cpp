#include "host/features/plugins/build_replay.hpp"

#include <algorithm>
#include <boost/json/value.hpp>
#include <chrono>
#include <future>
#include <optional>
#include <set>
#include <stop_token>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "base/json/json_value.hpp"
#include "host/core/definition/type_settings.hpp"
#include "host/core/flow/functions/kept_history.hpp"
#include "host/core/flow/functions/turn_answer.hpp"
#include "host/core/rules/function_rules.hpp"
#include "host/core/rules/job_machine.hpp"
#include "host/features/jobs/explain/function_history.hpp"
#include "host/features/values/whole_answers.hpp"
#include "model/damage.hpp"
#include "model/shared_catalogue.hpp"

namespace stepd::http {
namespace {

constexpr std::chrono::seconds replay_time_max{20};

/// Nothing that a replay asks for or reports reaches a job.
class ReplayPorts final : public plugin::CallPorts {
 public:
  explicit ReplayPorts(const runtime::Host& host) : host_(host) {}
  plugin::HostAnswer answer(plugin::CallQuestion question) override {
    return plugin::answered_by(plugin::EmptyHost{}, question);
  }
  void heartbeat() override {}
  void progress(std::uint32_t, std::string) override {}
  void log(std::int32_t, std::string_view, std::string_view) override {}
  engine::Now now() override { return host_.now(); }

 private:
  const runtime::Host& host_;
};

class FunctionReplays {
 public:
  FunctionReplays(const plugin::ContainedPlugin& build, runtime::Host& host)
      : build_(build), host_(host) {}

  /// A job that is pinned to its build never meets the new one.
  void add_job(const engine::JobState& job) {
    const engine::JobDefinition& definition = *job.definition;
    if (definition.pin == engine::Pin::exact || job.backward) return;
    for (const engine::StepIndex step : job.progress.active) {
      const std::string& type = definition.steps[step].type;
      if (job.steps[step].phase != engine::Phase::execute || !is_function(job, step)) continue;
      if (offered(type) == nullptr && !is_of_replaced_build(type)) continue;
      auto state = flow::stored_state<flow::FunctionState>(host_.reader(), {job.id, step});
      if (!state || state->end) continue;
      ++found_.functions;
      std::string message = objection(job, step, *std::move(state));
      if (message.empty()) continue;
      found_.unfit.push_back(
          {.job = definition.enclosure ? definition.enclosure->outermost : job.id,
           .tenant = definition.tenant,
           .step = definition.steps[step].id,
           .type = type,
           .message = std::move(message)});
    }
  }

  /// All methods of a class read its state alike, so one stands for it.
  void add_states() {
    std::set<std::string> classes;
    for (const plugin::StepModule& step : build_.description.steps) {
      const std::string name = step.type.name.substr(0, step.type.name.rfind('.'));
      if (engine::is_method(step.type) && classes.insert(name).second) add_class(name, step.type);
    }
  }

  [[nodiscard]] BuildReplay take() { return std::move(found_); }

 private:
  void add_class(const std::string& name, const engine::StepType& method) {
    constexpr std::size_t tenants_max = 10'000;
    std::size_t left = 1000;
    for (const storage::TenantLine& tenant : host_.reader().tenants({}, tenants_max)) {
      if (left == 0) return;
      const auto lines =
          host_.reader().instance_states({.tenant = tenant.name, .saga = name}, {}, left);
      left -= lines.size();
      for (const storage::StateLine& line : lines) {
        if (line.damaged) continue;
        std::string message = objection_in(run(request_for(method, tenant.name, line)));
        if (message.empty()) continue;
        found_.unfit.push_back(
            {.tenant = tenant.name, .type = name, .message = std::move(message)});
      }
    }
  }

  /// A method reads its state first, and then refuses these arguments.
  [[nodiscard]] static engine::CallRequest request_for(const engine::StepType& method,
                                                       const std::string& tenant,
                                                       const storage::StateLine& line) {
    std::string turn = "{\"instance\":" + text::in_quotes(line.correlation) + ",\"state\":";
    turn.append(line.state.view()) += '}';
    return {.tenant = tenant,
            .step = "check",
            .type = method.name,
            .version = method.version,
            .module = method.module,
            .args = text::JsonText("null"),
            .is_function = true,
            .turn = text::JsonText(std::move(turn))};
  }

  [[nodiscard]] const engine::StepType* offered(const std::string& type) const {
    const auto& steps = build_.description.steps;
    const auto found =
        std::ranges::find(steps, type, [](const auto& each) { return each.type.name; });
    return found == steps.end() ? nullptr : &found->type;
  }

  [[nodiscard]] bool is_of_replaced_build(const std::string& type) const {
    const engine::StepType* loaded = catalogue_->find(type);
    return loaded != nullptr && plugin_id_of(*loaded) == build_.description.id;
  }

  /// Returns an empty text if the build can continue the function.
  [[nodiscard]] std::string objection(const engine::JobState& job, engine::StepIndex step,
                                      flow::FunctionState state) const {
    const engine::StepType* type = offered(job.definition->steps[step].type);
    if (type == nullptr || !type->is_function) return "this build lacks the function; keep it";
    const engine::StepTypeSnapshot* recorded = snapshot(job, step);
    if (recorded == nullptr) return {};
    const bool takes_over =
        type->accepts_from <= recorded->version && recorded->version <= type->version;
    if (job.definition->pin != engine::Pin::latest && !takes_over) {
      return "this build does not take over version " + std::to_string(recorded->version);
    }
    engine::CallRequest request = request_for(job, step, std::move(state));
    fill_call(host_, request);
    return objection_in(run(without_secrets(std::move(request))));
  }

  [[nodiscard]] static std::string objection_in(const engine::Outcome& outcome) {
    if (engine::is_workflow_changed(outcome.kind, outcome.error)) return outcome.error.message;
    if (flow::is_answer(outcome.kind)) return {};
    return "the replay fails (" + outcome.error.code + "): " + outcome.error.message;
  }

  [[nodiscard]] engine::CallRequest request_for(const engine::JobState& job, engine::StepIndex step,
                                                flow::FunctionState state) const {
    engine::CallRequest request = request_of(job, step, {});
    state.kept = flow::kept_operations(*job.definition, step);
    state.accepted = engine::accepted_changes(job, step);
    request.turn = exported_turn(host_.reader(), *job.definition, {job.id, step}, state);
    request.store = host_.store_of(job.id);
    request.has_blobs = false;
    request.deadline.reset();
    return request;
  }

  /// A function only passes its secrets on, so their names stand in for their values.
  [[nodiscard]] static engine::CallRequest without_secrets(engine::CallRequest request) {
    if (request.secrets.empty()) return request;
    boost::json::value args = text::value_of(request.args.view());
    for (const engine::SecretUse& use : std::exchange(request.secrets, {})) {
      args.at_pointer(use.pointer) = "secret:" + use.name;
    }
    request.args = text::JsonText(text::text_of(args));
    return request;
  }

  [[nodiscard]] engine::Outcome run(const engine::CallRequest& request) const {
    ReplayPorts ports(host_);
    std::stop_source stop;
    auto outcome = std::async(std::launch::async,
                              [&] { return build_.module->run(request, ports, stop.get_token()); });
    if (outcome.wait_for(replay_time_max) != std::future_status::ready) stop.request_stop();
    return outcome.get();
  }

  const plugin::ContainedPlugin& build_;
  runtime::Host& host_;
  const std::shared_ptr<const engine::Catalogue> catalogue_ = host_.catalogue();
  BuildReplay found_;
};

}  // namespace

BuildReplay replay_in(const plugin::ContainedPlugin& build, runtime::Host& host) {
  constexpr std::size_t page_jobs = 1000;
  FunctionReplays replays(build, host);
  replays.add_states();
  storage::JobFilter filter{};
  for (std::uint8_t word = 0; !engine::is_settled(engine::JobWord{word}); ++word) {
    filter.words.push_back(engine::JobWord{word});
  }
  std::optional<engine::JobId> after;
  while (true) {
    const auto lines = host.reader().page(filter, after, page_jobs);
    for (const storage::JobLine& line : lines) {
      const auto job = engine::unless_damaged(host.reader().find(line.id));
      if (job) replays.add_job(engine::fold(*job));
    }
    if (lines.size() < page_jobs) return replays.take();
    after = lines.back().id;
  }
}

}  // namespace stepd::http
