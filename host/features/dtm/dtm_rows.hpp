#pragma once

#include <boost/json/object.hpp>
#include <optional>
#include <string>
#include <vector>

#include "host/features/dtm/dtm_state.hpp"

/// A transaction as the rows of DTM's tables, which `query` and `all` show.
namespace stepd::http {

/// One operation of a branch.
struct DtmRow {
  std::string branch_id{};
  std::string op{};
  std::string url{};
  std::string payload{};  // bytes
  std::string status = "prepared";
  engine::TimePoint created{};
  std::optional<engine::TimePoint> finished{};
};

[[nodiscard]] std::vector<DtmRow> dtm_rows_of(const Scope& scope, const DtmState& state);

/// The transaction's own row, without steps and payloads. Empty fields are left out.
[[nodiscard]] boost::json::object dtm_facts_of(const DtmState& state);

/// The answer to `query`: `transaction` and `branches`.
[[nodiscard]] boost::json::object dtm_query(const Scope& scope, const std::string& gid);

}  // namespace stepd::http
