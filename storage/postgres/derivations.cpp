#include "storage/postgres/derivations.hpp"

#include <string>

namespace stepd::storage::postgres {
namespace {

constexpr std::string_view insert_derived_sql =
    "INSERT INTO derived (origin, request, kind, job, content) SELECT * FROM unnest($*)";

constexpr std::string_view insert_reliance_sql =
    "INSERT INTO reliance (origin, job) SELECT * FROM unnest($*) ON CONFLICT DO NOTHING";

constexpr std::string_view copy_compensation_blobs_sql = R"(
  INSERT INTO step_blob (job, step, phase, kind, key, bytes, checksum)
  SELECT $2, step, phase, kind, key, bytes, checksum FROM step_blob WHERE job = $1 AND phase = $3)";

constexpr std::string_view move_events_sql = R"(
  UPDATE event SET addressee = new.rerun FROM unnest($*) AS new (origin, rerun)
  WHERE addressee = ANY(ARRAY[new.origin]) AND addressee IS NOT NULL AND given_to IS NULL)";

constexpr Lookup derived_by_origin{"origin", "request, kind, job, content",
                                   "FROM derived WHERE origin = wanted.origin"};

constexpr Lookup relying_by_origin{"origin", "job", "FROM reliance WHERE origin = wanted.origin"};

constexpr Lookup jobs_above{
    "id", "(SELECT parent FROM job WHERE id = wanted.id),",
    "(SELECT origin FROM derived WHERE job = wanted.id AND kind = 1 LIMIT 1)"};

}  // namespace

Derivations::Derivations(RowBuffer& buffer, JobRows& jobs)
    : buffer_(buffer),
      jobs_(jobs),
      insert_derived_(buffer, insert_derived_sql),
      insert_reliance_(buffer, insert_reliance_sql),
      delete_derived_(buffer, "DELETE FROM derived WHERE origin = ANY($1)"),
      move_events_(buffer, move_events_sql),
      derived_(buffer, derived_by_origin,
               [this](JobId, std::vector<DerivedRow>& all, const Row& row) {
                 DerivedRow& made = all.emplace_back();
                 row.read(1, made.request, made.kind, made.job, made.content.bytes);
                 jobs_.want(made.job);
                 if (made.kind == engine::Origin::Kind::undo) derived_.want(made.job);
               }),
      relying_(buffer, relying_by_origin,
               [this](JobId, std::set<JobId>& all, const Row& row) {
                 want_job(*all.insert(row.get<JobId>(1)).first);
               }),
      undone_(buffer, jobs_above, [this](JobId, std::optional<JobId>& origin, const Row& row) {
        std::optional<JobId> parent;
        row.read(1, parent, origin);
        if (parent) want_with_links(*parent);
        if (origin) want_with_links(*origin);
      }) {}

void Derivations::want_job(JobId id) {
  jobs_.want(id);
  derived_.want(id);
}

void Derivations::want(const engine::Derivation& from) {
  want_job(from.origin);
  for (const JobId id : from.relies_on) want_job(id);
  if (from.kind == engine::Origin::Kind::undo) relying_.want(from.origin);
}

void Derivations::want_with_links(JobId id) {
  want_job(id);
  relying_.want(id);
  undone_.want(id);
}

std::optional<JobOutline> Derivations::outline(JobId id) {
  const JobRow* job = jobs_.find(id);
  if (job == nullptr) return std::nullopt;
  return JobOutline{job->head.word, job->head.settled_at,       job->imported_at,
                    job->parent,    job->outermost.has_value(), job->head.attention};
}

std::vector<JobId> Derivations::relying_on(JobId origin) {
  const std::set<JobId>& relying = relying_.get(origin);
  return {relying.begin(), relying.end()};
}

void Derivations::insert(const NewJob& job) {
  jobs_.insert(job);
  if (!job.derivation) return;
  const engine::Derivation& from = *job.derivation;
  derived_.get(from.origin).push_back({from.request_id, from.kind, job.id, from.content});
  if (from.kind == engine::Origin::Kind::undo) undone_.forget(job.id);
  insert_derived_.add(from.origin, from.request_id, from.kind, job.id, from.content.bytes);
  for (const JobId origin : from.relies_on) {
    insert_reliance_.add(origin, job.id);
    if (std::set<JobId>* relying = relying_.peek(origin)) relying->insert(job.id);
  }
}

void Derivations::copy_compensation_blobs(JobId origin, JobId undo) {
  buffer_.flush().send(std::string(copy_compensation_blobs_sql), origin, undo,
                       engine::Phase::compensate);
}

void Derivations::remove_derived(JobId origin) {
  std::vector<DerivedRow>& all = derived_.get(origin);
  if (!all.empty()) delete_derived_.add(origin);
  for (const DerivedRow& made : all) {
    if (made.kind == engine::Origin::Kind::undo) undone_.put(made.job, std::nullopt);
  }
  all.clear();
}

}  // namespace stepd::storage::postgres
