// The C++ workflow functions that cost.py and long_functions.py measure. Their steps do nothing.
#include <stepd/workflow.hpp>

struct Size {
  int rounds = 1;
  int together = 1;
};
BOOST_DESCRIBE_STRUCT(Size, (), (rounds, together))

namespace {

void call(stepd::Context&, const stepd::Nothing&) {}

void function(stepd::Flow& flow, const stepd::Nothing& nothing) {
  for (int done = 0; done < 3; ++done) flow.run<call>(nothing);
}

void long_function(stepd::Flow& flow, const Size& size) {
  for (int round = 0; round < size.rounds; ++round) {
    std::vector<stepd::Operation<void>> started;
    started.reserve(static_cast<std::size_t>(size.together));
    for (int one = 0; one < size.together; ++one) started.push_back(flow.start<call>());
    flow.all(started);
  }
}

}  // namespace

STEPD_PLUGIN("bench", "1.0.0", plugin) {
  plugin.step<call>("bench.call");
  plugin.workflow<function>("bench.function");
  plugin.workflow<long_function>("bench.long");
}
