// These are the functions of functions.py in C++. Their operations must never change.
#include <chrono>
#include <stepd/workflow.hpp>
#include <string>
#include <variant>

namespace json = boost::json;
using namespace std::chrono_literals;

struct Plan {
  std::string name;
  std::string stop;
  std::string phase;
  std::string end;
};
BOOST_DESCRIBE_STRUCT(Plan, (), (name, stop, phase, end))

namespace {

constexpr auto forever = 18000 * 24h;

json::object entry(const Plan& plan, const std::string& point, const json::value& data = nullptr,
                   const std::string& branch = "") {
  return {{"note", plan.name + branch + " " + point},
          {"data", data},
          {"hold", point == plan.stop ? plan.phase : ""}};
}

std::string key(stepd::Context& context, const Plan& /*plan*/) {
  return std::string(context.idempotency_key());
}

std::string refuse(stepd::Context& /*context*/, const Plan& plan) {
  throw stepd::Refused{"declined", plan.name};
}

std::string part(stepd::Flow& flow, const Plan& plan) {
  flow.run("ledger.write", entry(plan, "before_inner"));
  return std::string(flow.run("ledger.write", entry(plan, "inner")).at("note").as_string());
}

std::string whole(stepd::Flow& flow, const Plan& plan) {
  const json::object values{{"text", "Zoë \"订单\""},
                            {"$ref", json::array{1.5, 2.0, 9007199254740993, nullptr, true}}};
  const json::array drawn{flow.uuid(), flow.random(), flow.now().time_since_epoch() / 1ms};
  flow.run("ledger.write", entry(plan, "first", json::array{drawn, values}));
  const json::value own_key(flow.run<key>(plan));
  flow.run("ledger.write", entry(plan, "named", own_key),
           {.id = "named",
            .retry = {.attempts_max = 5},
            .timeout = 60s,
            .compensate = flow.compensation("ledger.write", entry(plan, "revert"))});
  flow.sleep(1ms);
  const auto left = flow.start("ledger.write", entry(plan, "left", nullptr, "-left"));
  flow.all(left, flow.start("ledger.write", entry(plan, "right")));
  try {
    flow.run<refuse>(plan);
  } catch (const stepd::StepFailed& error) {
    flow.run("ledger.write", entry(plan, "caught", json::array{error.code, error.operation}));
  }
  std::string inner = flow.workflow<part>(plan);
  flow.run("ledger.write", entry(plan, "patched", flow.patched("patch")));
  const auto sleep = flow.start_sleep(forever);
  const auto event = std::get<1>(flow.first(sleep, flow.start_event(plan.name, forever)));
  const std::string message = flow.publish("released.done", json::object{{"name", plan.name}});
  const json::array last{drawn, flow.uuid(), event ? event->data : json::value(), message};
  flow.run("ledger.write", entry(plan, "last", last));
  if (plan.end == "fail") throw stepd::Refused{"gave_up", plan.name};
  return inner;
}

}  // namespace

// The plugin has the SDK's version, so that today's build replaces that of any release.
STEPD_PLUGIN("released_functions", STEPD_SDK_VERSION, plugin) {
  plugin.step<key>("cpp.key");
  plugin.step<refuse>("cpp.refuse");
  plugin.workflow<part>("cpp.part");
  plugin.workflow<whole>("cpp.whole");
}
