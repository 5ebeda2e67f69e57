#include "tools/stepctl/views/quota_views.hpp"

#include <cstdint>
#include <string>

#include "tools/stepctl/views/definition_lists.hpp"

namespace stepd::stepctl {
namespace {

/// Returns "3/8", or "3" without a quota, or "-" if nothing is counted.
Cell quota_cell(std::optional<std::int64_t> used, std::optional<std::int64_t> max) {
  if (!used) return {"-", Tone::dim};
  if (!max) return {std::to_string(*used), Tone::dim};
  return {std::to_string(*used) + "/" + std::to_string(*max),
          *used >= *max ? Tone::warn : Tone::plain};
}

/// Returns "2 priority, 40 unsettled_jobs", or "-".
Cell refusals_cell(const api::QuotaPageTenantRefused& refused) {
  std::string text;
  for (const auto& [count, quota] : {std::pair{refused.priority, "priority"},
                                     {refused.unsettled_jobs, "unsettled_jobs"},
                                     {refused.connections, "connections"}}) {
    if (count != 0) append_part(text, std::to_string(count) + " " + quota);
  }
  return text.empty() ? Cell{"-", Tone::dim} : Cell{text, Tone::warn};
}

}  // namespace

ExitCode view_quotas(const Session& session, const Answered& answered) {
  const auto page = answered.as<api::QuotaPage>();
  Table table({"TENANT", "CALLS", "UNSETTLED JOBS", "CONNECTIONS", "MAX PRIORITY", "REFUSED"});
  std::string names;
  for (const auto& tenant : page.tenants) {
    names += tenant.name + "\n";
    table.add(
        {{tenant.name},
         quota_cell(tenant.calls, tenant.calls_max),
         quota_cell(tenant.unsettled_jobs, tenant.unsettled_jobs_max),
         quota_cell(tenant.connections, tenant.connections_max),
         tenant.priority_max ? Cell{std::to_string(*tenant.priority_max)} : Cell{"-", Tone::dim},
         refusals_cell(tenant.refused)});
  }
  session.output.print(session.output.quiet() ? names : table.text(session.output.out()));
  if (page.next) session.output.note("there are more: --limit N, or --after " + *page.next + "\n");
  return ExitCode::done;
}

}  // namespace stepd::stepctl
