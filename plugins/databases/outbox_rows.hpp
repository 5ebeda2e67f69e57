#pragma once

#include <array>
#include <boost/describe.hpp>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <stepd/outbox.hpp>
#include <string>
#include <string_view>

#include "plugins/databases/connection.hpp"

/// The table `stepd_outbox` of one database: see <stepd/outbox.hpp>.
namespace databases {

/// Names a row. The number alone could be another's after the database was restored.
struct RowName {
  std::int64_t number = 0;
  std::optional<std::string> id{};  // nothing: it is no id that a message could have
  friend bool operator==(const RowName&, const RowName&) = default;
};
BOOST_DESCRIBE_STRUCT(RowName, (), (number, id))

struct OutboxRow {
  RowName name{};
  std::string label{};  // names it in messages; unique in its table
  std::string message_id{};
  // Empty where the row says nothing, and all of them where it is larger than any may be.
  std::string kind{};
  std::string type{};
  std::string correlation{};
  std::string content{};  // JSON, or that in base64
};

inline constexpr std::size_t outbox_rows_max = 500;
inline constexpr std::size_t outbox_id_max = 200;
/// Of all columns of a row.
inline constexpr std::int64_t outbox_row_bytes_max = stepd::detail::outbox_content_max + 5'000;
inline constexpr std::array<std::string_view, 4> outbox_texts{"kind", "type", "correlation",
                                                              "content"};

/// How many of the first rows one call can publish, by their column `size`.
[[nodiscard]] std::size_t rows_that_fit(const Answer& sizes);
/// Reads the columns of `outbox_texts`, and leaves the other fields empty.
[[nodiscard]] OutboxRow outbox_row_in(const boost::json::object& columns);

}  // namespace databases
