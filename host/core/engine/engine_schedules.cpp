#include <memory>
#include <string>
#include <utility>

#include "host/core/engine/engine_state.hpp"
#include "host/core/engine/job_ids.hpp"
#include "model/cause_digest.hpp"
#include "model/codec.hpp"

namespace stepd::engine {

/// The jobs stay on disk and are claimed like any other, because the store may leave them out (S1).
void Engine::State::on(FiringAsked& event) {
  ScheduleFiring firing{std::move(event.schedule), std::move(event.progress)};
  firing.jobs.reserve(event.jobs.size());
  for (FiringAsked::Job& job : event.jobs) {
    job.definition.key_root = root_of_firing(settings.lineage.value, job.definition.key_root);
    const auto definition = std::make_shared<const JobDefinition>(std::move(job.definition));
    Acceptance accepted{.submission = {.definition = definition,
                                       .encoded = encode(*definition),
                                       .key = std::move(job.key)}};
    std::string first_row = encode(accepted.first_row);
    firing.jobs.push_back(
        new_job(next_job_id(ids, now.wall, settings.session_token), std::move(accepted),
                std::move(first_row),
                {.word = JobWord::queued, .due = now.wall, .priority = definition->priority}));
    hold_at_gate(firing.jobs.back(), *definition);
  }
  postings.emplace_back(std::move(firing));
  effects.push_back({.action = AnswerEvent{event.reply, postings.size() - 1, {}}});
}

}  // namespace stepd::engine
