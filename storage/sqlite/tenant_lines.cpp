#include "storage/sqlite/tenant_lines.hpp"

#include <algorithm>

#include "storage/sqlite/job_columns.hpp"

namespace stepd::storage::sqlite {
namespace {

// One look into each index.
constexpr std::string_view select_next_tenant = R"sql(
SELECT coalesce(min(name), '') FROM (
  SELECT min(tenant) AS name FROM job INDEXED BY job_tenant
    WHERE tenant <> 'default' AND tenant > ?1
  UNION ALL SELECT min(tenant) FROM message WHERE tenant > ?1
  UNION ALL SELECT min(tenant) FROM event WHERE tenant > ?1
  UNION ALL SELECT min(tenant) FROM instance_state WHERE tenant > ?1
  UNION ALL SELECT min(tenant) FROM definition WHERE tenant > ?1 AND deleted_at IS NULL
    AND kind IN ('workflow', 'subscription', 'queue', 'schedule', 'webhook')
  UNION ALL SELECT 'default' WHERE 'default' > ?1))sql";

// NOLINTNEXTLINE(bugprone-throwing-static-initialization): only without memory
const std::string of_flagged_jobs =
    "count(DISTINCT coalesce((SELECT outermost FROM body_job WHERE body_job.job = job.id), id)) "
    "FROM job INDEXED BY job_flagged WHERE (attention = 1 OR needs <> '') AND attention = 1";

// Reason 2: it waits for its saga's instance.
constexpr std::string_view select_dead_counts = R"sql(
SELECT tenant, reason = 2, letters FROM dead_count WHERE letters > 0)sql";

constexpr std::string_view select_oldest_flagged = R"sql(
SELECT min(id) FROM job INDEXED BY job_flagged
WHERE (attention = 1 OR needs <> '') AND attention = 1)sql";

constexpr std::string_view select_oldest_dead = R"sql(
SELECT died_at FROM letter INDEXED BY letter_died WHERE state = 3 AND reason <> 2
ORDER BY died_at LIMIT 1)sql";

std::uint64_t count_in(const Rows& found, int place) {
  return static_cast<std::uint64_t>(found.integer(place));
}

void add_letters(TenantLine& line, const Rows& found) {
  (found.integer(1) != 0 ? line.early_letters : line.dead_letters) += count_in(found, 2);
}

/// Null if the tenant is not on this page.
TenantLine* line_named(std::vector<TenantLine>& lines, const std::string& name) {
  const auto found = std::ranges::lower_bound(lines, name, {}, &TenantLine::name);
  return found != lines.end() && found->name == name ? &*found : nullptr;
}

}  // namespace

TenantLines::TenantLines(Database& database)
    : next_(database, select_next_tenant),
      attention_(database, "SELECT tenant, " + of_flagged_jobs + " GROUP BY tenant"),
      all_attention_(database, "SELECT " + of_flagged_jobs),
      letters_(database, select_dead_counts),
      oldest_attention_(database, select_oldest_flagged),
      oldest_letter_(database, select_oldest_dead) {}

std::vector<TenantLine> TenantLines::page(const std::string& after, std::size_t limit) {
  std::vector<TenantLine> lines;
  for (std::string last = after; lines.size() < limit; last = lines.back().name) {
    Rows found = next_.query(last);
    if (!found.next() || found.view(0).empty()) break;
    lines.push_back({.name = found.bytes(0)});
  }
  for (Rows found = attention_.query(); found.next();) {
    if (TenantLine* line = line_named(lines, found.bytes(0))) line->attention = count_in(found, 1);
  }
  for (Rows found = letters_.query(); found.next();) {
    if (TenantLine* line = line_named(lines, found.bytes(0))) add_letters(*line, found);
  }
  return lines;
}

TenantLine TenantLines::total() {
  TenantLine all;
  if (Rows found = all_attention_.query(); found.next()) all.attention = count_in(found, 0);
  for (Rows found = letters_.query(); found.next();) add_letters(all, found);
  return all;
}

std::optional<JobId> TenantLines::oldest_attention() {
  Rows found = oldest_attention_.query();
  const auto id = found.next() ? found.maybe_integer(0) : std::nullopt;
  return id ? std::optional(JobId{*id}) : std::nullopt;
}

std::optional<TimePoint> TenantLines::oldest_dead_letter_at() {
  Rows found = oldest_letter_.query();
  return found.next() ? time_of(found.maybe_integer(0)) : std::nullopt;
}

}  // namespace stepd::storage::sqlite
