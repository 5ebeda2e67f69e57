#include "host/features/erasure/erasure_plan.hpp"

#include <algorithm>
#include <unordered_map>
#include <unordered_set>

namespace stepd::http {
namespace {

using RecordSet = std::unordered_set<const RecordNode*>;

/// The subject's own records, and all that they lead to without passing one that is shared.
class SubjectRecords {
 public:
  explicit SubjectRecords(const RecordGraph& graph) {
    for (bool is_stable = false; !is_stable;) {
      search(graph);
      const std::size_t known = shared_.size();
      for (const RecordNode* node : found_) {
        if (is_shared(*node)) shared_.insert(node);
      }
      is_stable = shared_.size() == known;
    }
  }

  [[nodiscard]] const ErasurePlan::Records& in_order_found() const { return found_; }
  [[nodiscard]] bool contains(const RecordNode* node) const { return sources_.contains(node); }
  /// Returns the record through which this one was found, or null for one of the subject's own.
  [[nodiscard]] const RecordNode* source_of(const RecordNode* node) const {
    return sources_.at(node);
  }

 private:
  void search(const RecordGraph& graph) {
    found_.clear();
    sources_.clear();
    // The oldest is erased first, because a job has to go before its undo (F7).
    for (auto each = graph.nodes().rbegin(); each != graph.nodes().rend(); ++each) {
      if (each->second.owner == RecordNode::Owner::subject) visit(&each->second, nullptr);
    }
    for (std::size_t next = 0; next < found_.size();) {
      const RecordNode* node = found_[next++];
      for (const RecordNode* product : node->products) visit(product, node);
      if (is_saga_of_unknown_owner(*node)) continue;
      for (const RecordNode* input : node->inputs) {
        if (!contains(input) && !has_joined_other_saga(*input)) visit(input, node);
      }
    }
  }

  void visit(const RecordNode* node, const RecordNode* source) {
    if (!node->is_stored || node->owner == RecordNode::Owner::other) return;
    if (!shared_.contains(node) && sources_.emplace(node, source).second) found_.push_back(node);
  }

  static bool is_saga_of_unknown_owner(const RecordNode& node) {
    return node.is_stored && node.is_saga && node.owner != RecordNode::Owner::subject;
  }

  /// A message that the sagas of several customers observe belongs to none of them.
  static bool has_joined_other_saga(const RecordNode& message) {
    return std::ranges::any_of(message.recipients, [&message](const RecordNode* job) {
      return is_saga_of_unknown_owner(*job) && std::ranges::count(message.products, job) == 0;
    });
  }

  /// A body of another's job is shared, and so is a saga that has also taken others' messages.
  [[nodiscard]] bool is_shared(const RecordNode& node) const {
    const auto is_outside = [this](const RecordNode* other) {
      return other != nullptr && other->is_stored && !contains(other);
    };
    if (node.is_body) return is_outside(node.creator);
    return is_saga_of_unknown_owner(node) && std::ranges::any_of(node.inputs, is_outside);
  }

  RecordSet shared_;
  ErasurePlan::Records found_;
  std::unordered_map<const RecordNode*, const RecordNode*> sources_;
};

/// Returns unsettled work, what it needs, and the records through which a later erasure finds it.
RecordSet needed_records(const RecordGraph& graph, const SubjectRecords& subject) {
  ErasurePlan::Records open;
  for (const auto& [id, node] : graph.nodes()) {
    if (node.is_unsettled) open.push_back(&node);
  }
  RecordSet needed;
  while (!open.empty()) {
    const RecordNode* node = open.back();
    open.pop_back();
    if (node == nullptr || !node->is_stored || !needed.insert(node).second) continue;
    open.insert(open.end(), node->needs.begin(), node->needs.end());
    if (!subject.contains(node)) continue;
    open.insert(open.end(), node->inputs.begin(), node->inputs.end());
    open.push_back(subject.source_of(node));
  }
  return needed;
}

/// Returns the other records that have exchanged data with the subject's. A job stands for its
/// bodies, which cannot be deleted alone.
ErasurePlan::Records shared_records(const RecordGraph& graph, const SubjectRecords& subject) {
  ErasurePlan::Records shared;
  RecordSet seen;
  const auto add = [&](const RecordNode* node) {
    while (node != nullptr && node->is_body) node = node->creator;
    if (node == nullptr || !node->is_stored || subject.contains(node)) return;
    if (seen.insert(node).second) shared.push_back(node);
  };
  for (const auto& [id, node] : graph.nodes()) {
    if (node.owner == RecordNode::Owner::subject) add(&node);
    if (!subject.contains(&node)) continue;
    add(node.creator);
    std::ranges::for_each(node.products, add);
    std::ranges::for_each(node.inputs, add);
    std::ranges::for_each(node.recipients, add);
  }
  return shared;
}

}  // namespace

ErasurePlan plan_erasure(const RecordGraph& graph) {
  const SubjectRecords subject(graph);
  const RecordSet needed = needed_records(graph, subject);
  ErasurePlan plan{.shared = shared_records(graph, subject)};
  for (const RecordNode* node : subject.in_order_found()) {
    (needed.contains(node) ? plan.unsettled : plan.erased).push_back(node);
  }
  std::ranges::reverse(plan.erased);
  std::stable_partition(plan.erased.begin(), plan.erased.end(),
                        [](const RecordNode* node) { return !node->is_body; });
  return plan;
}

}  // namespace stepd::http
