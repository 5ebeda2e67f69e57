#include "plugins/remote/steps.hpp"

#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "plugins/remote/answer.hpp"
#include "plugins/remote/question.hpp"
#include "plugins/remote/server.hpp"
#include "plugins/remote/settings.hpp"
#include "plugins/remote/step_servers.hpp"

namespace remote {
namespace {

using boost::json::value;
using stepd::Context;
using stepd::JsonText;

constexpr std::chrono::seconds asked_again_after{1};

/// Goes on with the answers that execute and compensate have in common: returns a success.
[[nodiscard]] JsonText taken(Context& context, Answer answer) {
  auto& [outcome, output, output_problem, code, message, details, after, checkpoint, no_effect,
         clock, took] = answer;
  switch (outcome) {
    case Outcome::succeeded:
      return output;
    case Outcome::retry:
      if (after) throw stepd::RetryAfter{*after, code, message, details, no_effect};
      throw stepd::Retry{code, message, details, no_effect};
    case Outcome::refused:
      throw stepd::Refused{code, message, details};
    case Outcome::failed:
      throw stepd::Failed{code, message, details};
    case Outcome::suspended:
      if (checkpoint) context.checkpoint_with_answer(*checkpoint);
      context.suspend_for(after.value_or(asked_again_after));
    case Outcome::effect_unknown:
      throw stepd::EffectUnknown{code, message, details};
    case Outcome::no_effect:
      break;
  }
  throw stepd::EffectUnknown{"bad_answer",
                             "the server has answered no_effect, which only a probe "
                             "is answered; \"retry\" has the step called again"};
}

[[nodiscard]] stepd::ProbeAnswer<JsonText> found_out(Answer answer) {
  if (answer.outcome == Outcome::succeeded) {
    if (!answer.output_problem.empty()) return stepd::StillUnknown{answer.output_problem};
    return stepd::TookEffect<JsonText>{std::move(answer.output)};
  }
  if (answer.outcome == Outcome::no_effect) return stepd::TookNoEffect{};
  if (answer.after) {
    throw stepd::RetryAfter{*answer.after, answer.code, answer.message, answer.details};
  }
  return stepd::StillUnknown{answer.message};
}

[[nodiscard]] JsonText executed(Context& context, const Server& server, const JsonText& arguments) {
  Answer answer = server.ask(context, arguments, std::nullopt);
  // The step has run, and another call would return the same.
  if (answer.outcome == Outcome::succeeded && !answer.output_problem.empty()) {
    throw stepd::Failed{"bad_output", answer.output_problem};
  }
  auto output = taken(context, std::move(answer));
  if (context.takes_output(output)) return output;
  throw stepd::Failed{"output_too_large",
                      "the server has succeeded with an output that is larger than stepd keeps: "
                      "raise its output_bytes_max"};
}

class Plain : public stepd::Step<JsonText, JsonText> {
 public:
  explicit Plain(SharedServer server) : server_{std::move(server)} {}
  JsonText execute(Context& context, const JsonText& arguments) {
    return executed(context, *server_, arguments);
  }

 protected:
  SharedServer server_;
};

class Saga : public stepd::SagaStep<JsonText, JsonText> {
 public:
  explicit Saga(SharedServer server) : server_{std::move(server)} {}
  JsonText execute(Context& context, const JsonText& arguments) {
    return executed(context, *server_, arguments);
  }
  void compensate(Context& context, const JsonText& arguments,
                  const std::optional<JsonText>& output) {
    static_cast<void>(taken(context, server_->ask(context, arguments, output)));
  }

 protected:
  SharedServer server_;
};

/// One of them whose server can tell whether a call took effect.
template <class Call>
class Probed : public Call {
 public:
  using Call::Call;
  stepd::ProbeAnswer<JsonText> probe(Context& context, const JsonText& arguments) {
    return found_out(this->server_->ask(context, arguments, std::nullopt));
  }
};

struct DescribeArguments {
  std::string server;
};
BOOST_DESCRIBE_STRUCT(DescribeArguments, (), (server))

class Describe : public stepd::Step<DescribeArguments, value> {
 public:
  explicit Describe(std::shared_ptr<const StepServers> servers) : servers_{std::move(servers)} {}
  value execute(Context& context, const DescribeArguments& arguments) {
    return servers_->description(context, arguments.server);
  }

 private:
  std::shared_ptr<const StepServers> servers_;  // shared by all calls
};

[[nodiscard]] stepd::RetryPolicy policy_of(const RetrySettings& settings) {
  constexpr auto not_set = stepd::RetryPolicy::not_set;
  return {.attempts_max = settings.attempts_max.value_or(0),
          .initial = settings.initial.value_or(not_set),
          .max = settings.max.value_or(not_set),
          .multiplier = settings.multiplier.value_or(-1.0),
          .jitter = settings.jitter.value_or(-1.0)};
}

[[noreturn]] void refuse_read_only() {
  throw stepd::Refused{"bad_configuration",
                       "/read_only: must be true, false or one argument with a list of strings, "
                       "such as {method = [\"GET\"]}"};
}

template <bool is_saga_step>
void declare_read_only(stepd::StepDefinition<is_saga_step> definition, const value& setting) {
  if (setting.is_bool()) {
    if (setting.get_bool()) definition.read_only();
    return;
  }
  const auto* object = setting.if_object();
  if (object == nullptr || object->size() != 1) refuse_read_only();
  const auto& argument = *object->begin();
  if (argument.key().empty() || !argument.value().is_array()) refuse_read_only();
  std::vector<std::string> values;
  for (const value& each : argument.value().get_array()) {
    if (!each.is_string()) refuse_read_only();
    values.emplace_back(std::string_view{each.get_string()});
  }
  definition.read_only_if(argument.key(), std::move(values));
}

template <bool is_saga_step>
void complete(stepd::StepDefinition<is_saga_step> definition, const StepSettings& settings) {
  definition.title(settings.title)
      .description(settings.description)
      .arguments_schema(settings.args_schema.value_or(boost::json::object{{"type", "object"}}))
      .output_schema(settings.output_schema.value_or(boost::json::object{}))
      .retry(policy_of(settings.retry))
      .timeout(settings.timeout);
  if (settings.not_repeatable) definition.not_repeatable();
  if (settings.read_only) declare_read_only(definition, *settings.read_only);
  if constexpr (is_saga_step) definition.compensate_timeout(settings.timeout);
}

void add(stepd::Plugin& plugin, const std::string& type, const StepSettings& settings,
         const SharedServer& server) {
  if (settings.compensate && settings.probe) {
    return complete(plugin.saga<Probed<Saga>>(type, server), settings);
  }
  if (settings.compensate) return complete(plugin.saga<Saga>(type, server), settings);
  if (settings.probe) return complete(plugin.step<Probed<Plain>>(type, server), settings);
  complete(plugin.step<Plain>(type, server), settings);
}

}  // namespace

void describe(stepd::Plugin& plugin, const http::SharedClient& client) {
  plugin.on_init<Settings>([client](const Settings& settings) {
    client->emplace(
        http::Settings{
            .ca_file = settings.ca_file, .body_bytes_max = settings.body_bytes_max, .secrets = {}},
        remote_egress());
  });
  plugin.on_configuration<Settings>([client](stepd::Plugin& configured, const Settings& settings) {
    for (const auto& [type, step] : settings.steps) {
      try {
        add(configured, type, step, server_at(step, settings.ca_file, client));
      } catch (stepd::Refused& refused) {
        refused.message.insert(0, "/steps/" + type);
        throw;
      }
    }
    if (settings.servers.empty()) return;
    const auto servers = std::make_shared<const StepServers>(settings, client);
    configured.step<Describe>(describe_type, servers);
    configured.saga<Probed<Saga>>(call_type, SharedServer{servers});
  });
}

}  // namespace remote
