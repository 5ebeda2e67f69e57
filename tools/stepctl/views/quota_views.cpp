#include "tools/stepctl/views/quota_views.hpp"

#include <cstdint>
#include <string>

#include "tools/stepctl/terminal/table.hpp"

namespace stepd::stepctl {
namespace {

/// Returns "3/8", or "3" without a quota, or "-" if nothing is counted.
Cell quota_cell(const json::object& tenant, const std::string& field) {
  const std::string used = text_at(tenant, field);
  const std::string max = text_at(tenant, field + "_max");
  if (max.empty()) return {used.empty() ? "-" : used, Tone::dim};
  const bool is_reached = number_at(tenant, field) >= number_at(tenant, field + "_max");
  return is_reached ? Cell{used + "/" + max, Tone::warn} : Cell{used + "/" + max};
}

/// Returns "2 priority, 40 unsettled_jobs", or "-".
Cell refusals_cell(const json::object& tenant) {
  const json::value* refused = tenant.if_contains("refused");
  std::string text;
  if (refused != nullptr && refused->is_object()) {
    for (const auto& each : refused->get_object()) {
      const std::int64_t count = number_at(refused->get_object(), each.key());
      if (count == 0) continue;
      text.append(text.empty() ? "" : ", ").append(std::to_string(count)).append(" ");
      text.append(each.key());
    }
  }
  return text.empty() ? Cell{"-", Tone::dim} : Cell{text, Tone::warn};
}

}  // namespace

ExitCode view_quotas(const Session& session, const Answered& answered) {
  Table table({"TENANT", "CALLS", "UNSETTLED JOBS", "CONNECTIONS", "MAX PRIORITY", "REFUSED"});
  std::string names;
  for (const json::value& entry : list_at(answered.document, "tenants")) {
    if (!entry.is_object()) continue;
    const json::object& tenant = entry.get_object();
    const std::string priority = text_at(tenant, "priority_max");
    names += text_at(tenant, "name") + "\n";
    table.add({{text_at(tenant, "name")},
               quota_cell(tenant, "calls"),
               quota_cell(tenant, "unsettled_jobs"),
               quota_cell(tenant, "connections"),
               priority.empty() ? Cell{"-", Tone::dim} : Cell{priority},
               refusals_cell(tenant)});
  }
  session.output.print(session.output.quiet() ? names : table.text(session.output.out()));
  const std::string next = text_at(answered.document, "next");
  if (!next.empty()) session.output.note("there are more: --limit N, or --after " + next + "\n");
  return ExitCode::done;
}

}  // namespace stepd::stepctl
