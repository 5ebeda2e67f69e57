#include <algorithm>
#include <array>
#include <limits>
#include <map>

#include "base/time/instant.hpp"
#include "host/core/runtime/logs/job_logs.hpp"
#include "host/features/jobs/render.hpp"
#include "host/features/routes.hpp"
#include "model/codec.hpp"
#include "model/names.hpp"

namespace stepd::http {
namespace {

constexpr std::size_t log_chunks_max = 100;  // A page reads no more, whatever its filter matches.
constexpr std::int32_t warning_level = 2;
constexpr std::int32_t error_level = 3;

/// Names the steps of a job's descendants from the job's point of view, as in `each[3].send`.
class LogPaths {
 public:
  LogPaths(storage::Reader& reader, const engine::LoadedJob& job)
      : reader_(reader), root_(job.id), tenant_(job.tenant) {
    known_[root_] = Place{.steps = step_ids(engine::decode_definition(job.definition))};
  }

  [[nodiscard]] std::string path_of(const storage::ListedChunk& listed, const std::string& step) {
    if (!listed.below) return step;
    if (const Place* place = find(listed.chunk.call.job)) return place->path_of(step);
    // A job between the two has been removed.
    return std::string(find(root_)->steps.id_of(*listed.below)) + "[?]." + step;
  }

 private:
  struct Place {
    StepIds steps{};
    std::string path{};
    std::string parent_step{};

    /// The only step of a body has the id of the step that runs it, which is not repeated.
    [[nodiscard]] std::string path_of(std::string_view step) const {
      if (path.empty()) return std::string(step);
      return steps.ids.size() == 1 && step == parent_step ? path : path + "." + std::string(step);
    }
  };

  [[nodiscard]] const Place* find(engine::JobId id) {
    const auto [entry, is_new] = known_.try_emplace(id);
    std::optional<Place>& place = entry->second;
    if (is_new) place = read(id);
    return place ? &*place : nullptr;
  }

  [[nodiscard]] std::optional<Place> read(engine::JobId id) {
    const auto job = reader_.find(id);
    if (!job || job->tenant != tenant_) return std::nullopt;
    try {
      const engine::JobDefinition definition = engine::decode_definition(job->definition);
      if (!definition.parent) return std::nullopt;
      const engine::ParentLink& link = *definition.parent;
      const Place* parent = find(link.job);
      if (parent == nullptr) return std::nullopt;
      const std::string step(parent->steps.id_of(link.step));
      const std::string index = link.key == "body" ? "" : "[" + link.key + "]";
      return Place{step_ids(definition), parent->path_of(step) + index, step};
    } catch (const engine::UnreadableRecord&) {
      return std::nullopt;  // A damaged descendant must not hide the other lines.
    }
  }

  storage::Reader& reader_;
  engine::JobId root_;
  std::string tenant_;
  std::map<engine::JobId, std::optional<Place>> known_;
};

/// A chunk as it is shown. A line of stepd's own reports the lines that are missing before it.
struct ShownChunk {
  engine::CallId id{};
  engine::CallLines call{};
  std::string path{};
  std::uint64_t dropped = 0;  // If this is not 0, the first line says so.
};

ShownChunk shown_chunk(const storage::ListedChunk& listed, LogPaths& paths) {
  const storage::LogChunk& chunk = listed.chunk;
  ShownChunk shown{.id = chunk.call, .dropped = chunk.dropped};
  std::vector<engine::LoggedLine>& lines = shown.call.lines;
  try {
    shown.call = engine::decode_lines(chunk.bytes, chunk.call.job);
  } catch (const engine::UnreadableRecord& damage) {
    shown.dropped += chunk.lines;
    lines.push_back({engine::created_at(chunk.call.job), error_level,
                     std::to_string(shown.dropped) + " lines are lost: " + damage.what()});
    return shown;
  }
  shown.path = paths.path_of(listed, shown.call.step);
  if (shown.dropped != 0 && !lines.empty()) {
    const std::string count = std::to_string(shown.dropped);
    const char* const rest = shown.dropped == 1 ? " earlier line was" : " earlier lines were";
    lines.insert(lines.begin(), {lines.front().at, warning_level, count + rest + " dropped"});
  }
  return shown;
}

/// The filter is the id of the chunk's step, or the beginning of its path.
bool is_of_step(const ShownChunk& chunk, const std::string& filter) {
  if (filter.empty() || chunk.call.step == filter || chunk.path == filter) return true;
  return chunk.path.starts_with(filter + ".") || chunk.path.starts_with(filter + "[");
}

api::LogPageLine shown_log_line(const ShownChunk& chunk, const engine::LoggedLine& line) {
  constexpr std::array levels{"debug", "info", "warning", "error"};
  api::LogPageLine shown{
      .at = text::to_text(line.at),
      .job = engine::to_text(chunk.id.job),
      .step = chunk.call.step,
      .path = chunk.path,
      .phase = std::string(engine::name_of(chunk.call.phase)),
      .attempt = chunk.call.attempt,
      .call = chunk.id.number,
      .level = levels.at(static_cast<std::size_t>(std::clamp(line.level, 0, error_level))),
      .text = line.text,
      .fields = api::Json(line.fields.empty() ? "{}" : line.fields)};
  if (chunk.dropped != 0 && &line == chunk.call.lines.data()) shown.dropped = chunk.dropped;
  return shown;
}

/// The lines of calls that ran at the same time are interleaved by their times.
std::vector<api::LogPageLine> shown_log_lines(const std::vector<ShownChunk>& chunks) {
  std::vector<std::pair<const ShownChunk*, const engine::LoggedLine*>> lines;
  for (const ShownChunk& chunk : chunks) {
    for (const engine::LoggedLine& line : chunk.call.lines) lines.emplace_back(&chunk, &line);
  }
  std::ranges::stable_sort(lines, {}, [](const auto& each) { return each.second->at; });
  std::vector<api::LogPageLine> shown;
  shown.reserve(lines.size());
  for (const auto& [chunk, line] : lines) shown.push_back(shown_log_line(*chunk, *line));
  return shown;
}

storage::LogRange log_range_in(const api::ShowLogsRequest& request, engine::JobId job) {
  constexpr std::uint64_t highest = std::numeric_limits<std::int64_t>::max();
  return {.job = job,
          .after = static_cast<std::int64_t>(std::min(request.after.value_or(0), highest)),
          .before = static_cast<std::int64_t>(std::min(request.before.value_or(highest), highest)),
          .newest_first = request.last.value_or(false),
          .with_descendants = request.children.value_or(true)};
}

}  // namespace

/// The job is read before its lines, so a page that says `settled` misses none of them.
api::LogPage show_logs(const Scope& scope, const api::ShowLogsRequest& request) {
  const engine::LoadedJob job = find_job(scope, request);
  const storage::LogRange range = log_range_in(request, job.id);
  const std::string step = request.step.value_or("");
  std::vector<storage::ListedChunk> listed;
  // An imported job has no log, but its id may be that of another tenant's removed parent.
  if (scope.settings.job_logs != nullptr && !job.imported_at) {
    listed = scope.settings.job_logs->reader().log_chunks(range, log_chunks_max + 1);
  }
  LogPaths paths(scope.host.reader(), job);
  std::vector<ShownChunk> chunks;
  const std::size_t limit = request.limit;
  std::size_t read = 0;
  for (std::size_t lines = 0; read < std::min(listed.size(), log_chunks_max) && lines < limit;) {
    ShownChunk chunk = shown_chunk(listed[read++], paths);
    if (!is_of_step(chunk, step)) continue;
    lines += chunk.call.lines.size();
    chunks.push_back(std::move(chunk));
  }
  if (range.newest_first) std::ranges::reverse(chunks);
  const std::int64_t first = read == 0 ? range.after : listed.front().number;
  const std::int64_t last = read == 0 ? range.after : listed[read - 1].number;
  return {.lines = shown_log_lines(chunks),
          .before = std::min(first, last),
          .after = std::max(first, last),
          .more = read < listed.size(),
          .settled = engine::is_settled(job.head.word)};
}

}  // namespace stepd::http
