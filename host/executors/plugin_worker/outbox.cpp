#include "host/executors/plugin_worker/outbox.hpp"

#include <utility>

#include "host/executors/workers/fragments.hpp"
#include "host/executors/workers/message.hpp"

namespace stepd::plugin_worker {

bool Outbox::Entry::is_large_result() const {
  return text.size() > workers::whole_bytes_max && text.starts_with(R"({"type":"result",)");
}

void Outbox::post(Entry entry) {
  if (!entry.is_large_result()) bytes_ += entry.text.size();
  entries_.push_back(std::move(entry));
}

/// Frames are kept small, so that pings get through between them on a slow link.
std::string Outbox::take_frame() {
  constexpr std::size_t full_bytes = std::size_t{256} << 10U;
  std::string frame;
  while (has_unsent() && frame.size() < full_bytes) {
    const Entry& entry = entries_[sent_++];
    if (entry.is_large_result()) {
      workers::MessageWriter announcement("large_result");
      frame += announcement.integer("call", entry.call).integer("bytes", entry.text.size()).take();
    } else {
      frame += entry.text;
    }
    frame += '\n';
  }
  return frame;
}

std::string_view Outbox::large_result(std::uint64_t call) const {
  for (const Entry& entry : entries_) {
    if (entry.call == call && entry.is_large_result()) return entry.text;
  }
  return {};
}

void Outbox::acknowledge(std::uint64_t received) {
  for (; acknowledged_ < received && !entries_.empty(); ++acknowledged_) {
    if (!entries_.front().is_large_result()) bytes_ -= entries_.front().text.size();
    entries_.pop_front();
    if (sent_ != 0) --sent_;
  }
}

Outbox Outbox::about(const std::set<std::uint64_t>& calls) const {
  Outbox kept;
  for (const Entry& entry : entries_) {
    if (calls.contains(entry.call)) kept.post(entry);
  }
  return kept;
}

}  // namespace stepd::plugin_worker
