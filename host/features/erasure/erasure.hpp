#pragma once

#include <cstddef>
#include <span>
#include <string>

#include "host/features/erasure/erasure_plan.hpp"
#include "host/features/files/job_files.hpp"
#include "host/features/scope.hpp"

namespace stepd::http {

/// One erasure (D15). Each call reads one page or commits one short transaction.
class Erasure {
 public:
  /// The host and the settings are borrowed.
  Erasure(runtime::Host& host, const ApiSettings& settings, DataSubject subject);

  /// Returns false once the plan is complete.
  [[nodiscard]] bool plan_more();
  /// Returns false once nothing is left, not even the jobs' files. Throws Refusal.
  [[nodiscard]] bool erase_more();

  [[nodiscard]] const ErasurePlan& plan() const { return plan_; }
  [[nodiscard]] bool are_files_wiped() const { return are_files_wiped_; }

 private:
  [[nodiscard]] bool erase_portion();
  [[nodiscard]] storage::ErasureProgress erase_states(std::span<const storage::RecordId> states);
  void claim_job_files();
  void delete_job_files();
  void write(const ApiSettings::ErasureWork& work);

  runtime::Host& host_;
  const ApiSettings& settings_;
  const DataSubject subject_;
  RecordGraph graph_;
  ErasurePlan plan_;
  JobFiles::FirstIds first_ids_;
  bool has_begun_ = false;
  std::size_t next_ = 0;  // This is an index into `plan_.erased`.
  bool are_files_wiped_ = false;
};

/// Returns the mark of an erasure that is made now. It has the subject only as a keyed digest.
[[nodiscard]] std::string mark_of(const runtime::Host& host, const DataSubject& subject);

/// Repeats the erasures that the store's last restore may have lost (D19). It has work left while
/// unsettled jobs hold their records, so it is called again from time to time. Throws Refusal,
/// StoreError and std::system_error.
void repeat_lost_erasures(runtime::Host& host, const ApiSettings& settings);

}  // namespace stepd::http
