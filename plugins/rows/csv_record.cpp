#include "plugins/rows/csv_record.hpp"

#include <algorithm>

namespace rows {
namespace {

/// This is the number of columns in Excel.
constexpr std::size_t cells_max = 16'384;

void skip_spaces(TextFile& file, const Dialect& dialect) {
  while (dialect.delimiter != ' ' && file.peek() == ' ') file.skip(1);
}

}  // namespace

std::string_view trimmed(std::string_view text) {
  text.remove_prefix(std::min(text.find_first_not_of(" \t"), text.size()));
  return text.substr(0, text.find_last_not_of(" \t") + 1);
}

bool CsvRecord::read(TextFile& file, const Dialect& dialect) {
  text_.clear();
  cells_.clear();
  line_ = file.line();
  if (file.peek() == TextFile::end) return false;
  do {
    if (cells_.size() == cells_max) file.refuse(line_, "the row has over 16,384 cells: use fewer");
    const bool follows_space = dialect.trims && file.peek() == ' ';
    if (follows_space) skip_spaces(file, dialect);
    const bool is_quoted = dialect.quote && file.take(*dialect.quote);
    if (is_quoted) {
      read_quoted(file, *dialect.quote);
      skip_spaces(file, dialect);
    } else {
      read_plain(file, dialect);
    }
    cells_.push_back({text_.size(), is_quoted, follows_space});
  } while (file.take(dialect.delimiter));
  if (!file.take_line_end().empty() || file.peek() == TextFile::end) return true;
  file.refuse(line_,
              "text follows a closing quote: double the quotes inside the cell, or set quote to "
              "\"\" if the file quotes no cells");
}

void CsvRecord::read_plain(TextFile& file, const Dialect& dialect) {
  const std::size_t start = text_.size();
  append_until(file, dialect.delimiter);
  while (dialect.trims && text_.size() > start && text_.back() == ' ') text_.pop_back();
}

void CsvRecord::read_quoted(TextFile& file, char quote) {
  while (true) {
    append_until(file, quote);
    if (file.peek() == TextFile::end) {
      file.refuse(line_,
                  "a quote is never closed: close it, or set quote to \"\" if the file quotes no "
                  "cells");
    }
    if (!file.take(quote)) {
      text_ += file.take_line_end();
    } else if (file.take(quote)) {
      text_ += quote;
    } else {
      return;
    }
  }
}

void CsvRecord::append_until(TextFile& file, char stop) {
  while (true) {
    const std::string_view rest = file.rest();
    const char* const start = rest.data();
    const char* const end = start + rest.size();
    const char* at = start;
    while (at != end && *at != stop && *at != '\n' && *at != '\r') ++at;
    text_.append(start, static_cast<std::size_t>(at - start));
    file.skip(static_cast<std::size_t>(at - start));
    if (text_.size() > row_bytes_max) {
      file.refuse(line_, "the row is over 4 MiB: look for a quote that is not closed");
    }
    if (at != end || rest.empty()) return;
  }
}

bool CsvRecord::is_blank_from(std::size_t first) const {
  if (first >= size()) return true;
  return text_.find_first_not_of(" \t", first == 0 ? 0 : cells_[first - 1].end) == text_.npos;
}

bool CsvRecord::is_blank() const {
  return is_blank_from(0) && std::ranges::none_of(cells_, &Extent::is_quoted);
}

}  // namespace rows
