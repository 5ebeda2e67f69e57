#include "host/executors/plugin_worker/outbox.hpp"

#include <utility>

namespace stepd::plugin_worker {

void Outbox::post(Entry entry) {
  bytes_ += entry.text.size();
  entries_.push_back(std::move(entry));
}

/// Frames are kept small, so that pings get through between them on a slow link.
std::string Outbox::take_frame() {
  constexpr std::size_t full_bytes = std::size_t{256} << 10U;
  std::string frame;
  while (has_unsent() && frame.size() < full_bytes) frame.append(entries_[sent_++].text) += '\n';
  return frame;
}

void Outbox::acknowledge(std::uint64_t received) {
  for (; acknowledged_ < received && !entries_.empty(); ++acknowledged_) {
    bytes_ -= entries_.front().text.size();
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
