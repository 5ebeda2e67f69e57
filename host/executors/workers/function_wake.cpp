#include "host/executors/workers/function_wake.hpp"

#include <exception>

#include "host/core/rules/function_rules.hpp"

namespace stepd::workers {

void wake_function(runtime::Host& host, engine::JobId job, const std::string& step,
                   engine::ModuleHash pool) try {
  const auto loaded = host.reader().find(job);
  if (!loaded) return;
  const engine::JobState state = engine::fold(*loaded);
  const auto index = engine::find_step(*state.definition, step);
  if (!index || !engine::is_between_turns(state, *index)) return;
  if (state.steps[*index].module != pool) return;
  host.tell(job,
            {.kind = engine::Verb::Kind::retry,
             .step = step,
             .reason = "its worker has found a bug in the function",
             .request_id = "wake/" + std::to_string(state.rows),
             .actor = "stepd",
             .retry_mode = engine::Verb::RetryMode::wake},
            loaded->tenant);
} catch (const std::exception&) {
  return;  // The worker asks again.
}

}  // namespace stepd::workers
