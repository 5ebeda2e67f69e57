#include "storage/postgres/derivations.hpp"

#include <algorithm>

namespace stepd::storage::postgres {
namespace {

constexpr std::string_view insert_derived_sql =
    "INSERT INTO derived (origin, request, kind, job, content) SELECT * FROM unnest($*)";

constexpr std::string_view insert_reliance_sql =
    "INSERT INTO reliance (origin, job) SELECT * FROM unnest($*) ON CONFLICT DO NOTHING";

constexpr std::string_view copy_compensation_blobs_sql = R"(
  INSERT INTO step_blob (job, step, phase, kind, key, bytes)
  SELECT $2, step, phase, kind, key, bytes FROM step_blob WHERE job = $1 AND phase = $3)";

constexpr Lookup derived_by_origin{"origin", "request, kind, job, content",
                                   "FROM derived WHERE origin = wanted.origin"};

constexpr Lookup relying_by_origin{"origin", "job", "FROM reliance WHERE origin = wanted.origin"};

}  // namespace

Derivations::Derivations(RowBuffer& buffer, JobRows& jobs)
    : buffer_(buffer),
      jobs_(jobs),
      insert_derived_(buffer, insert_derived_sql),
      insert_reliance_(buffer, insert_reliance_sql),
      derived_(buffer, derived_by_origin,
               [this](JobId, std::vector<Derived>& all, const Row& row) {
                 Derived& made = all.emplace_back();
                 row.read(1, made.request, made.kind, made.job, made.content.bytes);
                 if (made.kind == engine::Origin::Kind::undo) want_job(made.job);
               }),
      relying_(buffer, relying_by_origin, [this](JobId, std::set<JobId>& all, const Row& row) {
        want_job(*all.insert(row.get<JobId>(1)).first);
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

std::optional<Underivable> Derivations::objection(const engine::Derivation& from) {
  using Why = Underivable::Why;
  for (const Derived& made : derived_.get(from.origin)) {
    if (made.request != from.request_id) continue;
    return Underivable{Why::asked_before, made.job, made.kind, made.content};
  }
  const JobRow* origin = jobs_.find(from.origin);
  if (origin == nullptr) return Underivable{Why::gone, from.origin};
  if (origin->imported_at) return Underivable{Why::imported, from.origin};
  if (from.kind == engine::Origin::Kind::undo) {
    if (auto by = undone(from.origin)) return by;
    if (const auto relying = relying_on(from.origin)) return Underivable{Why::relied_on, *relying};
  }
  for (const JobId id : from.relies_on) {
    const JobRow* job = jobs_.find(id);
    if (job == nullptr || job->imported_at) return Underivable{Why::gone, id};
    if (from.goes_on) continue;
    if (auto by = undone(id)) return by;
  }
  return std::nullopt;
}

const Derivations::Derived* Derivations::first_of_kind(JobId origin, engine::Origin::Kind kind) {
  const std::vector<Derived>& all = derived_.get(origin);
  const auto found = std::ranges::find(all, kind, &Derived::kind);
  return found == all.end() ? nullptr : &*found;
}

/// It names the last undo, where failed ones were resumed.
std::optional<Underivable> Derivations::undone(JobId origin) {
  JobId last = origin;
  while (const Derived* undo = first_of_kind(last, engine::Origin::Kind::undo)) last = undo->job;
  if (last == origin) return std::nullopt;
  const JobRow* undo = jobs_.find(last);
  return Underivable{.why = Underivable::Why::undone,
                     .job = last,
                     .failed = undo != nullptr && undo->head.word == engine::JobWord::failed};
}

std::optional<JobId> Derivations::relying_on(JobId origin) {
  for (const JobId id : relying_.get(origin)) {
    const JobRow* job = jobs_.find(id);
    if (job == nullptr) continue;
    const bool counts = !job->head.settled_at || job->head.word == engine::JobWord::succeeded;
    if (counts && first_of_kind(id, engine::Origin::Kind::undo) == nullptr) return id;
  }
  return std::nullopt;
}

const std::string& Derivations::definition_of(const NewJob& job) {
  if (!job.derivation || job.derivation->later_definition.empty()) return job.definition;
  const Derived* earlier = first_of_kind(job.derivation->origin, engine::Origin::Kind::rerun);
  return earlier != nullptr ? job.derivation->later_definition : job.definition;
}

void Derivations::insert(JobId made, const engine::Derivation& from) {
  derived_.get(from.origin).push_back({from.request_id, from.kind, made, from.content});
  insert_derived_.add(from.origin, from.request_id, from.kind, made, from.content.bytes);
  for (const JobId origin : from.relies_on) {
    insert_reliance_.add(origin, made);
    if (std::set<JobId>* relying = relying_.peek(origin)) relying->insert(made);
  }
  if (!from.goes_on) return;
  buffer_.flush().send(std::string(copy_compensation_blobs_sql), from.origin, made,
                       engine::Phase::compensate);
}

}  // namespace stepd::storage::postgres
