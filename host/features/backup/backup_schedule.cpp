#include "host/features/backup/backup_schedule.hpp"

#include "base/time/span.hpp"
#include "host/features/access/audit.hpp"
#include "host/features/doctor/finding_texts.hpp"
#include "storage/store.hpp"

namespace stepd::daemon {
namespace {

/// Backups by hand state no interval, and do not end the schedule.
engine::Duration stated_interval(const std::vector<storage::AuditRow>& confirmations) {
  constexpr std::string_view field = "every=";
  for (const storage::AuditRow& row : confirmations) {
    const std::string_view details = row.deed.details;
    if (!details.starts_with(field)) continue;
    return text::parse_span(details.substr(field.size())).value_or(engine::Duration{});
  }
  return {};
}

}  // namespace

std::vector<http::Finding> overdue_backup(storage::AccessStore& audit, engine::TimePoint now) try {
  constexpr std::size_t confirmations_read = 50;
  const auto confirmations =
      audit.deeds({.verb = "confirm_backup", .outcome = access::outcome_done}, confirmations_read);
  const engine::Duration every = stated_interval(confirmations);
  if (every == engine::Duration{}) return {};
  const engine::TimePoint last = confirmations.front().at;
  if (now - last <= every + every / 2) return {};
  return {finding_of("backup", found::backup_overdue,
                     {{"every", text::to_text(every)}, {"time", to_the_minute(last)}})};
} catch (const storage::StoreError&) {
  return {};  // The status must still answer, and the doctor reports a damaged audit log.
}

}  // namespace stepd::daemon
