#pragma once

#include <boost/json/object.hpp>
#include <string>
#include <string_view>

#include "host/features/dtm/dtm_service.hpp"

/// DTM's calls for operators, which it serves over HTTP only. `query` is that of the request's URL.
/// Those that change something need the role `operate`, and write to the audit. All throw Refusal.
namespace stepd::http {

[[nodiscard]] boost::json::object dtm_all(const Scope& scope, std::string_view query);
[[nodiscard]] boost::json::object dtm_query_kv(const Scope& scope, std::string_view query);
[[nodiscard]] boost::json::object dtm_scan_kv(const Scope& scope, std::string_view query);

[[nodiscard]] DtmOutcome dtm_force_stop(const Scope& scope, const std::string& gid);
void dtm_reset_next_cron_time(const Scope& scope, const std::string& gid);
[[nodiscard]] boost::json::object dtm_reset_cron_time(const Scope& scope, std::string_view query);

}  // namespace stepd::http
