// refused: a workflow function is Output name
#include <stepd/workflow.hpp>

void order(stepd::Flow&, int, int) {}

STEPD_PLUGIN("refused", "1", plugin) { plugin.workflow<order>("refused.order"); }
