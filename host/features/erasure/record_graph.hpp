#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "storage/erasure.hpp"

namespace stepd::http {

/// Whose data is erased. Without a tag or a correlation id, it is the whole tenant's.
struct DataSubject {
  std::string tenant{};
  std::string tag{};  // This is "name=value".
  std::string correlation{};
  std::optional<engine::TimePoint> until{};  // Later records count only through their links (D19).

  [[nodiscard]] bool is_tenant() const { return tag.empty() && correlation.empty(); }
};

/// A job, message, event or instance's state, with pointers to its neighbours in the same graph.
struct RecordNode {
  /// A record belongs to `other` if it has another value of the tag, or another correlation id.
  enum class Owner : std::uint8_t { unknown, subject, other };

  storage::RecordId id{};
  std::string name{};        // This is the id of a message or an event, or CLASS/NAME.
  engine::JobId first_id{};  // It names a job's folder (J19).
  bool is_stored = false;    // Links may name jobs that have been removed.
  Owner owner = Owner::unknown;
  bool is_unsettled = false;  // A message is so while a saga has yet to take it.
  bool is_body = false;
  bool is_saga = false;
  bool has_key = false;
  std::uint32_t dead_letters = 0;
  std::uint64_t version = 0;                    // This is the version of a state.
  RecordNode* creator = nullptr;                // This is a job's parent or submitter.
  std::vector<const RecordNode*> products{};    // These were made from this record.
  std::vector<const RecordNode*> inputs{};      // The job has received these messages and events.
  std::vector<const RecordNode*> recipients{};  // This is the reverse of `inputs`.
  std::vector<const RecordNode*> needs{};       // These stay while this job has to.
};

/// A job keeps its correlation id only in its definition, where it outlives the message.
[[nodiscard]] std::string correlation_of_job(storage::Reader& reader, engine::JobId id);

/// The links between all records of a tenant. Most have no index, so all are read. One thread at
/// a time.
class RecordGraph {
 public:
  /// The readers are borrowed.
  RecordGraph(storage::LinkReader& links, storage::Reader& reader, DataSubject subject);
  RecordGraph(const RecordGraph&) = delete;
  RecordGraph& operator=(const RecordGraph&) = delete;

  /// Reads one page. It returns false once the graph is complete.
  [[nodiscard]] bool read_more();
  [[nodiscard]] const std::map<storage::RecordId, RecordNode>& nodes() const { return nodes_; }

 private:
  template <class Links>
  [[nodiscard]] bool add_page(const std::vector<Links>& page);
  void add(const storage::JobLinks& job);
  void add(const storage::MessageLinks& message);
  void add(const storage::EventLinks& event);
  void add(const storage::StateLine& state);
  [[nodiscard]] bool read_states();
  [[nodiscard]] RecordNode& add_node(storage::RecordId id);
  [[nodiscard]] RecordNode& node_of(engine::JobId job);
  [[nodiscard]] bool is_later(engine::TimePoint at) const {
    return subject_.until && at > *subject_.until;
  }
  [[nodiscard]] RecordNode::Owner owner_of(const storage::JobLinks& job) const;

  storage::LinkReader& links_;
  storage::Reader& reader_;
  const DataSubject subject_;
  storage::RecordKind reading_ = storage::RecordKind::job;
  storage::LinkRange range_;
  std::optional<storage::InstancePlace> last_state_;
  std::set<std::string> busy_instances_;  // These have unsettled requests. Each is CLASS/NAME.
  std::map<storage::RecordId, RecordNode> nodes_;
};

}  // namespace stepd::http
