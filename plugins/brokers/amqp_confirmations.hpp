#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "plugins/brokers/connection.hpp"

namespace brokers {

/// Tracks the publisher confirms of one AMQP channel, for one thread. A message stays known after
/// its call has ended, so that a retry can await the first copy instead of sending another.
class Confirmations {
 public:
  /// Holds what a `basic.return` says about its message.
  struct Route {
    std::string exchange;
    std::string key;
    std::string message_id;
    friend bool operator==(const Route&, const Route&) = default;
  };

  /// Notes the channel's next message. `id` is the same for each of its retries.
  void note_sent(const std::string& id, Route route) {
    open_.emplace(++sent_, Open{id, std::move(route)});
    outcomes_.emplace(id, BrokerError{Trouble::lost, "it is out of memory or disk"});
  }
  [[nodiscard]] bool was_sent(const std::string& id) const { return outcomes_.contains(id); }
  [[nodiscard]] std::size_t open() const { return open_.size(); }
  [[nodiscard]] bool has_answers() const { return sent_ > open_.size(); }

  void settle(std::uint64_t number, bool with_all_before, const Refusal& refusal) {
    const auto end = open_.upper_bound(number);
    for (auto one = with_all_before ? open_.begin() : open_.lower_bound(number); one != end;) {
      outcomes_[one->second.id] = refusal ? refusal : one->second.returned;
      one = open_.erase(one);
    }
  }
  void settle_rest(const BrokerError& why) { settle(sent_, true, why); }

  /// The message has reached no queue. The broker confirms it right after saying so.
  void note_returned(const Route& route, const BrokerError& why) {
    for (auto& [number, one] : open_) {
      if (one.route == route) one.returned = why;
    }
  }

  /// Returns the outcome of each message, and forgets those that are settled.
  [[nodiscard]] std::vector<Refusal> collect(const std::vector<const Outgoing*>& messages,
                                             const BrokerError& if_unsent) {
    std::vector<Refusal> refusals;
    refusals.reserve(messages.size());
    for (const Outgoing* message : messages) {
      refusals.push_back(was_sent(message->id) ? outcomes_.at(message->id) : if_unsent);
    }
    for (const Outgoing* message : messages) {
      const auto is_same = [message](const auto& one) { return one.second.id == message->id; };
      if (std::ranges::none_of(open_, is_same)) outcomes_.erase(message->id);
    }
    return refusals;
  }

 private:
  struct Open {
    std::string id;
    Route route;
    Refusal returned{};
  };

  std::uint64_t sent_ = 0;
  std::map<std::uint64_t, Open> open_;       // The channel numbers its messages from 1.
  std::map<std::string, Refusal> outcomes_;  // An open message counts as lost.
};

}  // namespace brokers
