#include <algorithm>

#include "model/checksum.hpp"
#include "model/codec.hpp"
#include "model/flow.hpp"
#include "storage/exchange.hpp"
#include "storage/storable.hpp"

/// Settled jobs from an export (R3), once for all backends.
namespace stepd::storage {
namespace {

bool has_same_entries(const engine::StoredRow& kept, const engine::StoredRow& exported) {
  return kept.number == exported.number && kept.at == exported.at &&
         engine::decode_entries(kept.entries) == engine::decode_entries(exported.entries);
}

/// An export may have written a record again, in a later format. An exported body also has the
/// values that it shares with its siblings in its own definition (B5).
bool is_same_job(const LoadedJob& kept, const engine::ImportedJob& exported) try {
  if (kept.tenant != exported.tenant) return false;
  if (kept.definition == exported.definition && kept.rows == exported.rows) return true;
  if (engine::is_damaged(kept.shared_values.view())) return false;
  engine::JobDefinition whole = engine::decode_definition(kept.definition);
  if (!kept.shared_values.empty()) {
    engine::add_outer_values(whole, kept.shared_values.view());
    whole.shares_values = false;
  }
  return whole == engine::decode_definition(exported.definition) &&
         std::ranges::equal(kept.rows, exported.rows, has_same_entries);
} catch (const engine::UnreadableRecord&) {
  return false;
}

}  // namespace

EventResult Exchange::record(const engine::JobImport& asked) {
  JobsImported result;
  for (const engine::ImportedJob& job : asked.jobs) {
    const Imported fate = store(job, asked.at);
    result.jobs.push_back(fate);
    // Also for a repeat, whose parent may have been imported since. A job that ran here keeps its
    // own list of children.
    const bool is_there = fate == Imported::stored || fate == Imported::repeated;
    if (!is_there || !job.parent || job.number == 0) continue;
    const engine::ParentLink& parent = *job.parent;
    if (!rows_.is_imported(parent.job) || rows_.tenant_of(parent.job) != job.tenant) continue;
    link_owners(owners_, parent.job, job.outcome.output.view());
    rows_.add_settled(parent.job, {.step = parent.step,
                                   .key = parent.key,
                                   .job = job.id,
                                   .number = job.number,
                                   .outcome = job.outcome});
  }
  return result;
}

Imported Exchange::store(const engine::ImportedJob& job, TimePoint now) {
  require_storable(job);
  if (const auto kept = rows_.load(job.id)) {
    return is_same_job(*kept, job) ? Imported::repeated : Imported::id_taken;
  }
  if (rows_.is_busy(job.id)) return Imported::id_busy;
  const auto is_foreign = [&](JobId other) {
    return rows_.tenant_of(other).value_or(job.tenant) != job.tenant;
  };
  if (std::ranges::any_of(job.refers_to, is_foreign)) return Imported::foreign_link;
  rows_.insert(job, now);
  require_owners(owners_, job.id, job.tenant, job.definition);
  for (const engine::StoredRow& row : job.rows) {
    require_owners(owners_, job.id, job.tenant, row.entries);
  }
  for (const engine::ChildCounts& counts : job.children) rows_.write(job.id, {.counts = counts});
  return Imported::stored;
}

}  // namespace stepd::storage
