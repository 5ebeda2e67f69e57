#include "host/features/erasure/erasure.hpp"

#include <algorithm>
#include <utility>

#include "host/features/doctor/upkeep.hpp"
#include "host/features/posting.hpp"

namespace stepd::http {

Erasure::Erasure(runtime::Host& host, const ApiSettings& settings, DataSubject subject)
    : host_(host),
      settings_(settings),
      subject_(std::move(subject)),
      graph_(*settings.links, host.reader(), subject_) {}

bool Erasure::plan_more() {
  if (graph_.read_more()) return true;
  plan_ = plan_erasure(graph_);
  return false;
}

bool Erasure::erase_more() {
  if (!std::exchange(has_begun_, true)) claim_job_files();
  if (erase_portion()) return true;
  write([this](storage::Eraser& store, engine::Epoch epoch) {
    are_files_wiped_ = store.wipe_files(epoch);
  });
  delete_job_files();
  return false;
}

/// Returns false once nothing is left, not even the bodies of the last job.
bool Erasure::erase_portion() {
  constexpr std::size_t rows_max = 200;
  const auto is_state = [this](std::size_t at) {
    return at < plan_.erased.size() && plan_.erased[at]->id.kind == storage::RecordKind::state;
  };
  std::vector<storage::RecordId> portion;
  for (std::size_t at = next_, rows = 0; at < plan_.erased.size() && rows < rows_max; ++at) {
    if (is_state(at) != is_state(next_)) break;
    portion.push_back(plan_.erased[at]->id);
    rows += 1 + plan_.erased[at]->recipients.size();
  }
  storage::ErasureProgress progress;
  if (is_state(next_)) {
    progress = erase_states(portion);
  } else {
    write([&](storage::Eraser& store, engine::Epoch epoch) {
      progress = store.erase(epoch, portion);
    });
  }
  for (const storage::RecordId kept : progress.kept) {
    plan_.unsettled.push_back(&graph_.nodes().at(kept));
    std::erase(plan_.erased, plan_.unsettled.back());
  }
  const std::size_t erased = progress.done - progress.kept.size();
  next_ += erased;
  *settings_.erased_records += erased;
  return !portion.empty() || !progress.was_clean;
}

/// A state that a request has changed since it was read is kept, like other work in progress.
storage::ErasureProgress Erasure::erase_states(std::span<const storage::RecordId> states) {
  std::vector<engine::Posting> deletions;
  deletions.reserve(states.size());
  for (const storage::RecordId id : states) {
    const RecordNode& node = graph_.nodes().at(id);
    const std::size_t slash = node.name.find('/');
    deletions.emplace_back(engine::StateWrite{.tenant = subject_.tenant,
                                              .saga = node.name.substr(0, slash),
                                              .correlation = node.name.substr(slash + 1),
                                              .version = node.version});
  }
  std::vector<storage::EventResult> results;
  write([&](storage::Eraser& store, engine::Epoch epoch) {
    results = store.erase_states(epoch, deletions);
  });
  storage::ErasureProgress progress{.done = states.size()};
  for (std::size_t at = 0; at < states.size(); ++at) {
    if (std::holds_alternative<storage::NothingThere>(results.at(at))) {
      progress.kept.push_back(states[at]);
    }
  }
  return progress;
}

void Erasure::claim_job_files() {
  JobFiles* files = settings_.job_files;
  if (files == nullptr) return;
  for (const RecordNode* node : plan_.erased) {
    if (node->id.kind == storage::RecordKind::job) first_ids_.insert(node->first_id);
  }
  files->claim_jobs(subject_.tenant, first_ids_);
  // The exports go before the records, because a repeated erasure would not find them.
  JobFiles::FirstIds ended = first_ids_;
  for (const RecordNode* node : plan_.unsettled) ended.erase(node->first_id);
  if (const std::string trouble = files->erase_exports(subject_.tenant, ended); !trouble.empty()) {
    refuse(500, "files_not_deleted", "the records are not erased, because stepd " + trouble);
  }
}

/// The erasure of a whole tenant includes the folders that earlier jobs have left.
void Erasure::delete_job_files() {
  if (settings_.job_files == nullptr || settings_.upkeep == nullptr) return;
  const std::string trouble = subject_.is_tenant() && !subject_.until
                                  ? settings_.upkeep->delete_job_files(subject_.tenant)
                                  : settings_.job_files->delete_jobs(subject_.tenant, first_ids_);
  if (trouble.empty()) return;
  refuse(500, "files_not_deleted", "the records are erased, but stepd " + trouble);
}

void Erasure::write(const ApiSettings::ErasureWork& work) {
  if (const auto trouble = settings_.with_eraser(work)) {
    throw Refusal(not_stored(host_, "the erasure has stopped, and can be repeated: " + *trouble));
  }
}

}  // namespace stepd::http
