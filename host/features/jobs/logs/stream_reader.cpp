#include "host/features/jobs/logs/stream_reader.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

#include "model/codec.hpp"

namespace stepd::http {

void StreamReader::subscribe(Waker wake) {
  subscription_ = logs_.signals().subscribe(start_.outermost, [this, waker = std::move(wake)] {
    if (!may_have_more_.exchange(true)) waker();
  });
}

/// It also reads the rows before the follower's position, to learn which calls that has seen.
bool StreamReader::advance(const Send& send) {
  constexpr std::size_t rows_max = 32;
  if (rows_.empty() && may_have_more_.exchange(false)) {
    std::ranges::move(storage::stream_rows(logs_.reader(), start_.outermost, last_row_, rows_max),
                      std::back_inserter(rows_));
    if (rows_.size() == rows_max) read_again();
  }
  if (rows_.empty()) return false;
  const storage::StreamRow row = std::move(rows_.front());
  rows_.pop_front();
  if (row.chunks_before > position_) has_lost_rows_ = true;
  if (std::exchange(last_row_, row.number) == 0 && row.chunks_before != 0) knows_all_calls_ = false;
  try {
    const engine::CallChunks part = engine::decode_chunks(row.bytes, start_.outermost);
    if (start_.job == start_.outermost || part.job == start_.job) send_row(row, part, send);
  } catch (const engine::UnreadableRecord&) {
    has_lost_rows_ = has_lost_rows_ || row.chunks_before + row.chunks > position_;
  }
  position_ = std::max(position_, row.chunks_before + row.chunks);
  return true;
}

/// A worker sends its unacknowledged chunks again to the next host, so a row may repeat some.
void StreamReader::send_row(const storage::StreamRow& row, const engine::CallChunks& part,
                            const Send& send) {
  constexpr std::size_t steps_max = 4096;
  if (steps_.size() > steps_max) {
    steps_.erase(steps_.begin());
    knows_all_calls_ = false;
  }
  const std::uint64_t call = row.call;
  const Progress first{.call = call, .next_index = knows_all_calls_ ? 0 : part.first_index};
  Progress& step = steps_.try_emplace({part.job, part.step, part.phase}, first).first->second;
  if (call < step.call) return;
  for (std::size_t at = 0; at < part.chunks.size(); ++at) {
    const bool is_restart = call != step.call;
    if (is_restart) step = {.call = call};
    const std::uint64_t index = part.first_index + at;
    if (index < step.next_index) continue;
    const bool skips = std::exchange(step.next_index, index + 1) != index;
    if (row.chunks_before + at < position_) continue;
    const std::string& json = part.chunks[at];
    if (is_restart) send({"restart", part, call, 0});
    const bool follows_gap = std::exchange(has_lost_rows_, false) || skips;
    if (follows_gap && !json.empty()) send({"gap", part, call, index});
    position_ = row.chunks_before + at + 1;
    send(json.empty() ? Event{"gap", part, call, index + 1}
                      : Event{"chunk", part, call, index, json});
  }
}

}  // namespace stepd::http
