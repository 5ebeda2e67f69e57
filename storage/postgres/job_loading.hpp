#pragma once

#include <span>
#include <vector>

#include "storage/postgres/connection.hpp"

/// Reads whole jobs, with one statement for each table. Call it under the store's lock or within
/// one snapshot.
namespace stepd::storage::postgres {

/// Queues the statements; call `mail` after the connection's next `sync`.
class MailLoading {
 public:
  MailLoading(Connection& connection, std::span<const JobId> ids);
  /// One for each id, in their order, with `Mail::job` set. It is empty for a job that is missing.
  [[nodiscard]] std::vector<Mail> mail() const;

 private:
  std::vector<JobId> ids_;
  Rows events_;
  Rows letters_;
  Rows broods_;
  Rows ancestors_;
  Rows permits_;
};

/// Queues the statements; call `jobs` after the connection's next `sync`.
class JobLoading {
 public:
  JobLoading(Connection& connection, std::span<const JobId> ids);
  /// With their mail, in the order of the ids. Missing ones are left out.
  [[nodiscard]] std::vector<LoadedJob> jobs() const;

 private:
  Rows heads_;
  Rows journals_;
  Rows shared_values_;
  MailLoading mail_;
};

/// The steps of these jobs that have children, with their marks. One round trip.
[[nodiscard]] std::vector<engine::Ancestor> load_marks(Connection& connection,
                                                       std::span<const JobId> ids);

/// See `Store::step_records`. It is one transaction and one round trip.
[[nodiscard]] std::vector<engine::StepRecords> load_step_records(Connection& connection,
                                                                 std::span<const StepOfJob> steps);

/// One round trip, which also sends what is queued. See `JobLoading::jobs`.
[[nodiscard]] std::vector<LoadedJob> load_jobs(Connection& connection, std::span<const JobId> ids);
/// Likewise. See `MailLoading::mail`.
[[nodiscard]] std::vector<Mail> load_mail(Connection& connection, std::span<const JobId> ids);

}  // namespace stepd::storage::postgres
