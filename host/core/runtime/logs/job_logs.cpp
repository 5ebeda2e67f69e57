#include "host/core/runtime/logs/job_logs.hpp"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "base/encoding/utf8.hpp"
#include "base/json/json_check.hpp"
#include "host/core/call/call_limits.hpp"
#include "host/core/call/stream_chunk.hpp"
#include "storage/job_streams.hpp"

namespace stepd::runtime {
namespace {

/// A gap in a call's lines begins a new row.
std::vector<storage::LogChunk> log_rows_of(const CallBuffer::Calls& calls) {
  std::vector<storage::LogChunk> rows;
  for (const auto& [id, buffered] : calls) {
    for (auto next = buffered.entries.begin(); next != buffered.entries.end();) {
      const std::uint64_t dropped = next->dropped;
      engine::CallLines part = buffered.call;
      for (std::size_t bytes = 0; next != buffered.entries.end() && bytes < CallBuffer::row_bytes;
           ++next) {
        if (bytes != 0 && next->dropped != 0) break;
        bytes += next->bytes();
        part.lines.push_back(next->line);
      }
      rows.push_back({.call = id,
                      .lines = static_cast<std::uint32_t>(part.lines.size()),
                      .dropped = dropped,
                      .bytes = engine::encode_lines(part, id.job)});
    }
  }
  return rows;
}

/// A gap in a call's indexes begins a new row.
std::vector<storage::LogChunk> stream_rows_of(const CallBuffer::Calls& calls) {
  std::vector<storage::LogChunk> rows;
  for (const auto& [id, buffered] : calls) {
    const engine::CallLines& call = buffered.call;
    for (auto next = buffered.entries.begin(); next != buffered.entries.end();) {
      engine::CallChunks part{id.job, call.step, call.phase, call.attempt, next->index};
      for (std::size_t bytes = 0; next != buffered.entries.end() && bytes < CallBuffer::row_bytes &&
                                  next->index == part.first_index + part.chunks.size();
           ++next) {
        bytes += next->bytes();
        part.chunks.push_back(next->line.text);
      }
      rows.push_back(storage::stored_form(
          buffered.outermost, {.call = id.number,
                               .chunks = static_cast<std::uint32_t>(part.chunks.size()),
                               .bytes = engine::encode_chunks(part, buffered.outermost)}));
    }
  }
  return rows;
}

std::uint64_t lowest_serial(const CallBuffer::Calls& calls, std::uint64_t limit) {
  for (const auto& [id, call] : calls) limit = std::min(limit, call.entries.front().serial);
  return limit;
}

}  // namespace

/// Fields that are too long, or that redaction has broken, become part of the text.
engine::LoggedLine JobLogs::redacted(const CallLogLine& line, engine::TimePoint at) const {
  std::string words = at_.secrets.blotted(std::string(line.message));
  std::string fields;
  if (!line.fields_json.empty() && line.fields_json != "{}") {
    fields = at_.secrets.blotted(std::string(line.fields_json));
    if (fields.size() > text_bytes_max ||
        text::find_fault(fields, plugin::call_limits::log_fields_depth_max)) {
      words.append(" ").append(std::exchange(fields, {}));
    }
  }
  return {at, line.level, text::readable(words, text_bytes_max), std::move(fields)};
}

void JobLogs::add(const CallLogLine& line, std::uint64_t dropped) {
  const engine::Now now = at_.clock.now();
  engine::LoggedLine kept = redacted(line, now.wall);
  const std::scoped_lock lock(mutex_);
  lines_.add(line.request, {std::move(kept), dropped});
  schedule(now.steady + write_after);
}

std::uint64_t JobLogs::add_chunk(const CallChunk& chunk) {
  std::string json = at_.secrets.blotted(std::string(chunk.json));
  if (json != chunk.json && !plugin::is_chunk(json)) json.clear();
  if (json.empty()) {
    const std::string warning = "chunk " + std::to_string(chunk.index) +
                                " is left out of the stream: it is not JSON of at most 64 KiB, or "
                                "the worker's buffer was full; send less data";
    add({chunk.request, STEPD_LOG_WARNING, warning, {}});
  }
  const engine::SteadyPoint now = at_.clock.steady();
  const std::scoped_lock lock(mutex_);
  chunks_.add(chunk.request,
              {.line = {.text = std::move(json)}, .index = chunk.index, .serial = next_serial_});
  schedule(now + write_chunks_after);
  return next_serial_++;
}

std::uint64_t JobLogs::oldest_unstored() const {
  const std::scoped_lock lock(mutex_);
  return lowest_serial(chunks_.calls(), oldest_in_write_.value_or(next_serial_));
}

void JobLogs::add_notices(const engine::Turn& turn) {
  for (const engine::CommitEffect& effect : turn.effects) {
    const auto* told = std::get_if<engine::TellTrouble>(&effect.action);
    if (told == nullptr || told->trouble->kind != engine::StepTrouble::Kind::notice) continue;
    const engine::StepTrouble& notice = *told->trouble;
    const engine::CallRequest call{.id = {notice.job, notice.call},
                                   .job_name = notice.job_name,
                                   .step = notice.step,
                                   .phase = notice.phase,
                                   .attempt = notice.attempt};
    const std::string line = notice.error.message + " (" + std::string(notice.reason) + ')';
    add({call, STEPD_LOG_WARNING, line, {}});
  }
}

void JobLogs::schedule(engine::SteadyPoint due) {
  if (is_scheduled_.exchange(true) && due_ <= due) return;
  due_ = due;
  if (wake_) wake_();
}

decltype(WorkFloor::log) JobLogs::adding_before(decltype(WorkFloor::log) next) {
  return [this, pass_on = std::move(next)](const CallLogLine& line) {
    if (!line.is_process_output) add(line);
    pass_on(line);
  };
}

JobLogs::Counts JobLogs::counts() const {
  const std::scoped_lock lock(mutex_);
  return lines_.counts();
}

JobLogs::Counts JobLogs::chunk_counts() const {
  const std::scoped_lock lock(mutex_);
  return chunks_.counts();
}

void JobLogs::on_due(std::function<void()> wake) {
  const std::scoped_lock lock(mutex_);
  wake_ = std::move(wake);
}

std::optional<engine::SteadyPoint> JobLogs::due() const {
  if (!is_scheduled_.load()) return std::nullopt;
  const std::scoped_lock lock(mutex_);
  return due_;
}

void JobLogs::write(engine::Epoch epoch) {
  hand_over(take([](CallBuffer& buffer) { return buffer.take_some(write_bytes_max); }),
            [&](std::span<const storage::LogChunk> rows) {
              static_cast<void>(at_.writer.commit_with_logs(epoch, rows, {}, {}, {}));
            });
}

storage::BatchResult JobLogs::commit(storage::Store& store, engine::Epoch epoch,
                                     std::span<const engine::NewJob> submits,
                                     std::span<const engine::Change> changes,
                                     std::span<const engine::Posting> postings) {
  if (is_scheduled_.load()) {
    storage::BatchResult result;
    const auto of_changed_jobs = [changes](CallBuffer& buffer) { return buffer.take(changes); };
    const auto write_all = [&](std::span<const storage::LogChunk> rows) {
      result = at_.writer.commit_with_logs(epoch, rows, submits, changes, postings);
    };
    if (hand_over(take(of_changed_jobs), write_all)) return result;
  }
  return store.commit(epoch, submits, changes, postings);
}

JobLogs::Taken JobLogs::take(const std::function<CallBuffer::Calls(CallBuffer&)>& from) {
  const std::scoped_lock lock(mutex_);
  Taken taken{.lines = from(lines_), .chunks = from(chunks_)};
  if (!taken.chunks.empty()) oldest_in_write_ = lowest_serial(taken.chunks, next_serial_);
  is_scheduled_.store(!lines_.calls().empty() || !chunks_.calls().empty());
  return taken;
}

bool JobLogs::hand_over(Taken taken, const Write& write) {
  std::vector<storage::LogChunk> rows = log_rows_of(taken.lines);
  for (storage::LogChunk& row : stream_rows_of(taken.chunks)) rows.push_back(std::move(row));
  if (rows.empty()) return false;
  bool is_written = true;
  try {
    write(rows);
  } catch (const storage::StoreError& error) {
    using Kind = storage::StoreError::Kind;
    if (error.kind == Kind::away) {
      const engine::SteadyPoint now = at_.clock.steady();
      const std::scoped_lock lock(mutex_);
      lines_.put_back(std::move(taken.lines));
      chunks_.put_back(std::move(taken.chunks));
      oldest_in_write_.reset();
      schedule(now + write_after);
      throw;
    }
    if (error.kind != Kind::full && error.kind != Kind::refused) throw;
    is_written = false;
  }
  for (const auto& [id, call] : taken.chunks) signals_.stored_here(call.outermost);
  const std::scoped_lock lock(mutex_);
  lines_.count(taken.lines, is_written);
  chunks_.count(taken.chunks, is_written);
  oldest_in_write_.reset();
  return is_written;
}

}  // namespace stepd::runtime
