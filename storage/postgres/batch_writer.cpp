#include "storage/postgres/batch_writer.hpp"

#include <algorithm>
#include <array>
#include <variant>

#include "storage/postgres/job_loading.hpp"
#include "storage/storable.hpp"

namespace stepd::storage::postgres {

BatchResult BatchWriter::write(std::span<const NewJob> submits, std::span<const Change> changes,
                               std::span<const Posting> postings) {
  for (const NewJob& job : submits) want(job);
  for (const Change& change : changes) want(change);
  for (const Posting& posting : postings) {
    std::visit([this](const auto& one) { want(one); }, posting);
  }
  buffer_.fetch();

  Exchange exchange{*this, letters_};
  BatchResult result;
  result.submits.reserve(submits.size());
  result.changes.reserve(changes.size());
  for (const NewJob& job : submits) {
    result.submits.push_back(submit(job));
    if (std::holds_alternative<Committed>(result.submits.back())) exchange.accepted(job);
  }
  for (const Change& change : changes) want_more(change);
  for (const Change& change : changes) result.changes.push_back(apply(change, exchange));
  for (const Posting& posting : postings) {
    if (std::holds_alternative<engine::JobImport>(posting)) is_busy_.refresh();
    result.postings.push_back(exchange.post(posting));
  }
  exchange.tell(result);
  buffer_.flush();
  return result;
}

bool BatchWriter::open_bundle(engine::EventNumber up_to) {
  const bool is_opened = Exchange(*this, letters_).open_bundle(up_to);
  buffer_.flush();
  return is_opened;
}

SubmitResult BatchWriter::submit(const NewJob& job) {
  if (job.derivation) {
    if (auto objection = derivations_.objection(*job.derivation)) return *std::move(objection);
  }
  if (auto duplicate = jobs_.duplicate_of(job)) return *std::move(duplicate);
  require_storable(job);
  jobs_.insert(job, derivations_.definition_of(job));
  if (job.derivation || job.outermost) removal_.refresh();
  if (!job.derivation) return Committed{};

  const engine::Derivation& from = *job.derivation;
  const bool is_rerun = from.kind == engine::Origin::Kind::rerun;
  if (is_rerun && !job.key) jobs_.share_key(from.origin, job.id);
  derivations_.insert(job.id, from);
  if (is_rerun) {
    letters_.revive(from.origin, job.id);
    jobs_.clear_attention(from.origin);
  }
  return Committed{};
}

ChangeResult BatchWriter::apply(const Change& change, Exchange& exchange) {
  const JobRow* job = jobs_.find(change.job);
  if (job == nullptr || jobs_.is_held_elsewhere(*job)) return Conflict{};
  if (change.row != 0 && change.row != job->last_row + 1) return Conflict{};
  if (!exchange.allows(change)) return Conflict{};
  require_storable(change, std::max(job->last_row, change.row));
  if (change.remove) return removal_.remove_unless_referred(change.job, change.at);
  if (job->head.settled_at && change.head && !change.head->settled_at) removal_.refresh();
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
  if (job == nullptr || job->tenant != event.tenant) return EventUndeliverable{.settled = false};
  if (job->head.settled_at) return EventUndeliverable{.settled = true};
  return std::nullopt;
}

/// They are about to be woken.
std::vector<JobId> BatchWriter::unsettled(JobId parent, engine::StepIndex step) {
  std::vector<JobId> children = children_.unsettled(parent, step);
  for (const JobId child : children) jobs_.want(child);
  return children;
}

std::optional<LoadedJob> BatchWriter::load(JobId job) {
  if (jobs_.find(job) == nullptr) return std::nullopt;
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

}  // namespace stepd::storage::postgres
