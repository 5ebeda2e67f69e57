#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "storage/postgres/job_rows.hpp"

namespace stepd::storage::postgres {

/// Which jobs were made from which: reruns and undos (J5), within one transaction.
class Derivations {
 public:
  Derivations(RowBuffer& buffer, JobRows& jobs);

  void want(const engine::Derivation& from);
  [[nodiscard]] std::optional<Underivable> objection(const engine::Derivation& from);
  /// The one to store: see `Derivation::later_definition`.
  [[nodiscard]] const std::string& definition_of(const NewJob& job);
  /// For a job that has just been inserted.
  void insert(JobId made, const engine::Derivation& from);
  /// Jobs have been removed, and perhaps rows of `derived` with them.
  void refresh() { derived_.refresh(); }

 private:
  struct Derived {
    std::string request{};
    engine::Origin::Kind kind = engine::Origin::Kind::rerun;
    JobId job{};
    engine::ContentHash content{};
  };

  void want_job(JobId id);
  [[nodiscard]] const Derived* first_of_kind(JobId origin, engine::Origin::Kind kind);
  [[nodiscard]] std::optional<Underivable> undone(JobId origin);
  [[nodiscard]] std::optional<JobId> relying_on(JobId origin);

  RowBuffer& buffer_;
  JobRows& jobs_;
  BulkStatement insert_derived_;
  BulkStatement insert_reliance_;
  Cache<JobId, std::vector<Derived>> derived_;  // by origin, like the next
  Cache<JobId, std::set<JobId>> relying_;
};

}  // namespace stepd::storage::postgres
