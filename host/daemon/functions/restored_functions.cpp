#include "host/daemon/functions/restored_functions.hpp"

#include <string>
#include <variant>
#include <vector>

#include "host/daemon/log.hpp"
#include "host/model/assertion.hpp"
#include "host/model/codec.hpp"
#include "host/model/job_log.hpp"
#include "host/rules/step_bodies.hpp"
#include "host/runtime/clock.hpp"
#include "host/runtime/store_name.hpp"

namespace stepd::daemon {
namespace {

constexpr std::size_t restored_page_jobs = 500;
constexpr std::int32_t restored_warning_level = 2;
constexpr const char* restored_warning =
    "the store has been restored or copied, so this function may have run further before. If a "
    "result, an event or the time differs from then, a later operation without an id can get a "
    "new idempotency key or that of other work; compare the job's operations with the records of "
    "its services";

std::optional<storage::LogChunk> warning_for_restored(storage::Reader& reader,
                                                      engine::JobId id) try {
  const auto loaded = reader.find(id);
  if (!loaded) return std::nullopt;
  const engine::JobState job = engine::fold(*loaded);
  for (engine::StepIndex step = 0; step < job.steps.size(); ++step) {
    if (!engine::is_function(job, step) || job.steps[step].phase != engine::Phase::execute ||
        std::holds_alternative<engine::Succeeded>(job.steps[step].condition)) {
      continue;
    }
    engine::CallLines lines{
        .job_name = loaded->name, .step = job.definition->steps[step].id, .attempt = 1};
    lines.lines.push_back({.at = runtime::SystemClock().now().wall,
                           .level = restored_warning_level,
                           .text = restored_warning});
    return storage::LogChunk{
        .call = {.job = id}, .lines = 1, .bytes = engine::encode_lines(lines, id)};
  }
  return std::nullopt;
} catch (const engine::UnreadableRecord&) {
  return std::nullopt;  // The daemon reports a damaged job, and does not run it.
} catch (const engine::FailedAssertion&) {
  return std::nullopt;
}

}  // namespace

void warn_restored_functions(
    storage::Reader& reader, storage::JobLogWriter& logs,
    const std::function<storage::Epoch(engine::StoreName)>& begin_epoch) try {
  using enum engine::JobWord;
  storage::JobFilter unsettled{};
  unsettled.words = {prepared, queued, running, waiting, paused, parked};
  std::optional<storage::Epoch> epoch;
  for (auto page = reader.page(unsettled, std::nullopt, restored_page_jobs); !page.empty();
       page = reader.page(unsettled, page.back().id, restored_page_jobs)) {
    std::vector<storage::LogChunk> chunks;
    std::string jobs;
    for (const storage::JobLine& line : page) {
      auto chunk = warning_for_restored(reader, line.id);
      if (!chunk) continue;
      chunks.push_back(*std::move(chunk));
      jobs.append(jobs.empty() ? "" : " ") += engine::to_text(line.id);
    }
    if (chunks.empty()) continue;
    log::warn("workflow functions may take another path after a restore; see their jobs' logs" +
              log::field("jobs", jobs));
    if (!epoch) epoch = begin_epoch(runtime::random_store_name());
    static_cast<void>(logs.commit_with_logs(*epoch, chunks, {}, {}, {}));
  }
  if (reader.due_schedules(runtime::SystemClock().now().wall, 1).empty()) return;
  log::warn(
      "schedules will catch up; a workflow function that they start again can get other "
      "idempotency keys if it takes another path, or if it first ran under stepd 1.0");
} catch (const storage::StoreError& error) {
  log::warn(
      "not all restored workflow functions have a warning in their logs; repeat stepd --moved" +
      log::field("reason", error.what()));
}

}  // namespace stepd::daemon
