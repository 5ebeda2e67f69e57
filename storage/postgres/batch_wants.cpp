#include "storage/postgres/batch_writer.hpp"

/// The part of BatchWriter that foresees what `Exchange` will ask for. It only saves round trips.
namespace stepd::storage::postgres {

void BatchWriter::want(const NewJob& job) {
  if (job.key) jobs_.want_key(job.tenant, job.key->key);
  if (job.permits) permits_.want(job.id, *job.permits);
  if (!job.derivation) return;
  derivations_.want(*job.derivation);
  if (job.derivation->kind == engine::Origin::Kind::rerun) {
    letters_.want_dead_letters(job.derivation->origin);
  }
}

void BatchWriter::want(const Change& change) {
  jobs_.want(change.job);
  letters_.want(change);
  if (change.permits) permits_.want(change.job, *change.permits);
  if (!change.hears_letters && !(change.waits.empty() && change.taken.empty())) {
    events_.want_given(change.job);
  }
  for (const engine::StepWait& said : change.waits) {
    const bool had_none = change.hears_letters && (said.is_new || !change.taken.empty());
    if (!had_none) waits_.want(change.job, said.step);
    if (said.children) children_.want_brood(change.job, said.step);
  }
  for (const SentMessage& message : change.messages) want(message);
  for (const NewJob& child : change.children) {
    want(child);
    if (!child.parent) continue;
    children_.want(*child.parent);
    children_.want_brood(child.parent->job, child.parent->step);
  }
  for (const engine::StepIndex step : change.cancelled_children) {
    children_.want_brood(change.job, step);
  }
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
  if (change.hears_letters) return letters_.want_next_letters(change);
  for (const engine::StepWait& said : change.waits) {
    if (!said.key.empty()) events_.want_first(change.job, said.key);
  }
}

void BatchWriter::want(const std::string& tenant, const engine::Delivery& to) {
  letters_.want(tenant, to);
  if (to.job) want(*to.job);
  if (to.once) settings_.want(engine::Subscription{tenant, to.subscriber, to.hears});
  if (to.bad_arguments && to.bad_arguments->fault) want(*to.bad_arguments->fault);
}

void BatchWriter::want(const SentEvent& event) {
  events_.want(event.tenant, event.id);
  waits_.want_first(event);
  if (event.job) jobs_.want(*event.job);
}

void BatchWriter::want(const SentMessage& message) {
  letters_.want_message(message.tenant, message.id);
  for (const engine::Delivery& to : message.deliveries) want(message.tenant, to);
}

void BatchWriter::want(const engine::Redelivery& redelivery) {
  letters_.want_letter(redelivery.letter);
  if (redelivery.to) want(redelivery.tenant, *redelivery.to);
}

void BatchWriter::want(const engine::SubscriptionEdit& edit) {
  if (edit.ends) settings_.want(edit.subscription);
}

void BatchWriter::want(const engine::JobImport& import) {
  for (const engine::ImportedJob& job : import.jobs) {
    jobs_.want(job.id);
    is_busy_.want(job.id);
    for (const JobId other : job.refers_to) jobs_.want(other);
    if (!job.parent || job.number == 0) continue;
    jobs_.want(job.parent->job);
    children_.want(*job.parent);
    children_.want_number(*job.parent, job.number);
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
