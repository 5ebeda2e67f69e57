#include "host/features/plugins/start_reason.hpp"

#include <algorithm>
#include <string>
#include <string_view>

namespace stepd::http {

void explain_failed_starts(const Scope& scope, std::vector<engine::Reason>& reasons) {
  // A reason may come from a body, so only its message names the type.
  constexpr std::string_view lead = "waiting for step type ";
  for (engine::Reason& reason : reasons) {
    const std::size_t found = reason.message.find(lead);
    if (reason.code != "waiting_for_type" || found == std::string::npos) continue;
    const std::size_t begin = found + lead.size();
    const std::size_t end = reason.message.find_first_of("@:", begin);
    const std::string type = reason.message.substr(begin, end - begin);
    for (const plugin::PluginLine& line : scope.host.plugins()) {
      if (std::ranges::count(line.awaited_types, type) == 0) continue;
      reason.message = reason.message.substr(0, end) + ": plugin " + line.id +
                       " has failed to start, and stepd retries the start with backoff";
      reason.hints = {{"list_plugins"}};
    }
  }
}

engine::Reason with_core_wait(const Scope& scope, engine::Reason reason, std::string_view type) {
  if (reason.code != "ready") return reason;
  for (const runtime::StepLoad& load : scope.host.step_loads()) {
    if (load.type != type || load.for_cores == 0) continue;
    reason.message = "waiting for a free core: the plugin of step type " + load.type +
                     " keeps all cores busy; the wait uses no attempt and no timeout";
  }
  return reason;
}

}  // namespace stepd::http
