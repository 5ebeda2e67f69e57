// `play` of multi_waits_app.py as a C++ plugin, and a step that runs it in the test kit.
#include <chrono>
#include <cstddef>
#include <optional>
#include <stepd/testing/workflow_rehearsal.hpp>
#include <stepd/workflow.hpp>
#include <string>
#include <vector>

namespace multi_waits {

namespace json = boost::json;
using std::chrono::milliseconds;

struct Node {
  std::vector<std::string> keys;
  std::optional<std::size_t> limit;
  std::optional<milliseconds> linger;
  std::optional<milliseconds> timeout;
  std::optional<milliseconds> sleep;
};
BOOST_DESCRIBE_STRUCT(Node, (), (keys, limit, linger, timeout, sleep))

struct Program {
  std::vector<json::object> body;
};
BOOST_DESCRIBE_STRUCT(Program, (), (body))

struct KitTest {
  std::vector<json::object> body;
  std::vector<std::vector<json::value>> events;
};
BOOST_DESCRIBE_STRUCT(KitTest, (), (body, events))

template <class T>
T read(const json::value& value) {
  return stepd::KeyedEvent{{.id = "", .data = value}}.data_as<T>();
}

json::value perform(stepd::Flow& flow, const json::object& given) {
  const auto node = read<Node>(given);
  const json::value& action = given.at("do");
  if (action == "send") {
    return !flow.send(given.at("to").as_string(), given.at("instance").as_string(), node.keys[0],
                      given.at("data"))
                .empty();
  }
  if (action == "any") {
    const auto event = node.timeout ? flow.any_event(node.keys, *node.timeout)
                                    : std::optional(flow.any_event(node.keys));
    return event ? json::value(json::array{event->key, event->data}) : json::value();
  }
  const auto wait = flow.start_events(node.keys, {.limit = node.limit.value_or(0),
                                                  .linger = node.linger.value_or(milliseconds()),
                                                  .timeout = node.timeout});
  const milliseconds sleep = node.sleep.value_or(milliseconds());
  if (action == "ignore") {
    flow.sleep(sleep);
    return {};
  }
  if (action == "race" && flow.first(wait, flow.start_sleep(sleep)).index() == 1) return "timer";
  json::array data;
  for (const stepd::KeyedEvent& event : wait.get()) data.push_back(event.data);
  return data;
}

std::vector<json::value> play(stepd::Flow& flow, const Program& program) {
  std::vector<json::value> results;
  results.reserve(program.body.size());
  for (const json::object& node : program.body) results.push_back(perform(flow, node));
  return results;
}

json::object run_in_kit(stepd::Context&, const KitTest& test) {
  stepd::Plugin plugin("cpp", "1.0.0");
  plugin.workflow<play>("cpp.play");
  stepd::testing::WorkflowRehearsal kit(plugin, "cpp.play");
  for (const auto& event : test.events) {
    kit.event(read<std::string>(event[0]), event[1], read<milliseconds>(event[2]));
  }
  const auto run = kit.stop(std::chrono::days(1)).run(Program{test.body});
  const bool is_stopped = run.ending.outcome == stepd::testing::Outcome::suspended;
  return {{"output", is_stopped ? "stopped" : run.ending.output_as<json::value>()},
          {"sent", json::array(run.sent.begin(), run.sent.end())},
          {"seconds", std::chrono::round<std::chrono::seconds>(run.elapsed).count()}};
}

}  // namespace multi_waits

STEPD_PLUGIN("cpp", "1.0.0", plugin) {
  plugin.workflow<multi_waits::play>("cpp.play");
  plugin.step<multi_waits::run_in_kit>("cpp.kit").retry({.attempts_max = 1});
}
