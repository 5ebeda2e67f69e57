#pragma once

#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <deque>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "plugins/brokers/connection.hpp"

namespace brokers {

/// The messages of all calls to one broker, which share a connection and the wait for its answers:
/// the first call sends what has come meanwhile, for all others, and then the next one does. For
/// any thread.
class SendQueue {
 public:
  SendQueue(const Driver& driver, const Broker& broker, const Patience& patience)
      : driver_{driver}, broker_{broker}, patience_{patience} {}

  /// Returns once the broker has confirmed the message. Throws BrokerError.
  void send(const Outgoing& message);

 private:
  struct Place {
    const Outgoing* message;
    std::condition_variable turn{};
    bool is_first = false;
    bool is_over = false;
    Refusal refusal{};
  };

  struct Missing {
    BrokerError error;
    std::chrono::steady_clock::time_point until;
  };

  /// Takes the next ones off `waiting_`. Under the lock, as are the next two.
  [[nodiscard]] std::vector<Place*> next_group();
  void note_outcome(const Place& place);
  /// Ends the call of each waiting message whose destination was missing a moment ago.
  void refuse_missing();
  /// Sends the messages, except those that the broker has confirmed after an earlier attempt.
  [[nodiscard]] std::vector<Refusal> send_unconfirmed(const std::vector<Place*>& places);
  [[nodiscard]] std::vector<Refusal> send_all(const std::vector<const Outgoing*>& messages);

  const Driver& driver_;
  const Broker& broker_;
  const Patience patience_;

  std::unique_ptr<Sender> sender_;        // the first call's alone
  std::size_t connections_opened_ = 0;    // likewise
  std::set<std::string> confirmed_late_;  // These ids outlast `sender_`, until their retries come.

  std::mutex mutex_;
  std::deque<Place*> waiting_;  // each until its call returns
  /// Ids of messages that are sent alone when they are retried, to learn which one is at fault.
  std::set<std::string> suspects_;
  std::map<std::string, Missing> missing_;  // The key is an exchange or a topic.
  bool is_sending_ = false;
};

}  // namespace brokers
