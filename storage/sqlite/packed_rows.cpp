#include "storage/sqlite/packed_rows.hpp"

#include <endian.h>

#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <cstring>

#include "model/checksum.hpp"
#include "storage/sqlite/job_columns.hpp"

namespace stepd::storage::sqlite {
namespace {

constexpr std::size_t number_bytes = 8;
constexpr std::size_t numbers = 4;

std::uint64_t number_at(std::string_view bytes, std::size_t place) {
  std::uint64_t number = 0;
  std::memcpy(&number, bytes.data() + (place * number_bytes), number_bytes);
  return le64toh(number);
}

[[noreturn]] void refuse_torn() {
  throw StoreError{
      StoreError::Kind::damaged,
      "journal rows packed in stepd.db end in the middle of one: stop stepd, keep a copy "
      "of the file, and put back a backup"};
}

}  // namespace

void pack(const PackedRow& row, std::string& into) {
  const std::array<std::uint64_t, numbers> head{
      htole64(static_cast<std::uint64_t>(row.job.value)), htole64(row.number),
      htole64(static_cast<std::uint64_t>(column(row.at))), htole64(row.entries.size())};
  const auto bytes = std::bit_cast<std::array<char, sizeof head>>(head);
  into.append(bytes.data(), bytes.size()).append(row.entries);
}

std::optional<PackedRow> PackedRows::next() {
  if (rest_.empty()) return std::nullopt;
  if (rest_.size() < numbers * number_bytes) refuse_torn();
  PackedRow row{.job = {static_cast<std::int64_t>(number_at(rest_, 0))},
                .number = number_at(rest_, 1),
                .at = time_of(static_cast<std::int64_t>(number_at(rest_, 2)))};
  const std::uint64_t size = number_at(rest_, 3);
  rest_.remove_prefix(numbers * number_bytes);
  if (rest_.size() < size) refuse_torn();
  row.entries = rest_.substr(0, size);
  rest_.remove_prefix(size);
  return row;
}

std::uint64_t last_in(std::string_view value) {
  std::vector<engine::StoredRow> rows;
  unpack_last_rows(value, 0, rows);
  return rows.empty() ? 0 : rows.back().number;
}

void unpack_last_rows(std::string_view value, std::uint64_t after,
                      std::vector<engine::StoredRow>& rows) try {
  PackedRows packed{value};
  while (const auto row = packed.next()) {
    if (after != 0 && row->number <= after) continue;
    rows.push_back({row->number, row->at, std::string(row->entries)});
  }
} catch (const StoreError&) {
  const std::uint64_t last = rows.empty() ? after : rows.back().number;
  rows.push_back({last + 1, {}, std::string(engine::seal_mark)});
}

void unpack(std::string_view value, JobId job, std::uint64_t after,
            std::vector<engine::StoredRow>& rows) {
  PackedRows packed{value};
  while (const auto row = packed.next()) {
    if (row->job != job || row->number <= after) continue;
    rows.push_back({row->number, row->at, std::string(row->entries)});
  }
}

}  // namespace stepd::storage::sqlite
