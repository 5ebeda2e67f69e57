// refused: the description of this struct does not name each of its bases and members once
#include <stepd/plugin.hpp>

struct Greeting {
  std::string name;
  int times = 1;
};
BOOST_DESCRIBE_STRUCT(Greeting, (), (name))

void greet(stepd::Context&, const Greeting&) {}

STEPD_PLUGIN("refused", "1", plugin) { plugin.step<greet>("refused.step"); }
