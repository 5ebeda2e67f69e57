#include "host/features/queues/failed_calls.hpp"

#include <algorithm>
#include <functional>
#include <optional>
#include <set>
#include <utility>

#include "host/core/definition/semaphore_definition.hpp"
#include "host/core/rules/admission_rules.hpp"
#include "host/core/rules/job_state.hpp"
#include "model/damage.hpp"
#include "model/names.hpp"
#include "model/tags.hpp"

namespace stepd::http {
namespace {

std::set<engine::JobId> jobs_to_read(storage::Reader& reader, const FailedCallSearch& search) {
  std::set<engine::JobId> jobs;
  storage::JobSearch tagged{.tags = {engine::breaker_tag(search.breaker)},
                            .limit = search.newest,
                            .examined_max = search.newest + 1};
  for (const std::string& tenant : search.tenants) {
    tagged.filter.tenant = tenant;
    for (const storage::JobLine& line : reader.search(tagged).lines) jobs.insert(line.id);
  }
  while (jobs.size() > search.newest) jobs.erase(jobs.begin());
  for (const engine::Permit& waiter : search.waiters) {
    if (waiter.attempts != 0) jobs.insert(waiter.job);
  }
  return jobs;
}

std::optional<FailedCall> last_failed_call(const engine::LoadedJob& loaded,
                                           const engine::SemaphoreDefinition& limit) try {
  std::optional<FailedCall> last;
  const auto note_failures = [&](const engine::JobState& job, const engine::JournalRow& row) {
    for (const engine::Entry& entry : row.entries) {
      const auto* ended = std::get_if<engine::CallEnded>(&entry);
      if (ended == nullptr || health_of(ended->outcome) != engine::CallHealth::failing) continue;
      const engine::StepDefinition& step = job.definition->steps.at(ended->step);
      if (!matches_step(limit, step.type)) continue;
      last = FailedCall{loaded.id, loaded.tenant, step.id, row.at, ended->error};
      if (last->error == engine::Error{}) last->error.code = engine::name_of(ended->outcome);
    }
  };
  static_cast<void>(engine::fold(loaded, note_failures));
  return last;
} catch (const engine::UnreadableRecord&) {
  return std::nullopt;  // A view of other jobs stays readable.
}

}  // namespace

std::vector<FailedCall> failed_calls(storage::Reader& reader, const FailedCallSearch& search) {
  constexpr engine::DefinitionKind kind = engine::DefinitionKind::limit;
  const auto row = reader.definition({{}, kind, search.breaker.limit});
  if (!row) return {};
  const engine::ParsedSemaphore limit = engine::parse_semaphore(kind, row->content.view());
  std::vector<FailedCall> calls;
  const auto ids = jobs_to_read(reader, search);
  const std::vector<engine::JobId> jobs(ids.begin(), ids.end());
  reader.read_each(jobs.size(), [&](std::size_t at) {
    const auto loaded = engine::unless_damaged(reader.find(jobs[at]));
    auto call = loaded ? last_failed_call(*loaded, limit.definition) : std::nullopt;
    if (call) calls.push_back(*std::move(call));
  });
  std::ranges::sort(calls, std::greater{},
                    [](const FailedCall& call) { return std::pair(call.at, call.job); });
  return calls;
}

}  // namespace stepd::http
