#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "plugins/databases/connection.hpp"
#include "plugins/rows/row_writer.hpp"

namespace databases {

/// Passes a query's rows to a writer, which it borrows. It also throws SqlError.
class RowFile final : public RowSink {
 public:
  explicit RowFile(rows::RowWriter& writer) : writer_{writer} {}

  void set_columns(const std::vector<std::string_view>& names) override;
  void add(const boost::json::value& cell) override;

 private:
  rows::RowWriter& writer_;
  std::vector<std::string> columns_;
  std::size_t cells_ = 0;
};

}  // namespace databases
