#include "host/features/jobs/explain/awaited_resume.hpp"

#include "model/function_instance.hpp"

namespace stepd::http {

std::optional<engine::Reason> awaited_resume(storage::Reader& reader, const engine::JobState& job) {
  const engine::MessageLink* link = engine::function_instance_of(*job.definition);
  if (link == nullptr || !job.settled) return std::nullopt;
  const auto line = reader.instance(job.definition->tenant, {link->subscriber, link->correlation});
  if (!line || !line->awaits_resume || line->job != job.id) return std::nullopt;
  return engine::Reason{
      .code = "awaits_resume",
      .message =
          "the instance's state is in this job, so new sends are kept as dead letters; "
          "resume the job, which takes them, or reset the instance to drop its state",
      .hints = {{"reset_instance", line->saga, {line->correlation}}}};
}

}  // namespace stepd::http
