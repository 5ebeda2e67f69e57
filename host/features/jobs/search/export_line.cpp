#include "host/features/jobs/search/export_line.hpp"

#include <algorithm>
#include <iterator>

#include "base/encoding/base64.hpp"
#include "base/http/text.hpp"
#include "base/json/json_check.hpp"
#include "base/json/json_cursor.hpp"
#include "base/system/sha256.hpp"
#include "host/features/jobs/render.hpp"
#include "host/features/jobs/search/dtm_secrets.hpp"
#include "host/features/values/whole_records.hpp"
#include "model/codec.hpp"
#include "model/codec_bytes.hpp"
#include "model/damage.hpp"
#include "model/tags.hpp"

namespace stepd::http {
namespace {

constexpr std::uint64_t export_format = 1;
constexpr std::size_t checksum_bytes = 32;
// By which a line nests deeper than the arguments and outputs in it.
constexpr std::size_t line_depth = 16;

struct RecordRow {
  std::uint64_t number = 0;
  engine::TimePoint at{};
  std::string entries{};
};
struct RecordCounts {
  engine::StepIndex step = 0;
  std::uint32_t settled = 0;
  std::uint32_t unsuccessful = 0;
};
struct ExportRecord {
  engine::JobId id{};
  std::string definition{};
  std::vector<RecordRow> rows{};
  std::vector<RecordCounts> children{};
  std::uint32_t number = 0;  // this and the next two as its parent lists it
  text::JsonText output{};
  engine::Error error{};
};

template <class A>
void fields(A& archive, typename A::template Field<RecordRow> row) {
  archive(row.number, row.at, row.entries);
}
template <class A>
void fields(A& archive, typename A::template Field<RecordCounts> counts) {
  archive(counts.step, counts.settled, counts.unsuccessful);
}
template <class A>
void fields(A& archive, typename A::template Field<ExportRecord> record) {
  archive(record.id, record.definition, record.rows, record.children);
  archive(record.number, record.output, record.error.code, record.error.message);
}

std::string text_of_record(ExportRecord record) {
  engine::codec::Writer writer;
  writer.version(export_format);
  writer(std::exchange(record, {}));  // A large record is not held longer than it is needed.
  std::string bytes = writer.take();
  bytes += plugin::sha256(bytes);
  return text::base64(bytes);
}

/// Throws for anything that `text_of_record` has not written.
ExportRecord record_in(std::string base64) {
  const std::string all =
      text::from_base64_lines(std::move(base64), text::Base64Padding::ignored).value_or("");
  const std::string_view bytes =
      std::string_view(all).substr(0, all.size() - std::min(all.size(), checksum_bytes));
  if (plugin::sha256(bytes) != all.substr(bytes.size())) {
    throw engine::UnreadableRecord("its checksum does not match");
  }
  if (!engine::stand_ins_in(bytes).empty()) {
    throw engine::UnreadableRecord("it refers to a stored value instead of having it");
  }
  engine::codec::Reader reader("record", bytes);
  reader.version(export_format);
  ExportRecord record;
  reader(record);
  reader.end();
  return record;
}

void write_job_and_journal(JsonWriter& json, const engine::LoadedJob& job,
                           const engine::JobState& state, const JobKin& kin,
                           const engine::Limits& limits) {
  json.key("job");
  api::write(json, shown_job(state, engine::word_of(state), kin, limits.output_bytes_max));
  json.key("journal");
  json.begin_array();
  for (const api::Row& row : shown_rows(job.rows, step_ids(*state.definition))) {
    api::write(json, row);
  }
  json.end_array();
}

void require_sound(bool holds, const char* otherwise) {
  if (!holds) throw engine::UnreadableRecord(otherwise);
}

engine::LoadedJob loaded_from(ExportRecord& record) {
  constexpr engine::TimePoint far_future = std::chrono::sys_days(std::chrono::year(9999) / 1 / 1);
  engine::LoadedJob job{.id = record.id, .definition = std::move(record.definition)};
  require_sound(job.id.value > 0 && !record.rows.empty() && record.rows.front().number == 1,
                "it has no id or no first journal row");
  for (RecordRow& row : record.rows) {
    require_sound((job.rows.empty() || job.rows.back().number < row.number) &&
                      std::in_range<std::int64_t>(row.number) && row.at >= engine::TimePoint{} &&
                      row.at < far_future,
                  "its journal is out of order");
    job.rows.push_back({row.number, row.at, std::move(row.entries)});
  }
  for (const RecordCounts& counts : record.children) {
    require_sound(counts.unsuccessful <= counts.settled, "it miscounts its children");
    job.mail.children.push_back({counts.step, counts.settled, counts.settled, counts.unsuccessful});
  }
  return job;
}

/// What the API will show of the job must be JSON.
void require_showable(const engine::LoadedJob& job, const engine::JobState& state,
                      const text::JsonText& output, const engine::Limits& limits) {
  std::string shown;
  JsonWriter json(shown);
  json.begin_object();
  write_job_and_journal(json, job, state, {}, limits);
  json.member("output", output);
  json.end_object();
  require_sound(!text::find_syntax_fault(shown, limits.json_depth_max + line_depth) &&
                    !text::has_stand_in(shown),
                "it holds text that is not JSON, or nests too deep");
}

std::vector<engine::JobId> jobs_named_by(const engine::JobDefinition& definition) {
  std::vector<engine::JobId> jobs;
  if (definition.parent) jobs.push_back(definition.parent->job);
  if (definition.enclosure) jobs.push_back(definition.enclosure->outermost);
  if (!definition.origin) return jobs;
  jobs.push_back(definition.origin->job);
  for (const engine::KeptStep& kept : definition.origin->kept) jobs.push_back(kept.job);
  return jobs;
}

/// All that the store keeps beside the bytes is worked out from them.
std::variant<engine::ImportedJob, SkippedLine, EndOfExport> job_in(ExportRecord record,
                                                                   const engine::Limits& limits,
                                                                   engine::TimePoint now) {
  engine::LoadedJob loaded = loaded_from(record);
  std::vector<std::string> failures;
  const engine::JobState state =
      engine::fold(loaded, [&](const engine::JobState& job, const engine::JournalRow& row) {
        std::ranges::move(engine::failure_tags(*job.definition, row.entries),
                          std::back_inserter(failures));
      });
  const std::string name = "job " + engine::to_text(loaded.id);
  if (!state.settled) {
    return SkippedLine{"not_settled", name + " has not settled: export it again once it has"};
  }
  if (engine::created_at(loaded.id) > now) {
    return SkippedLine{"future_id", name + " was created at " +
                                        to_text(engine::created_at(loaded.id)) +
                                        ", which is in the future: check the clocks of both hosts"};
  }
  const engine::JobDefinition& definition = *state.definition;
  require_sound(!definition.parent || definition.parent->job < loaded.id,
                "it is older than its parent");
  require_sound(state.priority >= engine::priority_min && state.priority <= engine::priority_max,
                "its priority is out of range");
  require_showable(loaded, state, record.output, limits);
  const engine::JobWord word = engine::word_of(state);
  std::vector<std::string> tags = engine::tags_of(definition);
  std::ranges::move(failures, std::back_inserter(tags));
  return engine::ImportedJob{
      .id = loaded.id,
      .tenant = definition.tenant,
      .name = definition.name,
      .head = {.word = word, .settled_at = state.last_at, .priority = state.priority},
      .definition = std::move(loaded.definition),
      .rows = std::move(loaded.rows),
      .tags = std::move(tags),
      .children = std::move(loaded.mail.children),
      .refers_to = jobs_named_by(definition),
      .parent = definition.parent,
      .number = record.number,
      .outcome = {word, std::move(record.output), std::move(record.error), state.last_at}};
}

SkippedLine broken_line(const std::string& fact) {
  return {"broken_line", fact + "; give the lines as an export has written them"};
}

}  // namespace

std::string export_line(storage::Reader& reader, const engine::LoadedJob& job,
                        const engine::Limits& limits, ParentSteps& parents) {
  const engine::JobState state = engine::fold(job);
  const bool is_dtm = state.definition->dtm != engine::DtmType::none;
  const auto hidden = is_dtm ? std::optional(without_dtm_secrets(job)) : std::nullopt;
  const engine::LoadedJob& stored = hidden ? *hidden : job;
  ExportRecord record{.id = job.id, .definition = stored.definition};
  if (state.definition->shares_values) {  // A line must be importable without its parent's (B5).
    engine::JobDefinition whole = *state.definition;
    whole.shares_values = false;
    record.definition = engine::encode(whole);
  }
  values::PartReader parts(reader, job.tenant);
  record.definition = whole_definition(std::move(record.definition), parts);
  for (const auto& row : stored.rows) {
    record.rows.push_back({row.number, row.at, whole_entries(row.entries, parts)});
  }
  for (const engine::ChildCounts& counts : job.mail.children) {
    record.children.push_back({counts.step, counts.settled, counts.unsuccessful});
  }
  const auto& parent = state.definition->parent;
  auto listed = parent ? reader.child(parent->job, {parent->step, parent->key}) : std::nullopt;
  if (listed && listed->damaged) throw engine::damage_of(*listed);
  if (listed && listed->outcome) {
    record.number = listed->number;
    record.output = parts.filled(listed->outcome->output);
    record.error = std::move(listed->outcome->error);
  }
  std::string line;
  JsonWriter json(line);
  json.begin_object();
  json.member("format", export_format);
  write_job_and_journal(json, job, state, kin_of(reader, job, state, &parents), limits);
  json.member("record", text_of_record(std::move(record)));
  json.end_object();
  std::ranges::replace(line, '\n', ' ');  // between tokens: arguments are kept as they were sent
  line += '\n';
  return line;
}

std::variant<engine::ImportedJob, SkippedLine, EndOfExport> read_export_line(
    std::string_view line, const engine::Limits& limits, engine::TimePoint now) {
  if (const auto fault = text::find_syntax_fault(line, limits.json_depth_max + line_depth)) {
    return broken_line("it is not JSON: " + fault->message);
  }
  const std::string_view format = text::child(line, "format");
  const std::string_view record = text::child(line, "record");
  if (format.empty() && record.empty() && !text::child(line, "end").empty()) return EndOfExport{};
  if (format.empty() || !record.starts_with('"')) {
    return broken_line("it has no format or no record");
  }
  if (format != std::to_string(export_format)) {
    return SkippedLine{"unknown_format", "its format is not 1: import it with a newer stepd"};
  }
  try {
    return job_in(record_in(text::unquoted(record)), limits, now);
  } catch (const std::exception& error) {
    return broken_line(std::string("its record cannot be read: ") + error.what());
  }
}

}  // namespace stepd::http
