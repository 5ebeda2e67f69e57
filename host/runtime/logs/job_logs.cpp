#include "host/runtime/logs/job_logs.hpp"

#include <utility>
#include <vector>

#include "host/call/call_limits.hpp"
#include "host/text/json_check.hpp"
#include "host/text/utf8.hpp"

namespace stepd::runtime {
namespace {

/// This is about the size of the encoded line.
std::size_t bytes_in_line(const engine::LoggedLine& line) {
  constexpr std::size_t overhead = 16;
  return line.text.size() + line.fields.size() + overhead;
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
  const engine::CallRequest& request = line.request;
  const engine::Now now = at_.clock.now();
  engine::LoggedLine kept = redacted(line, now.wall);
  const std::size_t bytes = bytes_in_line(kept);

  const std::scoped_lock lock(mutex_);
  const auto [entry, is_new] = calls_.try_emplace(request.id);
  Buffered& call = entry->second;
  if (is_new) call.call = {request.job_name, request.step, request.phase, request.attempt};
  call.lines.push_back({std::move(kept), dropped});
  call.bytes += bytes;
  bytes_ += bytes;
  counts_.dropped += dropped;
  trim(call);
  schedule(now.steady);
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

void JobLogs::trim(Buffered& call) {
  const auto is_over = [&] {
    return call.bytes >
           (bytes_ > buffered_bytes_max ? chunk_bytes : storage::log_limits::call_bytes);
  };
  while (call.lines.size() > 1 && is_over()) {
    const std::size_t bytes = bytes_in_line(call.lines.front().line);
    call.lines[1].dropped += call.lines.front().dropped + 1;
    call.lines.pop_front();
    call.bytes -= bytes;
    bytes_ -= bytes;
    ++counts_.dropped;
  }
}

void JobLogs::schedule(engine::SteadyPoint now) {
  if (is_scheduled_.exchange(true)) return;
  due_ = now + write_after;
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
  return counts_;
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
  Calls calls;
  {
    const std::scoped_lock lock(mutex_);
    // The jobs take turns, because the next write goes on where this one ends.
    auto next = calls_.lower_bound(write_from_);
    std::size_t bytes = 0;
    while (!calls_.empty() && bytes < write_bytes_max) {
      if (next == calls_.end()) next = calls_.begin();
      bytes += next->second.bytes;
      calls.insert(calls_.extract(next++));
    }
    write_from_ = next == calls_.end() ? engine::CallId{} : next->first;
    bytes_ -= bytes;
    is_scheduled_.store(!calls_.empty());
  }
  if (calls.empty()) return;
  hand_over(std::move(calls), [&](std::span<const storage::LogChunk> chunks) {
    static_cast<void>(at_.writer.commit_with_logs(epoch, chunks, {}, {}, {}));
  });
}

storage::BatchResult JobLogs::commit(storage::Store& store, engine::Epoch epoch,
                                     std::span<const engine::NewJob> submits,
                                     std::span<const engine::Change> changes,
                                     std::span<const engine::Posting> postings) {
  if (Calls calls = take(changes); !calls.empty()) {
    storage::BatchResult result;
    const auto write_all = [&](std::span<const storage::LogChunk> chunks) {
      result = at_.writer.commit_with_logs(epoch, chunks, submits, changes, postings);
    };
    if (hand_over(std::move(calls), write_all)) return result;
  }
  return store.commit(epoch, submits, changes, postings);
}

JobLogs::Calls JobLogs::take(std::span<const engine::Change> changes) {
  Calls taken;
  if (!is_scheduled_.load()) return taken;
  const std::scoped_lock lock(mutex_);
  for (const engine::Change& change : changes) {
    auto next = calls_.lower_bound({change.job, 0});
    while (next != calls_.end() && next->first.job == change.job) {
      bytes_ -= next->second.bytes;
      taken.insert(calls_.extract(next++));
    }
  }
  return taken;
}

/// A gap in a call's lines begins a new chunk.
std::vector<storage::LogChunk> JobLogs::chunks_of(const Calls& calls) {
  std::vector<storage::LogChunk> chunks;
  for (const auto& [id, buffered] : calls) {
    for (auto next = buffered.lines.begin(); next != buffered.lines.end();) {
      const std::uint64_t dropped = next->dropped;
      engine::CallLines part = buffered.call;
      for (std::size_t bytes = 0; next != buffered.lines.end() && bytes < chunk_bytes; ++next) {
        if (bytes != 0 && next->dropped != 0) break;
        bytes += bytes_in_line(next->line);
        part.lines.push_back(next->line);
      }
      chunks.push_back({.call = id,
                        .lines = static_cast<std::uint32_t>(part.lines.size()),
                        .dropped = dropped,
                        .bytes = engine::encode_lines(part, id.job)});
    }
  }
  return chunks;
}

bool JobLogs::hand_over(Calls calls, const Write& write) {
  const std::vector<storage::LogChunk> chunks = chunks_of(calls);
  std::uint64_t lines = 0;
  for (const storage::LogChunk& chunk : chunks) lines += chunk.lines;
  bool is_written = true;
  try {
    write(chunks);
  } catch (const storage::StoreError& error) {
    using Kind = storage::StoreError::Kind;
    if (error.kind == Kind::away) put_back(std::move(calls));
    if (error.kind != Kind::full && error.kind != Kind::refused) throw;
    is_written = false;
  }
  const std::scoped_lock lock(mutex_);
  (is_written ? counts_.written : counts_.dropped) += lines;
  return is_written;
}

/// They go before the lines that the same calls have logged meanwhile.
void JobLogs::put_back(Calls calls) {
  const engine::SteadyPoint now = at_.clock.steady();
  const std::scoped_lock lock(mutex_);
  for (auto& [id, older] : calls) {
    bytes_ += older.bytes;
    Buffered& call = calls_[id];
    for (Entry& entry : call.lines) older.lines.push_back(std::move(entry));
    older.bytes += call.bytes;
    call = std::move(older);
    trim(call);
  }
  schedule(now);
}

}  // namespace stepd::runtime
