// The functions of tests/clients/plain_functions.py. The test makes further builds by changing the
// version and the name of Bill's field in the binary.
#include <cstddef>
#include <exception>
#include <optional>
#include <stepd/workflow.hpp>
#include <string>
#include <vector>

using namespace std::chrono_literals;

namespace {

struct Named {
  std::string name;
};
BOOST_DESCRIBE_STRUCT(Named, (), (name))

struct Number {
  int number = 0;
};
BOOST_DESCRIBE_STRUCT(Number, (), (number))

struct Numbers {
  std::vector<int> numbers;
};
BOOST_DESCRIBE_STRUCT(Numbers, (), (numbers))

struct Bill {
  std::optional<int> cents;
};
BOOST_DESCRIBE_STRUCT(Bill, (), (cents))

void call(stepd::Flow& flow, const std::string& name) { flow.run("api.call", Named{name}); }

std::vector<Number> items_of(const Numbers& list) {
  std::vector<Number> items;
  items.reserve(list.numbers.size());
  for (const int number : list.numbers) items.push_back({number});
  return items;
}

class Lock {
 public:
  explicit Lock(stepd::Flow& flow) : flow_(flow) { call(flow_, "lock"); }
  ~Lock() { flow_.run("api.call", Named{"unlock"}); }
  Lock(const Lock&) = delete;
  Lock& operator=(const Lock&) = delete;

 private:
  stepd::Flow& flow_;
};

int square(stepd::Context&, const Number& args) {
  if (args.number < 0) throw stepd::Refused{"negative", "the number is negative"};
  return args.number * args.number;
}

Bill quote(stepd::Context&) { return {500}; }

void locked(stepd::Flow& flow) {
  const Lock lock(flow);
  call(flow, "work");
  flow.event("go");
}

void outer(stepd::Flow& flow) {
  call(flow, "open");
  try {
    flow.workflow<locked>({});
    call(flow, "report");
  } catch (const stepd::Cancelled&) {
    call(flow, "close");
    throw;
  }
}

void mails(stepd::Flow& flow) {
  for (int number = 0; number < 4; ++number) {
    try {
      call(flow, "mail" + std::to_string(number));
    } catch (const stepd::StepFailed& error) {
      flow.info(error.code);
    } catch (const std::exception& error) {
      flow.info(error.what());
    }
  }
}

void stubborn(stepd::Flow& flow) {
  try {
    flow.event("go");
  } catch (const stepd::FlowCancelled& cancel) {
    flow.info(cancel.code);
  }
  call(flow, "ship");
}

void forgetful(stepd::Flow& flow) {
  call(flow, "charge");
  static_cast<void>(flow.start("api.call", Named{"ship"}));
}

std::string approval(stepd::Flow& flow) {
  call(flow, "ask");
  for (const std::chrono::milliseconds pause : {1ms, 1ms, 86'400'000ms}) {
    auto approved = flow.start_event<std::string>("approve");
    if (flow.next(approved, flow.start_sleep(pause)) == 0) return approved.get().data;
    call(flow, "remind");
  }
  return "expired";
}

void invoice(stepd::Flow& flow) {
  const Bill bill = flow.run<Bill>("plain.quote");
  flow.event("go");
  call(flow, "charge" + std::to_string(bill.cents.value_or(0)));
}

void selector(stepd::Flow& flow) {
  std::vector<std::string> names{"a", "b", "c"};
  std::vector<stepd::Operation<boost::json::value>> pending;
  pending.reserve(names.size());
  for (const std::string& name : names) pending.push_back(flow.start("api.call", Named{name}));
  while (!pending.empty()) {
    const auto index = static_cast<std::ptrdiff_t>(flow.next(pending));
    pending.begin()[index].get();
    call(flow, "got-" + names.begin()[index]);
    pending.erase(pending.begin() + index);
    names.erase(names.begin() + index);
  }
}

int item(stepd::Flow& flow, const Number& args) {
  call(flow, "item" + std::to_string(args.number));
  return args.number * args.number;
}

std::vector<int> window(stepd::Flow& flow, const Numbers& list) {
  std::vector<stepd::Operation<int>> started;
  std::vector<stepd::Operation<int>> running;
  for (const int number : list.numbers) {
    if (running.size() == 2) {
      running.erase(running.begin() + static_cast<std::ptrdiff_t>(flow.next(running)));
    }
    started.push_back(flow.start_workflow<item>({number}));
    running.push_back(started.back());
  }
  return flow.all(started);
}

std::vector<int> items(stepd::Flow& flow, const Numbers& list) {
  return flow.map<item>(items_of(list), {.parallel = 2});
}

std::vector<int> squares(stepd::Flow& flow, const Numbers& list) {
  return flow.map<square>(items_of(list));
}

void batch(stepd::Flow& flow, const Numbers& list) {
  std::vector<Named> names;
  names.reserve(list.numbers.size());
  for (const int number : list.numbers) names.push_back({"item" + std::to_string(number)});
  try {
    flow.map("api.call", names, {.parallel = 2});
  } catch (const stepd::StepFailed&) {
    call(flow, "caught");
  }
}

}  // namespace

STEPD_PLUGIN("plain", "9.66.1", plugin) {
  plugin.step<square>("plain.square");
  plugin.step<quote>("plain.quote");
  plugin.workflow<locked>("plain.locked");
  plugin.workflow<outer>("plain.outer");
  plugin.workflow<mails>("plain.mails");
  plugin.workflow<stubborn>("plain.stubborn");
  plugin.workflow<forgetful>("plain.forgetful");
  plugin.workflow<approval>("plain.approval");
  plugin.workflow<invoice>("plain.invoice");
  plugin.workflow<selector>("plain.selector");
  plugin.workflow<item>("plain.item");
  plugin.workflow<window>("plain.window");
  plugin.workflow<items>("plain.items");
  plugin.workflow<squares>("plain.squares");
  plugin.workflow<batch>("plain.batch");
}
