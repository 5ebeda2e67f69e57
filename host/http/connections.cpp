#include "host/http/connections.hpp"

#include <sys/socket.h>

#include <algorithm>
#include <utility>

namespace stepd::http {
namespace {

std::size_t reserve_for(std::size_t limit) {
  return std::min(limit, std::clamp<std::size_t>(limit / 10, 4, 256));
}

}  // namespace

/// Two reserves on each side, and as many connections again that are being refused.
std::size_t sockets_at_most(std::size_t connections_max) {
  return connections_max + 5 * reserve_for(connections_max);
}

Connections::Connections(std::size_t limit) : limit_(limit), reserve_(reserve_for(limit)) {}

Connections::Place::~Place() {
  set_waiting(false);
  all_.body_bytes_ -= body_bytes_;
  const std::scoped_lock lock(all_.mutex_);
  --*count_;
  all_.descriptors_.erase(descriptor_);
  all_.websockets_.erase(descriptor_);
  if (all_.descriptors_.size() == all_.websockets_.size()) all_.all_ended_.notify_all();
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

std::unique_ptr<Connections::Place> Connections::admit(int descriptor, bool is_unix) {
  const std::scoped_lock lock(mutex_);
  Side& side = is_unix ? unix_ : ports_;
  const bool has_room = open() < limit_ || side.requests < reserve_;
  if (!has_room) {
    ++connections_refused_;
    if (refused_ == reserve_) return nullptr;
  }
  std::size_t& count = has_room ? side.requests : refused_;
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
