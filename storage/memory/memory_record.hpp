#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "storage/derivations.hpp"
#include "storage/exchange.hpp"
#include "storage/job_logs.hpp"
#include "storage/letter_rows.hpp"
#include "storage/store.hpp"

namespace stepd::storage {

/// All that a memory store has committed: a value. Copying it is cheap, since jobs are shared and
/// never change; a changed job is a new one.
struct MemoryRecord {
  struct Job {
    LoadedJob kept;
    std::vector<engine::StepBlob> blobs;  // by step, phase, kind, key
    std::optional<engine::ParentLink> parent;
    std::vector<JobId> relies_on;    // as Derivation has it
    std::string made_by;             // the request that made it from another job
    std::optional<JobId> outermost;  // as NewJob has it
    std::set<std::string> tags;
  };

  /// A key's job, also when that one is gone. Of several jobs with one key the newest holds it.
  struct KeyRow {
    engine::ContentHash content;
    engine::JobWord word = engine::JobWord::queued;  // once the job is gone, likewise the next
    std::optional<TimePoint> settled_at;
  };
  /// An event, and where it went.
  struct EventRow {
    std::string tenant;
    EventLine line;
    engine::StepIndex step = 0;  // of given_to, likewise the next
    std::uint64_t call = 0;
    bool recorded = false;
    std::optional<JobId> by;
  };
  struct WaitRow {
    std::uint64_t number = 0;  // tells which of two on one key is the older
    std::string tenant;
    std::string key;
    std::uint64_t call = 0;
  };
  using StepName = std::pair<JobId, engine::StepIndex>;
  using ChildName = std::tuple<JobId, engine::StepIndex, std::string>;
  using KeyName = std::tuple<std::string, std::string, JobId>;  // key, tenant, job

  std::map<JobId, std::shared_ptr<const Job>> jobs;  // owned by every copy of the record
  std::map<KeyName, KeyRow> keys;
  std::map<engine::EventNumber, EventRow> events;
  std::map<std::pair<JobId, WaitSlot>, WaitRow> waits;
  std::map<StepName, Brood> broods;
  std::map<ChildName, ChildLine> children;
  std::uint64_t last_number = 0;  // of events, waits, messages and letters

  struct MessageRow {
    std::string tenant;
    MessageLine line;
    std::uint32_t chain = 0;
    bool may_repeat = false;
    std::uint32_t generation = 0;
  };
  using InstanceKey = std::tuple<std::string, std::string, std::string>;  // as InstanceName has it
  std::map<engine::EventNumber, MessageRow> messages;
  std::map<std::int64_t, std::uint32_t> expired_ids;
  std::map<engine::EventNumber, LetterRow> letters;
  std::vector<Bundle> bundles;  // oldest first
  std::map<InstanceKey, InstanceLine> instances;
  std::map<InstanceKey, StateLine> states;
  std::map<JobId, engine::Observations> observed;  // by instance
  std::vector<engine::Subscription> subscriptions;
  std::map<engine::DefinitionKey, engine::StoredDefinition> definitions;
  std::uint64_t definitions_revision = 0;
  std::map<engine::SemaphoreOwner, engine::SemaphorePolicy> policies;
  std::map<SemaphoreName, Semaphore> semaphores;
  std::map<std::pair<JobId, engine::PermitSlot>, engine::Permit> permits;
  std::map<JobId, std::vector<DerivedRow>> derived;  // by origin
  struct ChunkRow {
    LogChunk chunk{};
    std::uint64_t written = 0;
    std::vector<StepOfJob> ancestors{};
  };
  std::map<std::int64_t, ChunkRow> logs;
  std::int64_t last_log_number = 0;
  struct Owner {
    std::string tenant{};
    std::optional<TimePoint> unlinked_since{};
    std::set<JobId> jobs{};
    /// Every copy of the record owns the bytes.
    std::map<std::string, std::shared_ptr<const std::string>, std::less<>> pieces{};

    [[nodiscard]] bool is_released() const { return jobs.empty() && !unlinked_since; }
  };
  std::map<engine::PieceOwner, Owner> owners;
  Epoch epoch;
  JobId highest_id;
  std::vector<engine::Era> eras;
  engine::StoreName lineage;

  [[nodiscard]] bool is_unsettled(const std::optional<JobId>& job) const {
    const auto found = job ? jobs.find(*job) : jobs.end();
    return found != jobs.end() && !found->second->kept.head.settled_at;
  }
};

/// See Reader::job_of_key.
[[nodiscard]] std::optional<Duplicate> job_of_key(const MemoryRecord& record,
                                                  const std::string& tenant,
                                                  const engine::SubmitKey& key, TimePoint now);

/// See JobFilter.
[[nodiscard]] bool is_successful_undo(const MemoryRecord& record, const MemoryRecord::Job& job);

/// See JobLine.
[[nodiscard]] engine::JobWord shown_word(const MemoryRecord::Job& job);

/// See `Reader::troubled_body`.
[[nodiscard]] std::optional<JobId> troubled_body_in(const MemoryRecord& record, JobId outermost);
/// The job is flagged, or one of its bodies is (B2).
[[nodiscard]] bool needs_attention(const MemoryRecord& record, const MemoryRecord::Job& job);

}  // namespace stepd::storage
