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
  std::vector<storage::RecordId> portion;
  for (std::size_t at = next_, rows = 0; at < plan_.erased.size() && rows < rows_max; ++at) {
    portion.push_back(plan_.erased[at]->id);
    rows += 1 + plan_.erased[at]->recipients.size();
  }
  storage::ErasureProgress progress;
  write(
      [&](storage::Eraser& store, engine::Epoch epoch) { progress = store.erase(epoch, portion); });
  for (const storage::RecordId kept : progress.kept) {
    plan_.unsettled.push_back(&graph_.nodes().at(kept));
    std::erase(plan_.erased, plan_.unsettled.back());
  }
  const std::size_t erased = progress.done - progress.kept.size();
  next_ += erased;
  *settings_.erased_records += erased;
  return !portion.empty() || !progress.was_clean;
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
