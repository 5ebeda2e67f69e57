#include "plugins/mail/sessions.hpp"

#include <curl/curl.h>
#include <sys/socket.h>

#include <utility>

namespace mail {
namespace {

constexpr std::chrono::seconds kept_for{2};

/// They point to what is gone with their mail.
void forget_options(CURL* handle) {
  curl_easy_reset(handle);
  curl_easy_setopt(handle, CURLOPT_NOSIGNAL, 1L);
}

}  // namespace

void EndSession::operator()(void* handle) const {
  curl_socket_t socket = CURL_SOCKET_BAD;
  curl_easy_getinfo(handle, CURLINFO_ACTIVESOCKET, &socket);
  if (socket != CURL_SOCKET_BAD) ::shutdown(socket, SHUT_RD);
  forget_options(handle);
  curl_easy_cleanup(handle);
}

Sessions::Turn::Turn(Sessions& sessions) : sessions_{sessions} {
  const std::scoped_lock lock{sessions.mutex_};
  ++sessions.under_way_;
  if (sessions.kept_.empty() || sessions.kept_.back().until < Clock::now()) return;
  session = std::move(sessions.kept_.back().session);
  sessions.kept_.pop_back();
}

Sessions::Turn::~Turn() {
  if (session) forget_options(session.get());
  std::list<Kept> ending;  // once the lock is free
  const std::scoped_lock lock{sessions_.mutex_};
  auto& kept = sessions_.kept_;
  const auto now = Clock::now();
  if (session) kept.push_back({std::move(session), now + kept_for});
  const bool ends_all = --sessions_.under_way_ == 0 || now < sessions_.crowded_until_;
  while (!kept.empty() && (ends_all || kept.front().until < now)) {
    ending.splice(ending.end(), kept, kept.begin());
  }
}

void Sessions::make_room() {
  std::list<Kept> ending;  // once the lock is free
  const std::scoped_lock lock{mutex_};
  crowded_until_ = Clock::now() + std::chrono::minutes{1};
  ending.swap(kept_);
}

}  // namespace mail
