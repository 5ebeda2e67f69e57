#include "plugins/brokers/places.hpp"

namespace brokers {
namespace {

/// A job that has not been called for so long was cancelled.
constexpr std::chrono::seconds deserted_after{60};

/// Closing the connection gives back all that is unconfirmed, before the next host gets newer
/// messages.
void pause_receiver(Reception& reception) try {
  if (reception.is_paused) {
    if (reception.receiver->has_successor()) reception = {};
    return;
  }
  reception.receiver->pause();
  reception.is_paused = true;
  reception.pause_after *= 2;
} catch (const BrokerError&) {
  reception = {};
}

}  // namespace

std::pair<Places::Standing, Reception> Places::enter(const Claim& claim) {
  Reception deserted;  // closed after the lock
  const std::scoped_lock lock{mutex_};
  Place& place = places_[claim.source];
  const bool is_its_turn = place.owner.job.empty() || place.owner.job == claim.job;
  if (place.borrowers > 0 || (place.is_in_use && is_its_turn))
    return {Standing::later, Reception{}};
  if (place.owner.job != claim.job) {
    const bool is_free =
        place.owner.job.empty() || (!place.is_in_use && Clock::now() - place.left > deserted_after);
    if (!is_free && claim.until < place.owner.until) return {Standing::replaced, Reception{}};
    if (!is_free) {
      if (claim.until >= place.successor.until) place.successor = claim;
      return {Standing::later, Reception{}};
    }
    deserted = std::move(place.reception);
    place = {.owner = claim};
  }
  place.is_in_use = true;
  return {place.successor.job.empty() ? Standing::own : Standing::last, std::move(place.reception)};
}

std::optional<Reception> Places::borrow(const std::string& source, std::chrono::milliseconds wait) {
  std::unique_lock lock{mutex_};
  Place& place = places_[source];
  ++place.borrowers;
  const bool is_vacant = vacated_.wait_for(lock, wait, [&place] { return !place.is_in_use; });
  --place.borrowers;
  if (!is_vacant) return std::nullopt;
  place.is_in_use = true;
  return std::move(place.reception);
}

bool Places::has_borrower(const std::string& source) {
  const std::scoped_lock lock{mutex_};
  return places_[source].borrowers > 0;
}

void Places::leave(const Claim& claim, Reception reception) noexcept {
  const std::scoped_lock lock{mutex_};
  Place& place = places_.find(claim.source)->second;
  // Only the owner's next call knows whether its batch is recorded and may be confirmed.
  if (!place.successor.job.empty() && reception.batch.empty() && reception.rest.empty()) {
    place.owner = std::exchange(place.successor, {});
  }
  place.reception = std::move(reception);
  place.reception.is_paused = false;
  place.is_in_use = false;
  place.left = Clock::now();
  vacated_.notify_all();
}

void Places::pause_when_unused() {
  const std::scoped_lock lock{mutex_};
  if (watcher_.joinable()) return;
  watcher_ = std::jthread{[this](const std::stop_token& stop) { watch(stop); }};
}

void Places::watch(const std::stop_token& stop) {
  std::condition_variable_any stopped;
  std::unique_lock lock{mutex_};
  while (!stopped.wait_for(lock, stop, std::chrono::seconds{1},
                           [&stop] { return stop.stop_requested(); })) {
    for (auto& [source, place] : places_) {
      Reception& reception = place.reception;
      if (place.is_in_use || !reception.receiver) continue;
      if (!reception.is_paused && Clock::now() - place.left < reception.pause_after) continue;
      place.is_in_use = true;
      lock.unlock();
      pause_receiver(reception);
      lock.lock();
      place.is_in_use = false;
    }
  }
}

}  // namespace brokers
