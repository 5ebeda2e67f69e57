#include "host/executors/workers/channel.hpp"

#include <utility>

#include "host/executors/workers/message.hpp"

namespace stepd::workers {

std::uint64_t Channel::post(std::string message) {
  bytes_ += message.size();
  kept_.push_back(std::move(message));
  return acknowledged_ + kept_.size();
}

void Channel::replace(std::uint64_t number, std::string message) {
  if (number <= acknowledged_ || number > acknowledged_ + kept_.size()) return;
  std::string& kept = kept_[number - acknowledged_ - 1];
  bytes_ = bytes_ - kept.size() + message.size();
  kept = std::move(message);
}

void Channel::flush(Link& link, bool at_once) {
  while (sent_ < kept_.size()) {
    std::string frame = kept_[sent_++];
    while (sent_ < kept_.size() && frame.size() + kept_[sent_].size() < frame_bytes_max) {
      frame.append(1, '\n').append(kept_[sent_++]);
    }
    at_once ? link.send_at_once(std::move(frame)) : link.send(std::move(frame));
  }
}

void Channel::acknowledge(std::uint64_t received) {
  if (received > acknowledged_ + sent_) {
    reject_field("received", "at most " + std::to_string(acknowledged_ + sent_) +
                                 ", the number of messages that stepd has sent");
  }
  for (; acknowledged_ < received; ++acknowledged_, --sent_) {
    bytes_ -= kept_.front().size();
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
}

}  // namespace stepd::workers
