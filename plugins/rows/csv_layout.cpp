#include "plugins/rows/csv_layout.hpp"

#include <algorithm>
#include <format>
#include <ranges>
#include <span>
#include <stepd/outcome.hpp>
#include <tuple>
#include <vector>

namespace rows {
namespace {

constexpr std::string_view usual_delimiters = "\t,;|";
constexpr std::size_t sampled_rows_max = 50;
constexpr std::size_t title_rows_max = 10;

/// What the layout depends on in a row that is not blank.
struct SampledRow {
  TextFile::Position start{};
  std::size_t cells = 0;
  bool has_one_text = false;  // Only its first cell is filled.
  bool precedes_blank = false;
  bool is_like_prose = false;     // A space follows its first delimiter.
  std::vector<bool> is_figure{};  // These say for each cell whether it is like a number or a date.
  std::string first_text{};
};

/// The result of reading the first rows with one delimiter.
struct Trial {
  char delimiter = ',';
  SampledRow first{};
  SampledRow header{};
  bool is_regular = false;      // All sampled rows have as many cells as the header.
  bool is_title_clear = false;  // What stands above the header cannot be the table's start.

  [[nodiscard]] bool fits() const { return is_regular && is_title_clear; }
};

[[nodiscard]] char one_character(const std::string& text, const std::string& option) {
  if (text.size() == 1 && text != "\n" && text != "\r") return text.front();
  throw stepd::Refused{"bad_field",
                       option + " must be one ASCII character: write a tab as \"\\t\""};
}

[[nodiscard]] bool is_figure(std::string_view cell) {
  return !cell.empty() && cell.find_first_not_of("0123456789+-.,:/ ") == std::string_view::npos;
}

/// A row that cannot be read ends the sample, and counts as one without cells.
[[nodiscard]] std::vector<SampledRow> sample(TextFile& file, const Dialect& dialect) {
  std::vector<SampledRow> found;
  CsvRecord record;
  try {
    for (auto start = file.position();
         found.size() < sampled_rows_max && record.read(file, dialect); start = file.position()) {
      if (!record.is_blank()) {
        found.push_back({.start = start,
                         .cells = record.size(),
                         .has_one_text = record.is_blank_from(1),
                         .first_text = excerpt(record[0])});
        found.back().is_like_prose = record.size() > 1 && record.follows_space(1);
        for (std::size_t at = 0; at < record.size(); ++at) {
          found.back().is_figure.push_back(is_figure(record[at]));
        }
      } else if (!found.empty()) {
        found.back().precedes_blank = true;
      }
    }
  } catch (const stepd::Refused&) {
    found.emplace_back();
  }
  return found;
}

/// A title has one text, or a blank row parts it from a wider table, as in "Sales, March".
[[nodiscard]] bool begins_with_title(std::span<const SampledRow> sampled) {
  if (sampled[0].has_one_text) return true;
  return sampled[0].precedes_blank && sampled.size() > 2 && sampled[1].cells > sampled[0].cells &&
         sampled[2].cells == sampled[1].cells;
}

/// The header has no figure, and stands above a column of figures. So it is not one of the rows.
[[nodiscard]] bool names_figures(std::span<const SampledRow> table) {
  if (std::ranges::contains(table[0].is_figure, true)) return false;
  return std::ranges::any_of(std::views::iota(std::size_t{0}, table[0].cells), [&](std::size_t at) {
    const auto has_figure = [at](const SampledRow& row) {
      return at < row.cells && row.is_figure[at];
    };
    return 2 * static_cast<std::size_t>(std::ranges::count_if(table, has_figure)) >= table.size();
  });
}

/// The other reading takes the first line for the header, as "Name" is above "Smith, Ann". It is
/// ruled out by a blank row that parts only the title from the table. Above three or more columns,
/// it is also ruled out by a spreadsheet's padding, or by a header of another kind than its rows.
[[nodiscard]] bool is_clearly_title(std::span<const SampledRow> title,
                                    std::span<const SampledRow> table) {
  if (table.size() < 2) return false;
  const bool is_padded = title[0].cells > 1 && !std::ranges::contains(table[0].is_figure, true);
  if (title.back().precedes_blank && !table[0].precedes_blank) {
    return is_padded || names_figures(table) ||
           (title.back().has_one_text && table.size() > title.size());
  }
  return table[0].cells > 2 && (is_padded || (names_figures(table) && !table[0].is_like_prose));
}

/// Returns nothing if the delimiter gives no table of several columns.
[[nodiscard]] std::optional<Trial> try_dialect(TextFile& file, const Dialect& dialect,
                                               const CsvOptions& options) {
  const std::vector<SampledRow> sampled = sample(file, dialect);
  std::span<const SampledRow> table{sampled};
  const std::size_t titles_max = options.skip_lines || options.header ? 0 : title_rows_max;
  for (std::size_t count = 0; count < titles_max && !table.empty(); ++count) {
    if (!begins_with_title(table)) break;
    table = table.subspan(1);
  }
  const auto title = std::span{sampled}.first(sampled.size() - table.size());
  if (table.empty() || table[0].cells < 2 || (!title.empty() && table[0].has_one_text)) return {};
  const std::size_t width = options.header ? options.header->size() : table[0].cells;
  const auto fits = [width](const SampledRow& row) { return row.cells == width; };
  return Trial{.delimiter = dialect.delimiter,
               .first = sampled[0],
               .header = table[0],
               .is_regular = std::ranges::all_of(table, fits),
               .is_title_clear = title.empty() || is_clearly_title(title, table)};
}

/// Orders the trials from the best to the worst, and refuses the file if the best is in doubt.
[[nodiscard]] Trial best_of(std::vector<Trial> trials, const TextFile& file) {
  std::ranges::sort(trials, {}, [](const Trial& trial) {
    return std::tuple{!trial.fits(), trial.header.start.line, trial.delimiter != '\t',
                      -static_cast<std::int64_t>(trial.header.cells), trial.delimiter};
  });
  const Trial& best = trials.front();
  const std::int64_t line = best.header.start.line;
  if (!best.is_title_clear) {
    file.refuse(line, std::format("the header may be this line, whose {} cells begin with {}, or "
                                  "line {}, which begins with {}. For "
                                  "this line, set skip_lines to {}. For the other, set {}",
                                  best.header.cells, best.header.first_text, best.first.start.line,
                                  best.first.first_text, line - 1,
                                  best.first.cells > 1
                                      ? std::format("skip_lines to {}", best.first.start.line - 1)
                                      : "delimiter to a character that the file lacks"));
  }
  if (trials.size() > 1 && trials[1].fits() && trials[1].header.start.line == line &&
      best.delimiter != '\t') {
    file.refuse(line, std::string{"both \""} + best.delimiter + "\" and \"" + trials[1].delimiter +
                          "\" split the rows evenly: set delimiter");
  }
  return best;
}

/// Excel takes the delimiter from a first line such as "sep=;".
[[nodiscard]] std::optional<char> take_sep_line(TextFile& file) {
  const std::string_view start = file.rest();
  if (!start.starts_with("sep=") || start.find_first_of("\r\n") != 5) return std::nullopt;
  const char delimiter = start[4];
  file.skip_line();
  return delimiter;
}

/// A header such as "name, price" shows that the spaces are not part of the cells.
[[nodiscard]] bool has_space_after_delimiter(TextFile& file, const Dialect& dialect) {
  const TextFile::Position start = file.position();
  CsvRecord first;
  bool has_space = false;
  while (first.read(file, dialect) && first.is_blank()) continue;
  for (std::size_t at = 1; at < first.size() && (at == 1 || has_space); ++at) {
    has_space = !first.is_quoted(at) && first[at].starts_with(' ');
  }
  file.seek(start);
  return has_space;
}

}  // namespace

Layout find_layout(TextFile& file, const CsvOptions& options) {
  Dialect dialect;
  if (options.quote) {
    dialect.quote.reset();
    if (!options.quote->empty()) dialect.quote = one_character(*options.quote, "quote");
  }
  std::optional<char> stated = take_sep_line(file);
  if (options.delimiter) stated = one_character(*options.delimiter, "delimiter");
  while (file.line() <= options.skip_lines.value_or(0) && file.peek() != TextFile::end) {
    file.skip_line();
  }
  const TextFile::Position start = file.position();
  std::vector<Trial> trials;
  for (const char delimiter : stated ? std::string_view{&*stated, 1} : usual_delimiters) {
    const Dialect tried{delimiter, dialect.quote, options.trim.value_or(true)};
    if (const auto trial = try_dialect(file, tried, options)) trials.push_back(*trial);
    file.seek(start);
  }
  dialect.delimiter = stated.value_or(',');
  if (!trials.empty()) {
    const Trial best = best_of(std::move(trials), file);
    dialect.delimiter = best.delimiter;
    file.seek(best.header.start);
  }
  dialect.trims =
      options.trim ? *options.trim : !options.header && has_space_after_delimiter(file, dialect);
  return {dialect, file.line() - start.line};
}

}  // namespace rows
