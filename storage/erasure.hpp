#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "storage/retention.hpp"

/// The stores' part in erasing a customer (D15). `host/features/erasure` decides what is erased.
namespace stepd::storage {

enum class RecordKind : std::uint8_t { job, message, event, state };

/// A job by its id, or a message or an event by its number. The erasure numbers the states itself.
struct RecordId {
  RecordKind kind = RecordKind::job;
  std::int64_t number = 0;
  friend auto operator<=>(const RecordId&, const RecordId&) = default;
};

/// These four hold what connects a record with others, without its data. A zero `JobId` is none.
struct JobLinks {
  JobId id{};
  JobId parent{};
  bool is_settled = false;
  bool is_body = false;
  bool has_key = false;
  bool is_from_outbox = false;
  bool has_text = false;  // The job is no body, and its definition contains `LinkRange::text`.
  std::vector<std::string> tags{};
  std::vector<JobId> derived{};
};
struct LetterLinks {
  JobId job{};
  LetterState state = LetterState::waiting;
  std::optional<std::int64_t> given_call{};  // This and the next are as in `LetterRow`.
  std::string awaits{};
};
struct MessageLinks {
  std::int64_t number = 0;
  std::string id{};
  std::string correlation{};  // It is empty in an erased message.
  JobId sender{};
  bool has_body = false;
  TimePoint at{};
  std::vector<LetterLinks> letters{};
};
struct EventLinks {
  std::int64_t number = 0;
  std::string id{};
  std::string key{};  // It is empty in an erased event.
  JobId sender{};
  JobId addressee{};
  JobId given_to{};
  TimePoint at{};
};

/// A page of one tenant's records, in ascending order.
struct LinkRange {
  std::string tenant{};
  std::int64_t after = 0;
  std::int64_t limit = 0;
  std::string text{};  // No definition is searched if this is empty.
};

/// Reads committed data. Any thread.
class LinkReader {
 public:
  virtual ~LinkReader() = default;

  [[nodiscard]] virtual std::vector<JobLinks> job_links(const LinkRange& range) = 0;
  [[nodiscard]] virtual std::vector<MessageLinks> message_links(const LinkRange& range) = 0;
  [[nodiscard]] virtual std::vector<EventLinks> event_links(const LinkRange& range) = 0;
};

/// What one transaction of an erasure has done.
struct ErasureProgress {
  bool was_clean = false;        // No bodies or rows of removed jobs were waiting to be removed.
  std::size_t done = 0;          // It has dealt with so many records from the front.
  std::vector<RecordId> kept{};  // Unsettled work needs these among them.
};

/// The writing side. One thread, the committer's.
class Eraser {
 public:
  virtual ~Eraser() = default;

  /// Erases as many of the records as fit into a short transaction. Missing ones count as erased.
  [[nodiscard]] virtual ErasureProgress erase(Epoch epoch, std::span<const RecordId> records) = 0;
  /// Commits postings that delete the states of instances, and returns their results.
  [[nodiscard]] virtual std::vector<EventResult> erase_states(
      Epoch epoch, std::span<const Posting> deletions) = 0;
  /// Rewrites the store's files without the remains of removed data. It returns false if that
  /// would take long or is not up to stepd.
  [[nodiscard]] virtual bool wipe_files(Epoch epoch) = 0;
};

/// A backend's part in `Eraser::erase`, within one transaction.
class ErasureRows {
 public:
  using Numbers = std::vector<std::int64_t>;
  virtual ~ErasureRows() = default;

  /// Removes up to `limit` rows or pieces that removed jobs have left behind, and returns how many.
  virtual std::size_t sweep(std::size_t limit) = 0;
  /// Removes the dead letters, and then the body, headers, correlation id and letters of each
  /// message whose letters have ended. It returns the other messages.
  [[nodiscard]] virtual Numbers blank_messages(const Numbers& messages) = 0;
  /// Removes the key and data of each event that no unsettled job has. It returns the others.
  [[nodiscard]] virtual Numbers blank_events(const Numbers& events) = 0;
};

/// Implements `Eraser::erase` for all backends.
[[nodiscard]] ErasureProgress erase_records(DerivationRows& jobs, RemovalRows& removal,
                                            ErasureRows& rows, std::span<const RecordId> records);

}  // namespace stepd::storage
