#pragma once

#include <cstddef>
#include <list>
#include <map>
#include <optional>
#include <vector>

#include "host/executors/workers/session_table.hpp"

namespace stepd::workers {

/// The workers that have named calls of an earlier host, from their `hello` to its answer (U12).
/// The engine is asked about each call, and hands over those that match. If no session takes such a
/// call, it goes back to the engine, which waits for its lease. The holders of other jobs are asked
/// to release them for the worker's next `hello` (U17). The hub's lock guards the table.
class AdoptionTable {
 public:
  /// These are borrowed.
  struct Parts {
    const Surroundings& at;
    const Settings& settings;
    Pending& pending;
    CallTable& calls;
    SessionTable& sessions;
    TaskThreads& tasks;
  };
  explicit AdoptionTable(const Parts& parts) : hub_(parts) {}

  /// The table borrows the connection until `closed`. Throws Refusal.
  void begin(Connection& connection, Hello hello);
  void closed(const Connection& connection);
  /// Takes a request that has `is_adopted`.
  void take(engine::BoxedCall request);
  /// Returns false if no worker is naming the call.
  bool stop(const engine::CallId& id, engine::StopCause cause);

 private:
  struct Candidate {
    NamedCall named{};
    PreparedCall call{};  // It has a request once the engine has handed it over.
    std::optional<engine::StopCause> stop_cause{};
    bool is_elsewhere = false;  // Another host holds its job.
  };
  struct Adoption {
    Connection* connection = nullptr;
    Hello hello{};
    std::map<engine::CallId, Candidate> candidates{};
    std::size_t awaited = 0;  // These are answers of the engine, and tasks that read secrets.
    bool has_match = false;
    bool has_asked_holders = false;
  };
  using Entry = std::list<Adoption>::iterator;

  [[nodiscard]] Entry naming(const engine::CallId& id);
  void ask_engine(Entry adoption, const NamedCall& named, bool may_load);
  void count_down(Entry adoption);
  void ask_holders(Entry adoption);
  void welcome(Adoption& adoption);

  const Parts hub_;
  std::list<Adoption> adoptions_;  // No two name the same call.
};

}  // namespace stepd::workers
