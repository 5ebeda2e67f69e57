#include "host/features/jobs/search/retrying_steps.hpp"

#include <map>
#include <string>

#include "host/features/jobs/explain/body_trouble.hpp"
#include "host/features/jobs/render.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"
#include "model/http_connection.hpp"
#include "model/names.hpp"
#include "model/tags.hpp"

namespace stepd::http {
namespace {

struct RetryingJob {
  engine::JobState state{};
  std::map<engine::StepIndex, ListedError> errors{};
};

/// A step is retrying from its backoff until a call ends otherwise. It therefore stays selected
/// during its next attempt, where a job spends most of its time if the partner does not answer.
RetryingJob read_retries(const engine::LoadedJob& loaded) {
  RetryingJob job;
  std::map<engine::StepIndex, ListedError> last_ends;
  job.state =
      engine::fold(loaded, [&](const engine::JobState& then, const engine::JournalRow& row) {
        for (const engine::Entry& entry : row.entries) {
          if (const auto* ended = std::get_if<engine::CallEnded>(&entry)) {
            const engine::StepDefinition& step = then.definition->steps.at(ended->step);
            const std::string& code = ended->error.code;
            last_ends[ended->step] = {
                .code = code.empty() ? std::string(engine::name_of(ended->outcome)) : code,
                .message = ended->error.message,
                .step = step.id,
                .step_type = step.type,
                .connection = engine::connection_in(step.type, ended->error.details)};
          }
          const auto* moved = std::get_if<engine::StepMoved>(&entry);
          if (moved == nullptr) continue;
          if (std::holds_alternative<engine::Retrying>(moved->to)) {
            job.errors[moved->step] = last_ends[moved->step];
          } else if (!std::holds_alternative<engine::Ready>(moved->to) &&
                     !std::holds_alternative<engine::Stopping>(moved->to)) {
            job.errors.erase(moved->step);
          }
        }
      });
  return job;
}

std::optional<ListedError> find_in_body(storage::Reader& reader, const engine::JobState& outermost,
                                        engine::JobId id, const RetryVisitor& visit) {
  const auto loaded = engine::unless_damaged(reader.find(id));
  if (!loaded) return std::nullopt;
  RetryingJob body = read_retries(*loaded);
  for (auto& [step, error] : body.errors) {
    if (!visit(error)) continue;
    error.step =
        locate_step(reader, outermost.id, step_ids(*outermost.definition), body.state, step).path;
    return error;
  }
  return std::nullopt;
}

std::optional<ListedError> find_in_bodies(storage::Reader& reader, const engine::JobState& job,
                                          const RetryVisitor& visit) {
  constexpr std::size_t bodies_at_once = 100;
  storage::JobSearch search{
      .filter = {.tenant = job.definition->tenant},
      .tags = {engine::tag_text(engine::retried_below_tag, engine::to_text(job.id))},
      .limit = bodies_at_once,
      .examined_max = bodies_at_once};
  while (true) {
    const std::vector<storage::JobLine> bodies = reader.search(search).lines;
    for (const storage::JobLine& body : bodies) {
      if (body.head.settled_at) continue;
      if (auto error = find_in_body(reader, job, body.id, visit)) return error;
    }
    if (bodies.size() < bodies_at_once) return std::nullopt;
    search.before = bodies.back().id;
  }
}

}  // namespace

std::optional<ListedError> find_retrying_step(storage::Reader& reader, const engine::LoadedJob& job,
                                              const RetryVisitor& visit) try {
  const RetryingJob own = read_retries(job);
  for (const auto& [step, error] : own.errors) {
    if (visit(error)) return error;
  }
  if (own.state.progress.broods_open == 0) return std::nullopt;
  return find_in_bodies(reader, own.state, visit);
} catch (const engine::UnreadableRecord&) {
  return std::nullopt;
}

}  // namespace stepd::http
