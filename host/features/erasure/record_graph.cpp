#include "host/features/erasure/record_graph.hpp"

#include <algorithm>
#include <utility>

#include "model/codec.hpp"
#include "model/function_instance.hpp"
#include "model/tags.hpp"
#include "storage/pages.hpp"

namespace stepd::http {
namespace {

using storage::RecordKind;

engine::JobId first_id_of(const storage::JobLinks& job) {
  const std::string name = engine::tag_text(engine::first_id_tag, "");
  for (const std::string& tag : job.tags) {
    if (tag.starts_with(name))
      return engine::parse_job_id(tag.substr(name.size())).value_or(job.id);
  }
  return job.id;
}

void link_relatives(RecordNode& older, RecordNode& younger) {
  older.products.push_back(&younger);
  older.needs.push_back(&younger);
  younger.needs.push_back(&older);
}

void link_recipient(RecordNode& input, RecordNode& job) {
  input.recipients.push_back(&job);
  job.inputs.push_back(&input);
  if (job.owner == RecordNode::Owner::other) input.owner = RecordNode::Owner::other;
}

/// Untagged jobs that have started another customer's job or body are not the subject's alone.
void share_creators(const RecordNode& job) {
  for (RecordNode* above = job.creator;
       above != nullptr && above->is_stored && above->owner == RecordNode::Owner::unknown;
       above = above->creator) {
    if (!above->is_body) above->owner = RecordNode::Owner::other;
  }
}

engine::MessageLink message_link_of(storage::Reader& reader, engine::JobId id) try {
  const auto job = reader.find(id);
  if (!job) return {};
  return engine::decode_definition(job->definition).message.value_or(engine::MessageLink{});
} catch (const engine::UnreadableRecord&) {
  return {};  // A damaged job is found only through its links.
}

bool has_instance_tag(const storage::JobLinks& job) {
  const std::string name = engine::tag_text(engine::instance_tag, "");
  return std::ranges::any_of(job.tags, [&name](const auto& tag) { return tag.starts_with(name); });
}

}  // namespace

std::string correlation_of_job(storage::Reader& reader, engine::JobId id) {
  return message_link_of(reader, id).correlation;
}

RecordGraph::RecordGraph(storage::LinkReader& links, storage::Reader& reader, DataSubject subject)
    : links_(links),
      reader_(reader),
      subject_(std::move(subject)),
      range_{.tenant = subject_.tenant, .limit = 1000, .text = subject_.correlation} {}

template <class Links>
bool RecordGraph::add_page(const std::vector<Links>& page) {
  for (const Links& record : page) add(record);
  return std::ssize(page) == range_.limit;
}

bool RecordGraph::read_more() {
  if (reading_ == RecordKind::state) return subject_.tag.empty() && read_states();
  const bool has_more = reading_ == RecordKind::job       ? add_page(links_.job_links(range_))
                        : reading_ == RecordKind::message ? add_page(links_.message_links(range_))
                                                          : add_page(links_.event_links(range_));
  if (has_more) return true;
  reading_ = static_cast<RecordKind>(std::to_underlying(reading_) + 1);
  range_.after = 0;
  return true;
}

/// For one correlation id it reads the next class's first state, and then looks that name up.
bool RecordGraph::read_states() {
  const auto page = reader_.instance_states({.tenant = subject_.tenant}, last_state_,
                                            subject_.is_tenant() ? storage::lines_per_read : 1);
  if (page.empty()) return false;
  const std::string& saga = page.back().saga;
  if (subject_.is_tenant()) {
    for (const storage::StateLine& state : page) add(state);
    last_state_ = storage::InstancePlace{saga, page.back().correlation};
    return true;
  }
  if (const auto own = reader_.instance_state(subject_.tenant, {saga, subject_.correlation})) {
    add(*own);
  }
  last_state_ = storage::InstancePlace{saga, "\xFF"};  // This is above all UTF-8.
  return true;
}

RecordNode& RecordGraph::add_node(storage::RecordId id) {
  RecordNode& node = nodes_[id];
  node.id = id;
  node.is_stored = true;
  return node;
}

RecordNode& RecordGraph::node_of(engine::JobId job) { return nodes_[{RecordKind::job, job.value}]; }

RecordNode::Owner RecordGraph::owner_of(const storage::JobLinks& job) const {
  using Owner = RecordNode::Owner;
  if (subject_.is_tenant()) return Owner::subject;
  if (subject_.tag.empty()) {
    const bool matches =
        job.has_text && correlation_of_job(reader_, job.id) == subject_.correlation;
    return matches ? Owner::subject : Owner::unknown;
  }
  const std::string name = subject_.tag.substr(0, subject_.tag.find('=') + 1);
  Owner owner = Owner::unknown;
  for (const std::string& tag : job.tags) {
    if (tag == subject_.tag) return Owner::subject;
    if (tag.starts_with(name)) owner = Owner::other;
  }
  return owner;
}

void RecordGraph::add(const storage::JobLinks& job) {
  range_.after = job.id.value;
  RecordNode& node = add_node({RecordKind::job, job.id.value});
  node.owner = owner_of(job);
  if (node.owner == RecordNode::Owner::subject && is_later(engine::created_at(job.id)))
    node.owner = RecordNode::Owner::unknown;
  node.is_unsettled = !job.is_settled;
  node.is_body = job.is_body;
  node.has_key = job.has_key;
  node.first_id = first_id_of(job);
  if (!job.is_settled && (job.has_text || (subject_.is_tenant() && has_instance_tag(job)))) {
    const engine::MessageLink link = message_link_of(reader_, job.id);
    if (link.request) {
      busy_instances_.insert(engine::class_of_method(link.subscriber) + '/' + link.correlation);
    }
  }
  const std::string submitted =
      engine::tag_text(engine::submitter_tag, engine::job_submitter_prefix);
  for (const std::string& tag : job.tags) {
    if (!tag.starts_with(submitted)) continue;
    RecordNode& submitter =
        node_of(engine::parse_job_id(tag.substr(submitted.size())).value_or(engine::JobId{}));
    submitter.products.push_back(&node);
    node.creator = &submitter;
  }
  if (job.parent != engine::JobId{}) {
    link_relatives(node_of(job.parent), node);
    node.creator = &node_of(job.parent);
    // The parent of an outbox's job holds nothing but that job.
    if (job.is_from_outbox) node.products.push_back(node.creator);
  }
  if (node.owner == RecordNode::Owner::other) {
    share_creators(node);
    if (node.is_body) node.owner = RecordNode::Owner::unknown;  // A body follows its job (F7).
  }
  // A delivery names only its latest run, which therefore leads back to the earlier ones.
  for (const engine::JobId derived : job.derived) {
    link_relatives(node, node_of(derived));
    node_of(derived).products.push_back(&node);
  }
}

void RecordGraph::add(const storage::MessageLinks& message) {
  range_.after = message.number;
  const bool is_by_correlation = !subject_.correlation.empty();
  const bool matches =
      is_by_correlation ? message.correlation == subject_.correlation : subject_.is_tenant();
  if (!message.has_body && (!matches || message.correlation.empty())) return;
  RecordNode& node = add_node({RecordKind::message, message.number});
  node.name = message.id;
  // A message without a correlation id has its own id in that place (M4).
  if (is_by_correlation && message.correlation != message.id) node.owner = RecordNode::Owner::other;
  const auto own = is_later(message.at) ? RecordNode::Owner::unknown : RecordNode::Owner::subject;
  if (matches) node.owner = own;
  node_of(message.sender).products.push_back(&node);
  for (const storage::LetterLinks& letter : message.letters) {
    if (letter.state == storage::LetterState::dead) ++node.dead_letters;
    if (is_by_correlation && letter.awaits == subject_.correlation) node.owner = own;
    RecordNode& job = node_of(letter.job);
    const bool is_open = letter.state < storage::LetterState::taken;
    const bool is_for_saga = is_open || letter.given_call.has_value();
    node.is_unsettled = node.is_unsettled || is_open;
    job.is_saga = job.is_saga || is_for_saga;
    link_recipient(node, job);
    if (!is_for_saga) job.needs.push_back(&node);
    // The letter that starts a saga is given to call 0.
    if (!is_for_saga || letter.given_call == 0) node.products.push_back(&job);
  }
}

void RecordGraph::add(const storage::EventLinks& event) {
  range_.after = event.number;
  if (event.key.empty()) return;
  RecordNode& node = add_node({RecordKind::event, event.number});
  node.name = engine::public_event_id(event.id);
  if ((subject_.is_tenant() || event.key == subject_.correlation) && !is_later(event.at)) {
    node.owner = RecordNode::Owner::subject;
  }
  node_of(event.sender).products.push_back(&node);
  node_of(event.sender).needs.push_back(&node);
  for (const engine::JobId job : {event.addressee, event.given_to}) {
    link_recipient(node, node_of(job));
    node_of(job).needs.push_back(&node);
  }
}

void RecordGraph::add(const storage::StateLine& state) {
  if (is_later(state.changed_at)) return;
  RecordNode& node = add_node({RecordKind::state, ++range_.after});
  node.name = state.saga + '/' + state.correlation;
  node.owner = RecordNode::Owner::subject;
  node.is_unsettled = busy_instances_.contains(node.name);
  node.version = state.version;
}

}  // namespace stepd::http
