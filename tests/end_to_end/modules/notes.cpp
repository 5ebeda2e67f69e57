// Steps, a consumer and a saga that write a line about each of their calls into a file.
// notes_plugin.py makes builds 2 and 3 of it by changing the last digit of its version.
#include <fstream>
#include <stepd/messages.hpp>
#include <string>

#define STEPD_TEST_NOTES_VERSION "9.55.1"

namespace json = boost::json;
using namespace std::chrono_literals;

struct Start {};
STEPD_MESSAGE(Start, "notes.start")
struct Say {
  std::string what;
};
STEPD_MESSAGE(Say, "notes.say", what)
struct Approve {};
STEPD_MESSAGE(Approve, "notes.approve")
struct Work {
  std::string what;
};
STEPD_MESSAGE(Work, "notes.work", what)

struct State {
  int handled = 0;
  std::string text;
};
BOOST_DESCRIBE_STRUCT(State, (), (handled, text))
using Saga = stepd::SagaCall<State>;

namespace {

int build() {
  static const volatile char version[] = STEPD_TEST_NOTES_VERSION;
  return version[5] - '0';
}

template <class Call>
void note(const Call& call, const std::string& what, const json::object& headers = {}) {
  const json::object line{{"what", what},
                          {"key", call.facts().idempotency_key()},
                          {"version", call.facts().step_version()},
                          {"build", build()},
                          {"tracestate", call.facts().tracestate()},
                          {"headers", headers}};
  std::ofstream(call.template configuration<std::string>("file").value_or(""), std::ios::app)
      << json::serialize(line) + "\n";
}

json::value act(stepd::Context& context, const Work& work) {
  const auto letter = context.letter();
  note(context, work.what, letter ? letter->headers : json::object{});
  if (work.what == "refuse") throw stepd::Refused{"no", "as asked"};
  if (work.what == "bad details") throw stepd::Refused{"no", "as asked", {{"name", "Zo\xC3"}}};
  if (work.what == "block" && context.facts().call() == 1) context.sleep(1h);
  if (work.what == "forward") context.publish(Work{"forwarded"}, {.headers = {{"hop", 2}}});
  if (work.what == "parent") {
    static_cast<void>(context.wait_for("go"));
    context.publish(Work{"consumer"});
    const json::object child{{"id", "a"}, {"step", "notes.act"}, {"args", {{"what", "child"}}}};
    for (const char* name : {"one", "two"}) context.spawn(name, {{"steps", json::array{child}}});
  }
  if (work.what == "pages") {
    for (int page = context.checkpoint<int>().value_or(0); page < 3; ++page) {
      const std::string name = "page " + std::to_string(page);
      const json::object child{{"id", "a"}, {"step", "notes.act"}, {"args", {{"what", name}}}};
      context.spawn(name, {{"steps", json::array{child}}});
      context.submit({{"steps", json::array{child}}});
      context.publish(Work{name});
      context.publish(Work{name}, {.name = name});
      if (page == 1 && context.attempt() == 1) throw stepd::Retry{"away", "as asked"};
      context.save_checkpoint(page + 1);
    }
    context.wait_for_children();
  }
  if (work.what == "sender") {
    context.send_event("approved", true);
    context.publish(Work{"named"}, {.name = "once"});
    static_cast<void>(context.wait_for("go"));
  }
  if (work.what == "checkpoints") {
    if (const auto saved = context.checkpoint<std::string>()) return json::value(*saved);
    context.checkpoint_with_answer(std::string("first"));
    context.save_checkpoint(std::string("last"));
    context.suspend_for(1ms);
  }
  return nullptr;
}

/// Starts the job that `what` has as JSON, and undoes it in its compensation.
class Parent : public stepd::SagaStep<Work> {
 public:
  void execute(stepd::Context& context, const Work& work) {
    context.spawn("it", stepd::JsonText(work.what));
    context.wait_for_children();
  }
  void compensate(stepd::Context& context, const Work&, const std::optional<stepd::Nothing>&) {
    context.undo_children();
    context.wait_for_children();
    context.require_children_undone();
  }
};

void handle(Saga& saga, const std::string& what) {
  ++saga.state.handled;
  if (what == "chain" && saga.state.handled < 1010) return saga.publish(Say{what});
  note(saga, what, saga.letter().headers);
  if (what == "set") saga.timeout("due", 1s);
  if (what == "remind") saga.timeout("due", 1h);
  if (what == "cut") saga.state.text = "Zo\xC3";
  if (what == "refuse") throw stepd::Refused{"no", "as asked"};
}

}  // namespace

STEPD_PLUGIN("notes", STEPD_TEST_NOTES_VERSION, plugin) {
  auto step = plugin.step<act>("notes.act");
  plugin.saga<Parent>("notes.parent");
  plugin.consumer<Work>("notes.worker", act);
  auto saga = plugin.message_saga<State>("notes.saga");
  saga.initiated_by<Start>([](Saga& call, const Start&) { handle(call, "start"); })
      .orchestrates<Say>([](Saga& call, const Say& say) { handle(call, say.what); })
      .on_timeout("due", [](Saga& call) { handle(call, "due"); });
  if (build() < 3) saga.orchestrates<Approve>([](Saga& call, const Approve&) { call.complete(); });
  if (build() == 2) {
    saga.version(2, 1);
    step.version(2, 1).migrate([](std::uint32_t, const json::object&) {
      return json::object{{"what", "migrated"}};
    });
  }
  if (build() == 3) {
    saga.version(3, 3);
    step.version(3, 3);
  }
}
