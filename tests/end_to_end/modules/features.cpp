// With tests/abi/1.7/everything.cpp, uses every feature of the SDK; both_modes_test.py fails when
// one is missing. The test makes build 2 by changing the last digit of the version.
#include <concepts>
#include <fstream>
#include <stepd/messages.hpp>
#include <stepd/workflow.hpp>
#include <string>
#include <vector>

#define STEPD_TEST_FEATURES_VERSION "9.66.1"

namespace json = boost::json;
using namespace std::chrono_literals;

struct Settings {
  std::string extra_step;
};
BOOST_DESCRIBE_STRUCT(Settings, (), (extra_step))
struct Link {
  std::string url;
  int count = 0;
};
BOOST_DESCRIBE_STRUCT(Link, (), (url, count))

struct Opened {
  int cart = 0;
  std::string email;
};
STEPD_MESSAGE(Opened, "features.opened", cart, email)
struct Noted {
  int cart = 0;
  std::string gate;
};
STEPD_MESSAGE(Noted, "features.noted", cart, gate)
struct Paid {
  int cart = 0;
};
STEPD_MESSAGE(Paid, "features.paid", cart)
struct Bounced {
  std::string email;
};
STEPD_MESSAGE(Bounced, "features.bounced", email)
struct Work {};
STEPD_MESSAGE(Work, "features.work")

struct Cart {
  std::string email;
  std::vector<std::string> seen;
};
BOOST_DESCRIBE_STRUCT(Cart, (), (email, seen))
using Saga = stepd::SagaCall<Cart>;

namespace {

std::uint32_t build() {
  static const volatile char version[] = STEPD_TEST_FEATURES_VERSION;
  return static_cast<std::uint32_t>(version[5] - '0');
}

json::value shown(stepd_str text) { return json::value(stepd::text_of(text)); }
json::value shown(const void* pointer) { return json::value(pointer != nullptr); }
json::value shown(std::integral auto number) { return json::value(number); }

#define STEPD_TEST_FACT(name) \
  { #name, shown(call.name) }

json::object facts_of(const stepd_call& call) {
  return {STEPD_TEST_FACT(struct_size),      STEPD_TEST_FACT(phase),
          STEPD_TEST_FACT(tenant),           STEPD_TEST_FACT(job_id),
          STEPD_TEST_FACT(job_name),         STEPD_TEST_FACT(step_id),
          STEPD_TEST_FACT(step_type),        STEPD_TEST_FACT(step_version),
          STEPD_TEST_FACT(attempt),          STEPD_TEST_FACT(attempts_max),
          STEPD_TEST_FACT(outcome_unknown),  STEPD_TEST_FACT(call),
          STEPD_TEST_FACT(fencing_token),    STEPD_TEST_FACT(deadline_unix_ms),
          STEPD_TEST_FACT(idempotency_key),  STEPD_TEST_FACT(execute_key),
          STEPD_TEST_FACT(traceparent),      STEPD_TEST_FACT(tracestate),
          STEPD_TEST_FACT(outermost_job_id), STEPD_TEST_FACT(step_timeout_ms),
          STEPD_TEST_FACT(first_job_id)};
}

// Records the result of a host function, and the text that it wrote to `out`.
#define STEPD_TEST_ASK(name, ...)                                                  \
  out = {};                                                                        \
  answers[#name] = json::array{shown(host.name(call __VA_OPT__(, ) __VA_ARGS__))}; \
  answers[#name].as_array().push_back(shown(out))

/// Calls each function of the host's table once.
json::object ask_host(stepd::Context& context) {
  stepd_context* const call = &context.abi();
  const stepd_host_calls& host = *call->host;
  const auto text = [](std::string_view view) { return stepd::borrowed(view); };
  const stepd_error error{sizeof error, 0, text("code"), text("message"), text("{}"), -1, 0, 0};
  const stepd_message message{sizeof message,    0,
                              text("name"),      text("features.told"),
                              text("told-1"),    text("told"),
                              text("nobody"),    text(R"({"a":1})"),
                              text(R"({"b":2})")};
  stepd_str out{};
  json::object answers;
  answers["call"] = facts_of(*host.call(call));
  answers["now_unix_ms"] = host.now_unix_ms(call) > 0;
  answers["time_left_ms"] = host.time_left_ms(call) <= 3'600'000;
  answers["stop_fd"] = host.stop_fd(call) >= 0;
  host.log(call, STEPD_LOG_WARNING, text("asked"), text(R"({"field":1})"));
  answers["log"] = nullptr;
  STEPD_TEST_ASK(args_json);
  STEPD_TEST_ASK(output_of, text("link"), &out);
  STEPD_TEST_ASK(own_output, &out);
  STEPD_TEST_ASK(config, text("extra_step"), &out);
  STEPD_TEST_ASK(checkpoint_save, text("saved"));
  STEPD_TEST_ASK(checkpoint_load, STEPD_PHASE_EXECUTE, &out);
  STEPD_TEST_ASK(checkpoint_with_answer, text("answered"));
  STEPD_TEST_ASK(memo_save, text("memo"), text("kept"));
  STEPD_TEST_ASK(memo_load, STEPD_PHASE_EXECUTE, text("memo"), &out);
  STEPD_TEST_ASK(set_output, text("{}"));
  STEPD_TEST_ASK(set_error, &error);
  STEPD_TEST_ASK(heartbeat);
  STEPD_TEST_ASK(progress, 500, text("half"));
  STEPD_TEST_ASK(stop_requested);
  STEPD_TEST_ASK(sleep_ms, 1);
  STEPD_TEST_ASK(suspend_until, 1);
  STEPD_TEST_ASK(suspend_for, 1);
  STEPD_TEST_ASK(suspend_named, text("nap"), 1);
  STEPD_TEST_ASK(suspend_for_event, text("event"), 1);
  STEPD_TEST_ASK(wait_result, text("event"), 0, &out);
  STEPD_TEST_ASK(send_event, text("event-1"), text("other"), text("7"));
  STEPD_TEST_ASK(spawn, text("child"), text(R"({"steps":[{"id":"a","step":"today.wait"}]})"), &out);
  STEPD_TEST_ASK(child_result, text("child"), &out);
  STEPD_TEST_ASK(settled_children, 0, &out);
  STEPD_TEST_ASK(children_open);
  STEPD_TEST_ASK(suspend_for_children);
  STEPD_TEST_ASK(suspend_for_another_child, 0);
  STEPD_TEST_ASK(undo_child, text("child"), &out);
  STEPD_TEST_ASK(child_undo, text("child"), &out);
  STEPD_TEST_ASK(extension, "features.absent/1");
  STEPD_TEST_ASK(letter, &out);
  STEPD_TEST_ASK(publish, &message, &out);
  STEPD_TEST_ASK(set_timeout, text("due"), 1);
  STEPD_TEST_ASK(workflow_turn, &out);
  STEPD_TEST_ASK(set_workflow_answer, text("{}"));
  STEPD_TEST_ASK(stream, text("[1]"));
  answers["scratch"] = host.scratch(call, &out);  // Its path differs in each call.
  STEPD_TEST_ASK(files, &out);
  STEPD_TEST_ASK(submit, text("[]"), &out);
  return answers;
}

Link echo(stepd::Context&, const Link& link) { return link; }

Link relay(stepd::Flow& flow, const Link& link) { return flow.run<Link>("features.link", link); }

/// Runs until one of its time limits stops it.
struct Stall : stepd::SagaStep<void> {
  void execute(stepd::Context& context, const stepd::Nothing&) { context.sleep(1h); }
  void compensate(stepd::Context&, const stepd::Nothing&, const std::optional<stepd::Nothing>&) {}
};

/// Stands for a request whose answer is lost.
void lose_answer(stepd::Context&) { throw stepd::EffectUnknown{"lost_answer", "no answer came"}; }

void describe_steps(stepd::Plugin& plugin) {
  plugin.step<lose_answer>("features.request").sends_requests({.timeout = 2h});
  const stepd::RetryPolicy once{
      .attempts_max = 1, .initial = 11ms, .max = 12ms, .multiplier = 1.5, .jitter = 0.25};
  plugin.step<ask_host>("features.ask_host")
      .arguments_schema({{"type", "object"}, {"maxProperties", 3}})
      .output_schema({{"type", "object"}, {"minProperties", 1}})
      .timeout(1h)
      .not_repeatable()
      .read_only();
  plugin.step<echo>("features.link")
      .title("Link")
      .description("Returns its arguments.")
      .limit({{"concurrency", 9}})
      .queue({{"concurrency", 9}})
      .priority(3)
      .tags({{"team", "links"}})
      .runs_on("gpu")
      .format(&Link::url, "http-url")
      .default_value(&Link::count, 3)
      .read_only_if("url", {"http://example.org/", "http://example.com/"})
      .version(build(), 1)
      .migrate([](std::uint32_t from, json::object arguments) {
        arguments["count"] = 100 + from;
        return arguments;
      });
  plugin.saga<Stall>("features.stall")
      .retry(once)
      .heartbeat(200ms)
      .outage(7s)
      .compensate_retry({.attempts_max = 9, .initial = 13ms})
      .compensate_timeout(2h);
  plugin.workflow<relay>("features.relay");
  plugin.instance<[](stepd::Flow&) {}>("features.loop");
  plugin
      .consumer<Work>("features.worker",
                      [](stepd::Context& context, const Work&) {
                        throw stepd::Refused{
                            "no",
                            json::serialize(context.letter().value_or(stepd::Letter{}).headers)};
                      })
      .ordered(false);
}

void describe_saga(stepd::Plugin& plugin) {
  plugin.message_saga<Cart>("features.cart")
      .title("Cart")
      .description("Lists what it has seen.")
      .version(build(), 1)
      .restarts()
      .retry({.attempts_max = 100, .initial = 10ms, .max = 10ms})
      .call_timeout(500ms)
      .initiated_by<Opened>(&Opened::cart,
                            [](Saga& saga, const Opened& opened) {
                              saga.state = {opened.email, {json::serialize(saga.letter().headers)}};
                              saga.timeout("due", 1s);
                            })
      .on_timeout("due",
                  [](Saga& saga) {
                    saga.publish(Work{}, {.headers = {{"hop", 2}}});
                  })
      .faults<Work>([](Saga& saga, const stepd::Fault<Work>& fault) {
        saga.state.seen.push_back(fault.error_message);
      })
      .observes<Bounced>(
          &Bounced::email, &Cart::email,
          [](Saga& saga, const Bounced&) { saga.state.seen.emplace_back("bounced"); })
      .initiated_or_orchestrated_by<Noted>(
          &Noted::cart,
          [](Saga& saga, const Noted& noted) {
            const bool is_first = saga.facts().attempt() == 1;
            // Blocks on a FIFO, which the test opens once call_timeout has passed.
            if (is_first) std::ifstream(noted.gate).get();
            saga.state.seen.emplace_back(is_first ? "not timed out" : "retried");
          })
      .orchestrates<Paid>(&Paid::cart, [](Saga& saga, const Paid&) { saga.complete(); });
}

}  // namespace

STEPD_PLUGIN("features", STEPD_TEST_FEATURES_VERSION, plugin) {
  describe_steps(plugin);
  describe_saga(plugin);
  plugin.on_configuration<Settings>([](stepd::Plugin& configured, const Settings& settings) {
    configured.step<echo>(settings.extra_step);
  });
}
