#include "storage/retention.hpp"

#include <algorithm>

namespace stepd::storage {
namespace {

/// The retention of an imported job begins with its import (R3). A job that asks for attention
/// waits for a person.
bool has_expired(const JobOutline& job, const Expiry& expiry) {
  if (!job.settled_at || job.is_body || job.needs_attention) return false;
  const bool has_succeeded = job.word == engine::JobWord::succeeded;
  return job.imported_at.value_or(*job.settled_at) <
         (has_succeeded ? expiry.succeeded_before : expiry.unsuccessful_before);
}

}  // namespace

std::optional<Referred> JobRetention::remove(JobId id, TimePoint at) {
  const auto job = rows_.outline(id);
  if (job && job->is_body && job->parent && rows_.outline(*job->parent)) {
    return Referred{*job->parent, true};
  }
  if (const auto by = referrer(id)) return Referred{*by};
  erase(id, at);
  return std::nullopt;
}

std::size_t JobRetention::expire(const Expiry& expiry, std::span<const JobId> candidates,
                                 std::size_t limit) {
  std::size_t removed = 0;
  for (const JobId id : candidates) {
    if (removed == limit || !removal_.has_room()) break;
    const auto job = rows_.outline(id);
    if (!job || !has_expired(*job, expiry) || is_needed(id)) continue;
    erase(id, {});
    ++removed;
  }
  return removed;
}

std::size_t JobRetention::remove_bodies(std::size_t limit) {
  std::size_t done = 0;
  while (done < limit && removal_.has_room()) {
    const std::vector<JobId> orphans = removal_.orphans(limit - done);
    if (orphans.empty()) break;
    for (auto id = orphans.begin(); id != orphans.end() && removal_.has_room(); ++id, ++done) {
      const auto job = rows_.outline(*id);
      if (job && job->settled_at && !is_needed(*id)) {
        erase(*id, {});
      } else {
        removal_.make_ordinary(*id);
      }
    }
  }
  return done;
}

bool JobRetention::is_unsettled(JobId id) {
  const auto job = rows_.outline(id);
  return job && !job->settled_at;
}

/// An unsettled job for whose sake this one stays. Above a job are its parent and the job that it
/// undoes, and so on upwards; each of them may still undo it or ask how it ended. It stays for
/// those, and for the jobs that are derived from it or from them, or that rely on their outcomes.
std::optional<JobId> JobRetention::referrer(JobId id) {
  std::vector<JobId> above{id};
  for (std::size_t next = 0; next < above.size(); ++next) {
    const JobId one = above[next];
    const auto job = rows_.outline(one);
    if (one != id && job && !job->settled_at) return one;
    for (const DerivedRow& made : rows_.derived(one)) {
      if (is_unsettled(made.job)) return made.job;
    }
    for (const JobId relying : rows_.relying_on(one)) {
      if (is_unsettled(relying)) return relying;
    }
    for (const auto& higher : {job ? job->parent : std::nullopt, rows_.undone_by(one)}) {
      if (higher && std::ranges::find(above, *higher) == above.end()) above.push_back(*higher);
    }
  }
  return std::nullopt;
}

/// An undo of the body's parent may come at any time, and has to know how this undo ended (F7).
/// That no longer holds for a body that is about to follow a removed job above it.
bool JobRetention::undoes_kept_body(JobId id) {
  for (auto origin = rows_.undone_by(id); origin; origin = rows_.undone_by(*origin)) {
    auto job = rows_.outline(*origin);
    if (!job || !job->is_body) continue;
    while (job && job->is_body && job->parent) job = rows_.outline(*job->parent);
    if (job) return true;
  }
  return false;
}

/// The last undo of a job must be found for as long as that job exists. So the rows that lead on
/// from a removed undo stay, and go with the job that it undoes.
void JobRetention::erase(JobId id, TimePoint at) {
  removal_.remove(id, at);
  if (rows_.undone_by(id)) return;
  for (std::optional<JobId> gone = id; gone && !rows_.outline(*gone);) {
    const JobId origin = *gone;
    gone = first_undo(rows_, origin);
    rows_.remove_derived(origin);
  }
}

}  // namespace stepd::storage
