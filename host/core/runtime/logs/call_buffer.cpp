#include "host/core/runtime/logs/call_buffer.hpp"

#include <utility>

namespace stepd::runtime {

void CallBuffer::add(const engine::CallRequest& request, Entry entry) {
  const auto [place, is_new] = calls_.try_emplace(request.id);
  Buffered& call = place->second;
  if (is_new) {
    call.call = {request.job_name, request.step, request.phase, request.attempt};
    call.outermost = request.outermost == engine::JobId{} ? request.id.job : request.outermost;
  }
  call.bytes += entry.bytes();
  bytes_ += entry.bytes();
  counts_.dropped += entry.dropped;
  call.entries.push_back(std::move(entry));
  trim(call);
}

void CallBuffer::trim(Buffered& call) {
  while (call.entries.size() > 1 &&
         call.bytes > (bytes_ > limits_.bytes ? row_bytes : limits_.call_bytes)) {
    const std::size_t bytes = call.entries.front().bytes();
    call.entries[1].dropped += call.entries.front().dropped + 1;
    call.entries.pop_front();
    call.bytes -= bytes;
    bytes_ -= bytes;
    ++counts_.dropped;
  }
}

CallBuffer::Calls CallBuffer::take(std::span<const engine::Change> changes) {
  Calls taken;
  for (const engine::Change& change : changes) {
    auto next = calls_.lower_bound({change.job, 0});
    while (next != calls_.end() && next->first.job == change.job) {
      bytes_ -= next->second.bytes;
      taken.insert(calls_.extract(next++));
    }
  }
  return taken;
}

CallBuffer::Calls CallBuffer::take_some(std::size_t bytes_max) {
  Calls taken;
  auto next = calls_.lower_bound(take_from_);
  std::size_t bytes = 0;
  while (!calls_.empty() && bytes < bytes_max) {
    if (next == calls_.end()) next = calls_.begin();
    bytes += next->second.bytes;
    taken.insert(calls_.extract(next++));
  }
  take_from_ = next == calls_.end() ? engine::CallId{} : next->first;
  bytes_ -= bytes;
  return taken;
}

void CallBuffer::put_back(Calls calls) {
  for (auto& [id, older] : calls) {
    bytes_ += older.bytes;
    Buffered& call = calls_[id];
    for (Entry& entry : call.entries) older.entries.push_back(std::move(entry));
    older.bytes += call.bytes;
    call = std::move(older);
    trim(call);
  }
}

void CallBuffer::count(const Calls& calls, bool is_written) {
  for (const auto& [id, call] : calls) {
    (is_written ? counts_.written : counts_.dropped) += call.entries.size();
  }
}

}  // namespace stepd::runtime
