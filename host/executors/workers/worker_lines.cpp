#include "host/executors/workers/worker_lines.hpp"

#include "model/codec_bytes.hpp"

namespace stepd::workers {

template <class Archive>
void fields(Archive& archive, typename Archive::template Field<RefusedFile> refused) {
  archive(refused.file, refused.sha256, refused.reason);
}

template <class Archive>
void fields(Archive& archive, typename Archive::template Field<RunningCall> call) {
  archive(call.id.job, call.id.number, call.tenant, call.step, call.type, call.started_at);
}

template <class Archive>
void fields(Archive& archive, typename Archive::template Field<CallFailure> failure) {
  archive(failure.job, failure.tenant, failure.step, failure.type, failure.code, failure.at);
}

namespace {

template <class Archive>
void fleet_fields(Archive& archive, typename Archive::template Field<WorkerLine> line) {
  archive.flags(line.is_drained);
  archive(line.plugin.file, line.plugin.name, line.plugin.version, line.plugin.sha256);
  archive(line.refusals, line.running, line.failures, line.failing_types);
}

template <class Archive>
void line_fields(Archive& archive, typename Archive::template Field<WorkerLine> line) {
  archive(line.name, line.build_label, line.pool, line.actor, line.address, line.state);
  archive(line.connected_at, line.slots, line.calls, line.step_types, line.warnings, line.host);
  archive(line.capacity, line.turn_slots, line.suspect_calls);
}

}  // namespace

std::string encode_lines(const std::vector<WorkerLine>& lines) {
  engine::codec::Writer writer;
  std::vector<std::string> records;
  records.reserve(lines.size());
  for (const WorkerLine& line : lines) {
    engine::codec::Writer record;
    line_fields(record, line);
    record(line.labels);
    fleet_fields(record, line);
    record(line.started_at);
    records.push_back(record.take());
  }
  writer(records);
  return writer.take();
}

std::vector<WorkerLine> decode_lines(std::string_view bytes) try {
  engine::codec::Reader reader("list of workers", bytes);
  std::vector<std::string> records;
  reader(records);
  std::vector<WorkerLine> lines;
  for (const std::string& each : records) {
    engine::codec::Reader record("worker", each);
    line_fields(record, lines.emplace_back());
    record(lines.back().labels);
    fleet_fields(record, lines.back());
    record(lines.back().started_at);
  }
  return lines;
} catch (const engine::UnreadableRecord&) {
  return {};
}

}  // namespace stepd::workers
