#include "host/core/flow/flow_records.hpp"

#include <memory>
#include <utility>

#include "model/damage.hpp"
#include "storage/pages.hpp"

namespace stepd::flow {
namespace {

constexpr std::size_t page_size = storage::lines_per_read;
/// An iteration that has settled long after its neighbours is read by itself.
constexpr std::size_t read_ahead_max = 1024;

void require_intact(const storage::ChildLine& child) {
  if (child.damaged) throw engine::damage_of(child);
}

}  // namespace

void add_step_records(storage::Store& store, std::span<const engine::BoxedCall> calls) try {
  std::vector<engine::CallRequest*> wanting;
  std::vector<storage::StepOfJob> steps;
  for (const engine::BoxedCall& call : calls) {
    if (!call->flow_job || !call->has_blobs || call->phase != engine::Phase::execute) continue;
    if (call->flow_records) continue;  // The engine has kept them (B9).
    wanting.push_back(call.get());
    steps.push_back({call->id.job, call->step_index});
  }
  if (steps.empty()) return;
  std::vector<engine::StepRecords> records = store.step_records(steps);
  for (std::size_t at = 0; at < records.size(); ++at) {
    wanting.at(at)->flow_records =
        std::make_shared<const engine::StepRecords>(std::move(records[at]));
  }
} catch (const storage::StoreError&) {
  return;  // The calls have been committed and must start. The next write reports the failure.
}

StepChildren::StepChildren(const FlowCall& call) : call_(call) {}

std::span<const storage::ChildLine> StepChildren::given() const {
  if (!call_.request.flow_records) return {};
  return call_.request.flow_records->children;
}

void StepChildren::keep(std::span<const storage::ChildLine> children) {
  for (const storage::ChildLine& child : children) {
    if (known_.try_emplace(child.key, child).second) known_bytes_ += storage::bytes_in(child);
  }
}

std::vector<storage::ChildLine> StepChildren::settled(std::uint32_t after, std::size_t limit) {
  std::vector<storage::ChildLine> children;
  for (const storage::ChildLine& child : given()) {
    const bool is_next = child.number == after + children.size() + 1;
    if (is_next && children.size() < limit) children.push_back(child);
  }
  const auto read = [&](const storage::ChildLine* last, std::size_t count) {
    return call_.reader.settled_children(call_.parent(), call_.request.step_index,
                                         last != nullptr ? last->number : after, count);
  };
  if (children.empty()) {
    children = limit <= page_size ? read(nullptr, limit)
                                  : storage::read_page<storage::ChildLine>(limit, read).lines;
    keep(children);
  }
  for (const storage::ChildLine& child : children) require_intact(child);
  return children;
}

void StepChildren::expect_all() { read_up_to_ = 0; }

std::optional<storage::ChildLine> StepChildren::take(const std::string& key) {
  for (const storage::ChildLine& child : given()) {
    if (child.key != key) continue;
    require_intact(child);
    return child;
  }
  while (read_up_to_ && !known_.contains(key) && known_.size() < read_ahead_max &&
         known_bytes_ < storage::page_bytes_max) {
    const std::vector<storage::ChildLine> page = call_.reader.settled_children(
        call_.parent(), call_.request.step_index, *read_up_to_, page_size);
    keep(page);
    read_up_to_ = page.size() == page_size ? std::optional(page.back().number) : std::nullopt;
  }
  auto found = known_.extract(key);
  if (found) known_bytes_ -= storage::bytes_in(found.mapped());
  std::optional<storage::ChildLine> child =
      found ? std::move(found.mapped())
            : call_.reader.child(call_.parent(), {call_.request.step_index, key});
  if (child) require_intact(*child);
  return child;
}

}  // namespace stepd::flow
