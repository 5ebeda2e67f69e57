#include <algorithm>
#include <iterator>
#include <utility>

#include "host/core/runtime/live_host.hpp"
#include "host/core/values/job_values.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"

/// The host's part in storing large values (Z2).
namespace stepd::runtime {

void LiveHost::store_pieces(std::span<const engine::NewPieces> pieces) {
  if (pieces.empty()) return;
  if (const auto obstacle = write_obstacle()) {
    throw storage::StoreError(storage::StoreError::Kind::away, *obstacle);
  }
  value_writer_.write(pieces);
}

void LiveHost::cut_large_values(std::span<JobOffer> offers) {
  std::vector<engine::NewPieces> pieces;
  for (JobOffer& offer : offers) {
    if (!engine::is_large_value(offer.encoded) || !values::has_large_values(*offer.definition)) {
      continue;
    }
    std::string().swap(offer.encoded);
    auto job = std::make_shared<engine::JobDefinition>(*offer.definition);
    values::PartReader parts(at_.reader, job->tenant);
    values::JobCutter cutter(large_values_, parts, job->tenant);
    cutter.cut(*job);
    // The store refuses a job whose pieces are missing, should its key be free after all.
    const bool is_repeated =
        offer.key && at_.reader.job_of_key(job->tenant, *offer.key, at_.clock.now().wall);
    if (!is_repeated) std::ranges::move(cutter.take_pieces(), std::back_inserter(pieces));
    offer.encoded = engine::encode(*job);
    offer.definition = std::move(job);
  }
  store_pieces(pieces);
}

void LiveHost::ended(std::vector<engine::CallReported> reports) {
  if (at_.progress != nullptr) at_.progress->remove_own(reports);
  const auto is_ready = [](const engine::CallReported& report) { return !report.outcome.cutter; };
  const auto first_large = std::ranges::find_if_not(reports, is_ready);
  const auto large = std::stable_partition(first_large, reports.end(), is_ready);
  for (engine::CallReported& report : std::span(large, reports.end())) {
    value_writer_.store_and_report(std::move(report));
  }
  inbox_.put([&](EngineMail& mail) {
    std::move(reports.begin(), large, std::back_inserter(mail.events));
  });
}

ValueWriter::Surroundings LiveHost::surroundings_of_value_writer() {
  return {
      .reader = at_.reader,
      .commit = [this](std::span<const storage::Piece> pieces) { committer_->keep_pieces(pieces); },
      .report =
          [this](engine::CallReported report) {
            inbox_.put([&](EngineMail& mail) { mail.events.emplace_back(std::move(report)); });
          }};
}

}  // namespace stepd::runtime
