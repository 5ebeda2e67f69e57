#pragma once

#include <boost/describe.hpp>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace rows {

enum class Format : std::uint8_t { csv, json, jsonl };
BOOST_DESCRIBE_ENUM(Format, csv, json, jsonl)

/// What happens to a CSV row that does not fit its header.
enum class Ragged : std::uint8_t { refuse, pad, skip };
BOOST_DESCRIBE_ENUM(Ragged, refuse, pad, skip)

enum class CellType : std::uint8_t { text, number, boolean, date };
BOOST_DESCRIBE_ENUM(CellType, text, number, boolean, date)

enum class DateOrder : std::uint8_t { day_first, month_first };
BOOST_DESCRIBE_ENUM(DateOrder, day_first, month_first)

/// The arguments that apply only to CSV.
struct CsvOptions {
  std::optional<std::string> delimiter{};
  std::optional<std::string> quote{};
  std::optional<bool> trim{};
  std::optional<std::uint32_t> skip_lines{};
  std::optional<std::vector<std::string>> header{};
  std::optional<Ragged> ragged{};
  std::optional<std::vector<std::string>> nulls{};
  std::optional<std::map<std::string, CellType>> types{};
  friend bool operator==(const CsvOptions&, const CsvOptions&) = default;
};
BOOST_DESCRIBE_STRUCT(CsvOptions, (),
                      (delimiter, quote, trim, skip_lines, header, ragged, nulls, types))

/// The arguments that say how to read a file. None has a declared default, because stepd would
/// store it in the job.
struct Options : CsvOptions {
  std::optional<Format> format{};
  std::optional<std::string> encoding{};
  std::optional<std::string> list{};  // This JSON Pointer names the list in a JSON document.
  std::optional<std::string> decimal_mark{};
  std::optional<DateOrder> date_order{};
  friend bool operator==(const Options&, const Options&) = default;
};
BOOST_DESCRIBE_STRUCT(Options, (CsvOptions), (format, encoding, list, decimal_mark, date_order))

}  // namespace rows
