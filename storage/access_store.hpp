#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "model/time.hpp"

/// The port to who may ask and who has: kept apart from the jobs, and for longer.
namespace stepd::storage {

/// A token without its secret.
struct TokenRow {
  std::string id{};
  std::string name{};
  std::string hash{};  // of the whole token
  std::string role{};  // `work` is followed by its prefixes of step types, each after a blank.
  std::vector<std::string> tenants{};  // none: all
  engine::TimePoint made_at{};
  std::optional<engine::TimePoint> expires_at{};
  std::optional<engine::TimePoint> revoked_at{};
  std::optional<engine::TimePoint> used_on{};  // the day
  friend bool operator==(const TokenRow&, const TokenRow&) = default;
};

/// What somebody has asked for. What does not apply is empty.
struct Deed {
  std::string actor{};         // as the door knows it
  std::string on_behalf_of{};  // as the request claims
  std::string door{};          // "unix", or the client's address
  std::string tenant{};
  std::string verb{};
  std::string object{};
  std::string details{};
  std::string request{};
  std::string reason{};
  std::string outcome{};  // empty: a later row tells it
  friend bool operator==(const Deed&, const Deed&) = default;
};

struct AuditRow {
  std::int64_t number = 0;  // from 1, without gaps
  engine::TimePoint at{};
  Deed deed{};
  std::int64_t answers = 0;  // the row whose outcome this one tells; 0: none
  std::string previous{};    // the hash of the row before
  std::string hash{};
  friend bool operator==(const AuditRow&, const AuditRow&) = default;
};

struct AuditFilter {
  std::string actor{};  // empty: all; likewise below
  std::string verb{};
  std::string object{};
  std::string tenant{};
  std::string outcome{};
  engine::TimePoint since{};
  std::optional<std::int64_t> before{};  // a number
};

/// A browser session or an invitation to one, without its secret.
struct SessionRow {
  std::string hash{};  // of the secret
  std::string actor{};
  std::string role{};
  std::vector<std::string> tenants{};  // none: all
  std::string token{};                 // the id of the token that it was begun with; empty: none
  bool is_invitation = false;
  friend bool operator==(const SessionRow&, const SessionRow&) = default;
};

/// What an access store adds when several hosts write to it (N14). Threads and failures as in
/// `AccessStore`.
class SharedAccess {
 public:
  virtual ~SharedAccess() = default;

  [[nodiscard]] virtual std::optional<TokenRow> token(const std::string& id) = 0;
  /// Writes only `used_on`, so that it cannot undo another host's revocation.
  virtual void note_use(const std::string& id, engine::TimePoint day) = 0;
  /// An earlier revocation keeps its time. Absent: there is no such token.
  virtual std::optional<TokenRow> revoke(const std::string& id, engine::TimePoint at) = 0;

  /// It lasts for `lifetime` by the database's clock. Beyond `of_one_actor_max`, the actor's
  /// sessions that end first are removed.
  virtual void begin_session(const SessionRow& session, engine::Duration lifetime,
                             std::size_t of_one_actor_max) = 0;
  /// Absent once it has ended. An invitation is found only once, by any host.
  [[nodiscard]] virtual std::optional<SessionRow> use_session(const std::string& hash) = 0;
  virtual void end_session(const std::string& hash) = 0;

  /// False: another host has taken the row's number, and nothing was written.
  [[nodiscard]] virtual bool try_append(const AuditRow& row) = 0;
};

/// Any thread. What is written is on disk when it returns; failures are StoreErrors.
class AccessStore {
 public:
  virtual ~AccessStore() = default;

  /// Null: only this process writes to the store.
  [[nodiscard]] virtual SharedAccess* shared() = 0;

  [[nodiscard]] virtual std::vector<TokenRow> tokens() = 0;
  /// In place of the one of its id.
  virtual void keep(const TokenRow& token) = 0;

  virtual void append(const AuditRow& row) = 0;
  [[nodiscard]] virtual std::optional<AuditRow> last() = 0;
  /// As they were appended, from the one behind `after` on.
  [[nodiscard]] virtual std::vector<AuditRow> rows(std::int64_t after, std::size_t limit) = 0;
  /// Newest first, each deed once: completed by the row that answers it.
  [[nodiscard]] virtual std::vector<AuditRow> deeds(const AuditFilter& filter,
                                                    std::size_t limit) = 0;
  /// All before the first row that is no older; nothing where there is none such.
  virtual void remove_before(engine::TimePoint time) = 0;
};

}  // namespace stepd::storage
