#include <stepd/plugin.hpp>

struct Greeting {
  std::string name;
};
BOOST_DESCRIBE_STRUCT(Greeting, (), (name))

Greeting greet(stepd::Context&, const Greeting& greeting) {
  return {greeting.name + " with SDK " STEPD_SDK_VERSION};
}

struct Timing {
  std::chrono::nanoseconds offset;
};
BOOST_DESCRIBE_STRUCT(Timing, (), (offset))

Timing halve(stepd::Context&, const Timing& timing) { return {timing.offset / 2}; }

STEPD_PLUGIN("hello", "1.0.0", plugin) {
  plugin.step<greet>("hello.greet");
  plugin.step<halve>("hello.halve");
}
