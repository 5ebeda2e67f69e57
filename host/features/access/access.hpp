#pragma once

#include <chrono>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <variant>

#include "host/features/access/audit.hpp"
#include "host/features/access/sessions.hpp"
#include "host/features/access/sign_on.hpp"
#include "host/features/access/tokens.hpp"

namespace stepd::access {

/// Why a secret lets nobody in. It is for the audit: whoever has shown it is not told.
struct Denial {
  std::string actor{};  // whose it was; empty: nobody's
  std::string why{};
};

/// Who may ask, and who has. Any thread.
class Access {
 public:
  /// Store and clock are borrowed and outlive it. `file_token`, unless empty, administers.
  Access(storage::AccessStore& kept, const runtime::Clock& clock, FileToken file_token,
         Audit::Report report);

  /// By a token, a session or an invitation to one; its door is not filled in. Throws StoreError
  /// while a shared store cannot be read.
  [[nodiscard]] std::variant<Caller, Denial> identify(std::string_view secret);
  /// Whether what has let it in still would. It throws as `identify` does.
  [[nodiscard]] bool still_admits(const Caller& caller);
  /// A stream that asks that so often ends within a second of its token or session (X7).
  [[nodiscard]] std::chrono::milliseconds recheck_interval() const;

  /// Notes that somebody was turned away at the door. True: too often from that address (X8).
  [[nodiscard]] bool turned_away(Deed deed);

  /// Returns null if single sign-on is off. A request shares it, because a reload may replace it.
  [[nodiscard]] std::shared_ptr<const SignOn> sign_on() const;
  void replace_sign_on(std::shared_ptr<const SignOn> next);

  storage::AccessStore& store;
  Tokens tokens;
  Sessions sessions;
  Audit audit;

 private:
  [[nodiscard]] bool admits(const Caller& caller);

  const runtime::Clock& clock_;
  const FileToken file_token_;
  const Audit::Report report_;
  MinuteCounts turned_away_;  // by address

  mutable std::mutex mutex_;  // It guards `sign_on_`.
  std::shared_ptr<const SignOn> sign_on_;
};

}  // namespace stepd::access
