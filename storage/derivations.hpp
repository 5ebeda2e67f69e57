#pragma once

#include <optional>
#include <string>
#include <vector>

#include "storage/letter_rows.hpp"
#include "storage/store.hpp"

/// The rules for reruns and undos (J5, A11, M16), written once for all backends.
namespace stepd::storage {

/// The part of a job's row that the rules for reruns, undos and retention read.
struct JobOutline {
  engine::JobWord word = engine::JobWord::queued;
  std::optional<TimePoint> settled_at{};
  std::optional<TimePoint> imported_at{};
  std::optional<JobId> parent{};
  bool is_body = false;  // it is kept as long as its parent (F7)
  bool needs_attention = false;
};

/// A rerun or an undo, as recorded with its origin. The row can outlive `job`.
struct DerivedRow {
  std::string request{};
  engine::Origin::Kind kind = engine::Origin::Kind::rerun;
  JobId job{};
  engine::ContentHash content{};
};

/// A backend's rows of jobs and of the links between them, within one transaction.
class DerivationRows {
 public:
  virtual ~DerivationRows() = default;

  [[nodiscard]] virtual std::optional<JobOutline> outline(JobId id) = 0;
  /// At most one of them is an undo. A failed undo is the origin of the undo that resumes it.
  [[nodiscard]] virtual std::vector<DerivedRow> derived(JobId origin) = 0;
  /// The origin of this job, if it is an undo.
  [[nodiscard]] virtual std::optional<JobId> undone_by(JobId undo) = 0;
  /// The jobs that name it in `Derivation::relies_on`, by id. Removed ones may be among them.
  [[nodiscard]] virtual std::vector<JobId> relying_on(JobId origin) = 0;
  /// The job that the submit's key names (J3).
  [[nodiscard]] virtual std::optional<Duplicate> duplicate_of(const NewJob& job) = 0;

  /// Writes the job with its key, its tags and the links of its derivation.
  virtual void insert(const NewJob& job) = 0;
  virtual void copy_compensation_blobs(JobId origin, JobId undo) = 0;
  /// Gives the rerun the key of its origin, if that has one.
  virtual void share_key(JobId origin, JobId rerun) = 0;
  /// Addresses the events that name the origin, and that no wait has had, to the rerun.
  virtual void move_events(JobId origin, JobId rerun) = 0;
  virtual void clear_attention(JobId id) = 0;
  virtual void remove_derived(JobId origin) = 0;
};

/// Inserts the job, unless its key is taken or it must not come from its origin. For a job without
/// a derivation it calls only `duplicate_of` and `insert`.
[[nodiscard]] SubmitResult accept_job(DerivationRows& rows, LetterRows& letters, const NewJob& job);

/// The job's first undo, which may have been removed.
[[nodiscard]] std::optional<JobId> first_undo(DerivationRows& rows, JobId origin);
/// Implements `Reader::undo_of` with `Reader::derived`.
[[nodiscard]] std::optional<JobId> last_undo(Reader& reader, JobId origin);

}  // namespace stepd::storage
