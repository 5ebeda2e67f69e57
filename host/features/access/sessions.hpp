#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "host/core/runtime/clock.hpp"
#include "host/features/access/caller.hpp"
#include "storage/access_store.hpp"

namespace stepd::access {

/// Returns what the token file holds now, or an empty text. Any thread may call it.
using FileToken = std::function<std::string()>;

/// What browsers show in place of a token (X9); kept by hash, in memory or in a shared store
/// (N14). Any thread. On a shared store every call may throw StoreError.
class Sessions {
 public:
  /// The clock and the store, if there is one, are borrowed and outlive it. A stored session that
  /// was begun with the token file counts only where `file_token` is the same.
  Sessions(const runtime::Clock& clock, storage::SharedAccess* shared, FileToken file_token)
      : clock_(clock), shared_(shared), file_token_(std::move(file_token)) {}

  /// A secret that stands for the caller once, within a minute: it may stand in an address.
  [[nodiscard]] std::string invite(const Caller& caller);
  /// One that does for twelve hours. Of more than a hundred of one actor the oldest ends.
  [[nodiscard]] std::string begin(const Caller& caller);
  void end(const Caller& caller);

  [[nodiscard]] std::optional<Caller> shown(std::string_view secret);
  [[nodiscard]] bool goes_on(const Caller& caller);

 private:
  struct Held {
    Caller caller;  // of an invitation: without a session
    engine::SteadyPoint until;
  };
  void hold(const std::string& hash, Caller caller, engine::Duration span);
  [[nodiscard]] std::optional<Caller> find(const std::string& hash);
  [[nodiscard]] std::optional<Caller> find_shared(const std::string& hash);

  const runtime::Clock& clock_;
  storage::SharedAccess* const shared_;
  const FileToken file_token_;
  std::mutex mutex_;                  // guards held_
  std::map<std::string, Held> held_;  // of a shared store: a cache, without invitations
};

}  // namespace stepd::access
