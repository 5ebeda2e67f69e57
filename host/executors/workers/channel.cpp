#include "host/executors/workers/channel.hpp"

#include <algorithm>
#include <utility>

#include "host/executors/workers/fragments.hpp"
#include "host/executors/workers/message.hpp"

namespace stepd::workers {

std::uint64_t Channel::post(std::string message, LeasedMemory memory) {
  const std::uint64_t number = acknowledged_ + kept_.size() + 1;
  if (memory.lease) {
    leased_.emplace(number, std::move(memory));
  } else {
    bytes_ += message.size();
  }
  kept_.push_back(std::move(message));
  return number;
}

void Channel::replace(std::uint64_t number, std::string message) {
  if (number <= acknowledged_ || number > acknowledged_ + kept_.size()) return;
  std::string& kept = kept_[number - acknowledged_ - 1];
  if (leased_.erase(number) == 0) bytes_ -= kept.size();
  bytes_ += message.size();
  kept.swap(message);  // An assignment could keep the memory of a large message.
}

void Channel::flush(Link& link, bool at_once, std::size_t fragment_bytes) {
  const std::size_t batch_bytes = fragment_bytes == 0 ? frame_bytes_max : whole_bytes_max;
  while (sent_ < kept_.size() && !awaits_fetch_) {
    if (fragment_bytes != 0 && kept_[sent_].size() > whole_bytes_max) {
      send_fragment(link, fragment_bytes);
      continue;
    }
    std::string frame = kept_[sent_++];
    while (sent_ < kept_.size() && frame.size() + kept_[sent_].size() < batch_bytes) {
      frame.append(1, '\n').append(kept_[sent_++]);
    }
    at_once ? link.send_at_once(std::move(frame)) : link.send(std::move(frame));
  }
}

void Channel::send_fragment(Link& link, std::size_t bytes) {
  const std::uint64_t number = acknowledged_ + sent_ + 1;
  if (progress_.message != number) progress_ = {.message = number};
  const Fragment next = fragment_of(kept_[sent_], progress_.received, progress_.received + bytes);
  link.send(frame_of(next));
  progress_.sent = next.end();
  awaits_fetch_ = !next.is_last();
  if (next.is_last()) ++sent_;
}

void Channel::fetch() {
  if (!std::exchange(awaits_fetch_, false)) throw BadMessage("it fetches a fragment out of turn");
  progress_.received = progress_.sent;
}

void Channel::check_times(engine::SteadyPoint now) {
  for (auto& [number, memory] : leased_) memory.check_time(now);
}

bool Channel::is_behind() const {
  return std::ranges::any_of(leased_, [](const auto& each) { return !each.second.lease; });
}

void Channel::acknowledge(std::uint64_t received) {
  if (received > acknowledged_ + sent_) {
    reject_field("received", "at most " + std::to_string(acknowledged_ + sent_) +
                                 ", the number of messages that stepd has sent");
  }
  for (; acknowledged_ < received; ++acknowledged_, --sent_) {
    if (leased_.erase(acknowledged_ + 1) == 0) bytes_ -= kept_.front().size();
    kept_.pop_front();
  }
}

void Channel::rewind(std::uint64_t received) {
  if (received < acknowledged_) {
    reject_field("received", "at least " + std::to_string(acknowledged_) +
                                 ", the number of messages that the worker has confirmed");
  }
  acknowledge(received);
  sent_ = 0;
  awaits_fetch_ = false;
}

}  // namespace stepd::workers
