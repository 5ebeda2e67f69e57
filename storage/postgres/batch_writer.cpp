#include "storage/postgres/batch_writer.hpp"

#include <algorithm>
#include <array>
#include <functional>
#include <variant>

#include "model/flow.hpp"
#include "model/function_instance.hpp"
#include "model/source_message.hpp"
#include "storage/postgres/columns.hpp"
#include "storage/postgres/failures/claimed_jobs.hpp"
#include "storage/postgres/job_loading.hpp"
#include "storage/storable.hpp"

namespace stepd::storage::postgres {

/// Writes the submits and changes at the places that are selected.
template <class Selects>
void BatchWriter::write_jobs(const BatchItems& items, const Selects& selects, Exchange& exchange,
                             BatchResult& result) {
  const auto for_submits = [&](const auto& visit) {
    for (std::size_t at = 0; at < items.submits.size(); ++at) {
      if (selects(at)) visit(items.submits[at], result.submits[at]);
    }
  };
  const auto for_changes = [&](const auto& visit) {
    for (std::size_t at = 0; at < items.changes.size(); ++at) {
      if (selects(items.submits.size() + at)) visit(items.changes[at], result.changes[at]);
    }
  };
  for_submits([this](const NewJob& job, SubmitResult&) { want(job); });
  for_changes([this](const Change& change, ChangeResult&) { want(change); });
  buffer_.fetch();
  for_submits([&](const NewJob& job, SubmitResult& fate) {
    fate = submit(job);
    if (std::holds_alternative<Committed>(fate)) exchange.accepted(job);
  });
  for_changes([this](const Change& change, ChangeResult&) { want_more(change); });
  for_changes([&](const Change& change, ChangeResult& fate) { fate = apply(change, exchange); });
}

BatchResult BatchWriter::write(const BatchItems& items, const std::vector<bool>& early) {
  Exchange exchange{*this, letters_};
  BatchResult result;
  result.submits.resize(items.submits.size());
  result.changes.resize(items.changes.size());
  const auto is_early = [&early](std::size_t at) { return at < early.size() && early[at]; };
  if (!early.empty()) {
    // With their jobs at hand, the late changes need a round trip less under the lock.
    for (const Change& change : items.changes) jobs_.want_own(change.job);
    write_jobs(items, is_early, exchange, result);
    buffer_.take_permit_lock();
  }
  for (const Posting& posting : items.postings) {
    std::visit([this](const auto& one) { want(one); }, posting);
  }
  write_jobs(items, std::not_fn(is_early), exchange, result);
  for (const Posting& posting : items.postings) {
    if (const auto* import = std::get_if<engine::JobImport>(&posting)) prepare(*import);
    result.postings.push_back(exchange.post(posting));
  }
  exchange.tell(result);
  for (const Mail& mail : result.mail) {
    if (mail.job != JobId{}) continue;
    for (const engine::Ancestor& step : mail.ancestors) buffer_.news().marked.push_back(step.job);
  }
  buffer_.queue_writes();
  return result;
}

bool BatchWriter::open_bundle(engine::EventNumber up_to) {
  const bool is_opened = Exchange(*this, letters_).open_bundle(up_to);
  buffer_.flush();
  return is_opened;
}

bool BatchWriter::offer_to_instances(const std::set<std::string>& types, TimePoint now) {
  const bool has_woken = Exchange(*this, letters_).offer_to_instances(types, now);
  buffer_.flush();
  return has_woken;
}

/// A repeated import compares each job with the stored one.
void BatchWriter::prepare(const engine::JobImport& import) {
  is_busy_.refresh();
  compared_.clear();
  std::vector<JobId> stored;
  for (const engine::ImportedJob& job : import.jobs) {
    if (jobs_.find(job.id) != nullptr) stored.push_back(job.id);
  }
  if (stored.size() < 2) return;
  Connection& connection = buffer_.flush();
  stored.resize(count_within_limit(connection, stored));
  for (LoadedJob& job : load_jobs(connection, stored)) {
    const JobId id = job.id;
    compared_.emplace(id, std::move(job));
  }
}

SubmitResult BatchWriter::submit(const NewJob& job) {
  SubmitResult result = accept_job(derivations_, letters_, job);
  if (job.outermost) removal_.refresh();
  return result;
}

ChangeResult BatchWriter::apply(const Change& change, Exchange& exchange) {
  const JobRow* job = jobs_.find(change.job);
  // This keeps a job's journal rows in the order of their log rows, on which followers rely (N7).
  if (job == nullptr || !job->is_own) buffer_.require(Access::store);
  if (job == nullptr || jobs_.is_held_elsewhere(*job)) return Conflict{};
  if (change.row != 0 && change.row != job->last_row + 1) return Conflict{};
  if (!exchange.allows(change)) return Conflict{};
  require_storable(change, std::max(job->last_row, change.row));
  if (change.remove) return removal_.remove_unless_referred(change.job, change.at);
  if (change.replacement) {
    jobs_.replace_record(change.job, *change.replacement);
    waits_.note_removed(change.job);
  }
  jobs_.apply(change);
  exchange.apply(change);
  return Committed{};
}

bool BatchWriter::make(const NewJob& child) {
  if (!std::holds_alternative<Committed>(submit(child))) return false;
  waits_.note_new(child.id);
  return true;
}

bool BatchWriter::is_held(JobId job) {
  const JobRow* row = jobs_.find(job);
  return row != nullptr && row->holder == buffer_.epoch();
}

std::uint64_t BatchWriter::last_row(JobId job) {
  const JobRow* row = jobs_.find(job);
  return row != nullptr ? row->last_row : 0;
}

std::optional<EventUndeliverable> BatchWriter::obstacle(const SentEvent& event) {
  if (!event.job) return std::nullopt;
  const JobRow* job = jobs_.find(*event.job);
  if (job == nullptr) buffer_.require(Access::store);  // Another host may be creating it.
  if (job == nullptr || job->tenant != event.tenant) return EventUndeliverable{.settled = false};
  if (job->head.settled_at) return EventUndeliverable{.settled = true};
  return std::nullopt;
}

void BatchWriter::expect_events(JobId job, const engine::WantedEvents& wanted) {
  const std::string tenant = tenant_of(job).value_or("");
  for (const std::string& key : wanted.keys) events_.want_first(job, key);
  for (const std::string& key : wanted.keys) {
    if (wanted.count == 1 || !events_.first(job, key)) continue;
    for (const std::string& id : events_.read_ahead(job, key, wanted.count)) {
      letters_.want_carried(tenant, id);
    }
  }
}

/// The query looks into the index once for each job, however many events the job has.
std::vector<InstanceLine> BatchWriter::instances_with_unread_events() {
  constexpr std::string_view source = R"(
    FROM (
      WITH RECURSIVE unread (job) AS (
        SELECT 0::bigint UNION ALL
        SELECT (SELECT addressee FROM event WHERE addressee > unread.job AND given_to IS NULL
                ORDER BY addressee LIMIT 1) FROM unread WHERE job IS NOT NULL)
      SELECT job FROM unread) AS unread,
    LATERAL (SELECT * FROM instance WHERE job = unread.job AND ended_at IS NULL LIMIT 1) instance,
    LATERAL (SELECT FROM event_wait WHERE outermost = unread.job LIMIT 1) AS waiting)";
  auto lines = read_all(buffer_.query(select_sql(instance_columns, source)), read_instance);
  for (const InstanceLine& line : lines) jobs_.want(line.job);
  return lines;
}

void BatchWriter::hand_on(JobId job, JobId successor) {
  // Kind 0 is the checkpoint.
  constexpr std::string_view copy_values = R"(
    INSERT INTO step_blob (job, step, phase, kind, key, bytes, checksum)
    SELECT $2, step, phase, kind, key, bytes, checksum FROM step_blob
    WHERE job = $1 AND step = 0 AND phase = $3 AND kind = 0)";
  buffer_.flush().send(std::string(copy_values), job, successor, engine::values_phase);
  derivations_.move_events(job, successor);
  events_.note_moved(job, successor);
  letters_.move_open_letters(job, successor);
}

/// They are about to be woken.
std::vector<JobId> BatchWriter::unsettled(JobId parent, engine::StepIndex step) {
  std::vector<JobId> children = children_.unsettled(parent, step);
  for (const JobId child : children) jobs_.want(child);
  return children;
}

std::optional<LoadedJob> BatchWriter::load(JobId job) {
  if (jobs_.find(job) == nullptr) return std::nullopt;
  if (auto known = compared_.extract(job)) return std::move(known.mapped());
  return std::move(load_jobs(buffer_.flush(), std::array{job}).at(0));
}

std::optional<std::string> BatchWriter::tenant_of(JobId job) {
  const JobRow* row = jobs_.find(job);
  return row != nullptr ? std::optional(row->tenant) : std::nullopt;
}

bool BatchWriter::is_imported(JobId job) {
  const JobRow* row = jobs_.find(job);
  return row != nullptr && row->imported_at;
}

void BatchWriter::want(const NewJob& job) {
  if (job.key) jobs_.want_key(job.tenant, *job.key);
  if (job.permits) permits_.want(job.id, *job.permits);
  if (job.failure) want(*job.failure);
  if (!job.derivation) return;
  derivations_.want(*job.derivation);
  if (job.derivation->kind == engine::Origin::Kind::rerun) letters_.want_dead_letters(job);
}

void BatchWriter::want(const Change& change) {
  jobs_.want_own(change.job);
  letters_.want(change);
  if (change.permits) permits_.want(change.job, *change.permits);
  if (!change.hears_letters && !change.taken.empty()) events_.want_given(change.job);
  for (const engine::StepWait& said : change.waits) {
    if (said.children) children_.want_brood(change.job, said.step);
    if (has_no_wait(change, said)) continue;
    waits_.want(change.job, first_slot(said));
    if (!change.hears_letters) events_.want_given(change.job);
    if (!change.hears_letters && !said.key.empty()) events_.want_first(change.job, said.key);
  }
  if (const auto& assumed = change.assumed) {
    for (const auto& counts : assumed->children) children_.want_brood(change.job, counts.step);
    for (const auto& above : assumed->unmarked) children_.want_brood(above.job, above.step);
  }
  for (const SentMessage& message : change.messages) want(message);
  for (const NewJob& child : change.children) {
    want(child);
    for (const engine::Ancestor& above : child.ancestors)
      children_.want_brood(above.job, above.step);
    if (const auto& parent = child.parent) {
      children_.want(*parent);
      children_.want_brood(parent->job, parent->step);
    }
  }
  for (const engine::StepIndex step : change.cancelled_children) {
    children_.want_brood(change.job, step);
  }
  for (const engine::ParentLink& child : change.discarded) {
    children_.want(child);
    children_.want_brood(child.job, child.step);
  }
  if (change.raised_tags) jobs_.want(change.raised_tags->job);
  if (change.for_parent) {
    const engine::ParentLink& parent = change.for_parent->parent;
    children_.want_brood(parent.job, parent.step);
    if (change.for_parent->outcome) {
      children_.want(parent);
      jobs_.want(parent.job);
    }
  }
}

void BatchWriter::want_more(const Change& change) {
  if (change.remove) removal_.want(change.job);
  for (const engine::ParentLink& child : change.discarded) {
    if (const auto unsettled = children_.peek_unsettled(child)) jobs_.want(*unsettled);
  }
  if (change.for_parent) children_.want_mark(change.for_parent->parent);
  if (const auto link = change.assumed ? change.assumed->wanted_as : std::nullopt) {
    children_.want_mark(*link);
  }
  if (change.hears_letters) return letters_.want_next_letters(change);
  if (const auto& end = change.instance_end; end && !continues_as_new(*end)) {
    want_unread(change.job, end->tenant);
  }
  for (const engine::StepWait& said : change.waits) {
    if (!said.key.empty()) events_.want_first(change.job, said.key);
  }
}

/// The end of a function's instance moves or buries each event that it has not read (I3).
void BatchWriter::want_unread(JobId instance, const std::string& tenant) {
  const std::vector<LetterRow> unread = letters_.open_letters(instance);
  for (const LetterRow& letter : unread) letters_.want_content(letter.message);
  for (const LetterRow& letter : unread) {
    const engine::CarriedLetter carried{.message = letters_.content(letter.message).event.id,
                                        .function = letter.subscriber};
    events_.want(tenant, carried.event_id());
  }
}

void BatchWriter::want(const std::string& tenant, const engine::Delivery& to) {
  letters_.want(tenant, to);
  if (to.job) want(*to.job);
  if (const auto parent = to.child ? to.child->parent : std::nullopt) {
    want(*to.child);
    children_.want(*parent);
    children_.want_brood(parent->job, parent->step);
  }
  if (to.once) settings_.want(engine::Subscription{tenant, to.subscriber, to.hears});
  if (to.bad_arguments && to.bad_arguments->fault) want(*to.bad_arguments->fault);
}

void BatchWriter::want(const SentEvent& event) {
  events_.want(event.tenant, event.id);
  waits_.want_first(event);
  if (event.job) jobs_.want(*event.job);
}

void BatchWriter::want(const SentMessage& message) {
  if (message.type == engine::event_message_type) return want(engine::event_in(message));
  if (message.type == engine::position_message_type) return;
  letters_.want_message(message.tenant, message.id);
  for (const engine::Delivery& to : message.deliveries) {
    want(message.tenant, to);
    if (!to.to_function) continue;
    const engine::CarriedLetter carried{.message = message.id, .function = to.subscriber};
    events_.want(message.tenant, carried.event_id());
    letters_.want_waits(message, to);
  }
}

void BatchWriter::want(const engine::Redelivery& redelivery) {
  letters_.want_letter(redelivery.letter);
  if (redelivery.to) want(redelivery.tenant, *redelivery.to);
  for (const engine::Delivery& to : redelivery.subscribers) want(redelivery.tenant, to);
}

void BatchWriter::want(const engine::SubscriptionEdit& edit) {
  if (edit.ends) settings_.want(edit.subscription);
}

void BatchWriter::want(const engine::JobImport& import) {
  for (const engine::ImportedJob& job : import.jobs) {
    jobs_.want(job.id);
    is_busy_.want(job.id);
    for (const JobId other : job.refers_to) jobs_.want(other);
    const std::optional<engine::ParentLink>& parent = job.parent;
    if (!parent || job.number == 0) continue;
    jobs_.want(parent->job);
    children_.want(*parent);
    children_.want_number(*parent, job.number);
  }
}

void BatchWriter::want(const engine::DefinitionEdit& edit) {
  for (const engine::StoredDefinition& row : edit.rows) {
    if (row.key.kind == engine::DefinitionKind::schedule) settings_.want(row.key);
  }
  for (const engine::PolicyEdit& policy : edit.policies) permits_.want_policy(policy.owner);
  for (const engine::SubscriptionEdit& subscription : edit.subscriptions) want(subscription);
}

void BatchWriter::want(const engine::ScheduleFiring& firing) {
  settings_.want(firing.schedule);
  for (const NewJob& job : firing.jobs) want(job);
}

}  // namespace stepd::storage::postgres
