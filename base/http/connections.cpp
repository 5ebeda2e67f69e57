#include "base/http/connections.hpp"

#include <sys/socket.h>

#include <algorithm>
#include <chrono>
#include <utility>

namespace stepd::http {
namespace {

std::size_t reserve_for(std::size_t limit) {
  return std::min(limit, std::clamp<std::size_t>(limit / 10, 4, 256));
}

/// A probe over TLS is evicted if this many connections arrive during its handshake.
std::size_t overflow_for(std::size_t limit) {
  return std::max<std::size_t>(reserve_for(limit), 64);
}

}  // namespace

/// Each side has two reserves, and both share the overflow.
std::size_t sockets_at_most(std::size_t connections_max) {
  return connections_max + 4 * reserve_for(connections_max) + overflow_for(connections_max);
}

Connections::Connections(std::size_t limit)
    : limit_(limit), reserve_(reserve_for(limit)), overflow_max_(overflow_for(limit)) {}

Connections::Place::~Place() {
  set_waiting(false);
  all_.body_bytes_ -= body_bytes_;
  const std::scoped_lock lock(all_.mutex_);
  --*count_;
  if (is_pinned_) --all_.pinned_;
  if (is_in_overflow()) {
    all_.evictable_.remove(descriptor_);
    all_.overflow_shrank_.notify_all();
  }
  all_.descriptors_.erase(descriptor_);
  all_.websockets_.erase(descriptor_);
  if (all_.descriptors_.size() == all_.websockets_.size()) all_.all_ended_.notify_all();
}

bool Connections::Place::pin() {
  const std::scoped_lock lock(all_.mutex_);
  if (all_.pinned_ >= all_.overflow_max_ / 2) return false;
  ++all_.pinned_;
  is_pinned_ = true;
  all_.evictable_.remove(descriptor_);
  return true;
}

void Connections::Place::count_refusal() {
  const std::scoped_lock lock(all_.mutex_);
  ++all_.connections_refused_;
}

bool Connections::Place::become_stream() {
  const std::scoped_lock lock(all_.mutex_);
  if (all_.open() > all_.limit_ && side_.streams >= all_.reserve_) {
    ++all_.streams_refused_;
    return false;
  }
  --*count_;
  count_ = &side_.streams;
  ++*count_;
  return true;
}

bool Connections::Place::become_websocket() {
  if (!become_stream()) return false;
  const std::scoped_lock lock(all_.mutex_);
  all_.websockets_.insert(descriptor_);
  all_.all_ended_.notify_all();
  return true;
}

void Connections::Place::set_waiting(bool is_waiting) {
  if (std::exchange(is_waiting_, is_waiting) == is_waiting) return;
  is_waiting ? ++all_.waiting_ : --all_.waiting_;
}

bool Connections::Place::hold_body_bytes(std::size_t bytes) {
  constexpr std::size_t others_bytes_max = std::size_t{1} << 30U;
  const std::size_t before = std::exchange(body_bytes_, bytes);
  if (before == bytes) return true;
  // A decrease wraps around, which unsigned addition undoes.
  return all_.body_bytes_.fetch_add(bytes - before) - before <= others_bytes_max;
}

/// Eviction ends only the input, so a request that has arrived is still answered.
bool Connections::make_room_in_overflow(std::unique_lock<std::mutex>& lock) {
  constexpr std::chrono::milliseconds between_evictions(100);
  const auto has_room = [this] { return overflow_ < overflow_max_; };
  while (!has_room() && !evictable_.empty()) {
    ::shutdown(evictable_.front(), SHUT_RD);
    evictable_.pop_front();
    overflow_shrank_.wait_for(lock, between_evictions, has_room);
  }
  return has_room();
}

std::unique_ptr<Connections::Place> Connections::admit(int descriptor, bool is_unix) {
  std::unique_lock lock(mutex_);
  Side& side = is_unix ? unix_ : ports_;
  const bool has_room = open() < limit_ || side.requests < reserve_;
  if (!has_room && !make_room_in_overflow(lock)) {
    ++connections_refused_;
    return nullptr;
  }
  if (!has_room) evictable_.push_back(descriptor);
  std::size_t& count = has_room ? side.requests : overflow_;
  descriptors_.insert(descriptor);
  ++count;
  return std::unique_ptr<Place>(new Place(*this, descriptor, side, count));
}

void Connections::stop() {
  std::unique_lock lock(mutex_);
  for (const int descriptor : descriptors_) {
    if (!websockets_.contains(descriptor)) ::shutdown(descriptor, SHUT_RD);
  }
  all_ended_.wait(lock, [this] { return descriptors_.size() == websockets_.size(); });
}

void Connections::close_websockets() {
  std::unique_lock lock(mutex_);
  for (const int descriptor : descriptors_) ::shutdown(descriptor, SHUT_RD);
  all_ended_.wait(lock, [this] { return descriptors_.empty(); });
}

ConnectionFigures Connections::figures() const {
  const std::scoped_lock lock(mutex_);
  return {.limit = limit_,
          .open = open(),
          .waiting = waiting_,
          .streams = unix_.streams + ports_.streams - websockets_.size(),
          .connections_refused = connections_refused_,
          .streams_refused = streams_refused_};
}

}  // namespace stepd::http
