#include "plugins/brokers/send_queue.hpp"

#include <algorithm>
#include <utility>

#include "plugins/brokers/addresses.hpp"

namespace brokers {
namespace {

constexpr std::size_t together_max = 256;
constexpr std::size_t suspects_max = 10'000;  // some are never retried
/// Asking for a missing destination again delays the other messages.
constexpr std::chrono::seconds missing_remembered{2};

[[nodiscard]] const std::string& destination_of(const Driver& driver, const Outgoing& message) {
  return driver.kind == Kind::rabbitmq ? message.exchange : message.to;
}

}  // namespace

void SendQueue::send(const Outgoing& message) {
  Place own{.message = &message};
  std::unique_lock lock{mutex_};
  waiting_.push_back(&own);
  refuse_missing();
  own.is_first = !own.is_over && !std::exchange(is_sending_, true);
  own.turn.wait(lock, [&own] { return own.is_first || own.is_over; });
  if (!own.is_over) {
    const std::vector<Place*> places = next_group();
    lock.unlock();
    auto refusals = send_unconfirmed(places);
    lock.lock();
    for (std::size_t at = 0; at < places.size(); ++at) {
      places[at]->refusal = std::move(refusals[at]);
      note_outcome(*places[at]);
      places[at]->is_over = true;
      places[at]->turn.notify_one();
    }
    refuse_missing();
    is_sending_ = !waiting_.empty();
    if (is_sending_) {
      waiting_.front()->is_first = true;
      waiting_.front()->turn.notify_one();
    }
  }
  if (own.refusal) throw BrokerError{*own.refusal};
}

std::vector<SendQueue::Place*> SendQueue::next_group() {
  const auto is_suspect = [this](const Place* place) {
    return suspects_.contains(place->message->id);
  };
  const auto count = static_cast<std::ptrdiff_t>(std::min(waiting_.size(), together_max));
  auto end = std::find_if(waiting_.begin(), waiting_.begin() + count, is_suspect);
  if (end == waiting_.begin()) ++end;
  std::vector<Place*> places{waiting_.begin(), end};
  waiting_.erase(waiting_.begin(), end);
  return places;
}

void SendQueue::note_outcome(const Place& place) {
  suspects_.erase(place.message->id);
  if (!place.refusal) return;
  const Trouble trouble = place.refusal->trouble();
  if (trouble == Trouble::missing) {
    missing_.try_emplace(
        destination_of(driver_, *place.message),
        Missing{*place.refusal, std::chrono::steady_clock::now() + missing_remembered});
  }
  // At a missing exchange, RabbitMQ would close the channel on the other messages again.
  const bool closes_channel = trouble == Trouble::missing && driver_.kind == Kind::rabbitmq;
  if (trouble != Trouble::suspected && !closes_channel) return;
  if (suspects_.size() >= suspects_max) suspects_.clear();
  suspects_.insert(place.message->id);
}

void SendQueue::refuse_missing() {
  const auto now = std::chrono::steady_clock::now();
  std::erase_if(missing_, [now](const auto& entry) { return entry.second.until <= now; });
  if (missing_.empty()) return;
  for (Place* const place : waiting_) {
    const auto found = missing_.find(destination_of(driver_, *place->message));
    // The first one has been woken to send for the others.
    if (found == missing_.end() || place->is_first) continue;
    place->refusal = found->second.error;
    note_outcome(*place);
    place->is_over = true;
    place->turn.notify_one();
  }
  std::erase_if(waiting_, [](const Place* place) { return place->is_over; });
}

std::vector<Refusal> SendQueue::send_unconfirmed(const std::vector<Place*>& places) {
  if (sender_) {
    // A sender is usable while it awaits a confirmation, so this order loses none.
    const bool is_usable = sender_->is_usable();
    if (confirmed_late_.size() >= suspects_max) confirmed_late_.clear();
    for (std::string& id : sender_->take_late_confirmations())
      confirmed_late_.insert(std::move(id));
    if (!is_usable) sender_.reset();
  }
  std::vector<const Outgoing*> messages;
  std::vector<std::size_t> positions;
  for (std::size_t at = 0; at < places.size(); ++at) {
    if (confirmed_late_.erase(places[at]->message->id) != 0) continue;
    messages.push_back(places[at]->message);
    positions.push_back(at);
  }
  std::vector<Refusal> refusals(places.size());
  if (messages.empty()) return refusals;
  auto answers = send_all(messages);
  for (std::size_t at = 0; at < answers.size(); ++at)
    refusals[positions[at]] = std::move(answers[at]);
  return refusals;
}

std::vector<Refusal> SendQueue::send_all(const std::vector<const Outgoing*>& messages) {
  bool is_open = false;
  try {
    if (!sender_) {
      // A node may let stepd in and still take no message, as a replica of Redis does.
      sender_ = open_in_turn(broker_, connections_opened_++, [this](const Broker& one) {
        return driver_.open_sender(one, patience_);
      });
    }
    is_open = true;
    return sender_->send(messages);
  } catch (const BrokerError& error) {
    sender_.reset();
    // A step takes `unreachable` to mean that its message was never sent.
    Trouble trouble = error.trouble() == Trouble::unreachable ? Trouble::lost : error.trouble();
    if (!is_open) trouble = Trouble::unreachable;
    return std::vector<Refusal>(messages.size(), BrokerError{trouble, error.what()});
  } catch (const std::exception& error) {  // no call may be left waiting
    sender_.reset();
    return std::vector<Refusal>(messages.size(), BrokerError{Trouble::lost, error.what()});
  }
}

}  // namespace brokers
