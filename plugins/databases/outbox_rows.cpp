#include "plugins/databases/outbox_rows.hpp"

namespace databases {
namespace {

/// Of all rows of a call: less than an Answer takes.
constexpr std::int64_t bytes_max = 900'000;
/// Of a row's number, its id and its columns' names.
constexpr std::int64_t overhead = 100 + 4 * std::int64_t{outbox_id_max};

}  // namespace

std::size_t rows_that_fit(const Answer& sizes) {
  std::size_t count = 0;
  std::int64_t bytes = 0;
  for (const auto& row : sizes.rows) {
    const auto size = row.at("size").to_number<std::int64_t>();
    bytes += overhead + (size > outbox_row_bytes_max ? 0 : size);
    if (bytes > bytes_max && count != 0) break;
    ++count;
  }
  return count;
}

OutboxRow outbox_row_in(const boost::json::object& columns) {
  return {.kind = text_in(columns, "kind"),
          .type = text_in(columns, "type"),
          .correlation = text_in(columns, "correlation"),
          .content = text_in(columns, "content")};
}

}  // namespace databases
