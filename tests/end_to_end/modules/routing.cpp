// A function whose operations name labels, and a consumer, for the cases about `stepd worker`.
#include <stepd/messages.hpp>
#include <stepd/workflow.hpp>
#include <string>
#include <vector>

struct Tour {
  std::vector<std::string> labels;
};
STEPD_MESSAGE(Tour, "routing.toured", labels)

namespace {

Tour where(stepd::Context& context, const Tour& /*unused*/) { return {context.labels()}; }

Tour tour(stepd::Flow& flow, const Tour& planned) {
  Tour seen;
  for (const std::string& label : planned.labels)
    seen.labels.push_back(flow.run<where>({}, {.runs_on = label}).labels.at(0));
  return seen;
}

}  // namespace

STEPD_PLUGIN("routing", "1.0.0", plugin) {
  plugin.step<where>("routing.where");
  plugin.workflow<tour>("routing.tour");
  plugin.consumer<Tour>("routing.listener", [](stepd::Context&, const Tour&) {}).ordered(false);
}
