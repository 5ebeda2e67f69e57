#include <boost/describe.hpp>
#include <chrono>
#include <memory>
#include <stepd/plugin.hpp>
#include <utility>

#include "plugins/files/storable_json.hpp"
#include "plugins/rows/row_index.hpp"
#include "plugins/rows/write_rows.hpp"

namespace rows {

struct Settings {
  std::string files{};  // This folder has a subfolder for each tenant.
  std::optional<std::int64_t> file_bytes_max{};
};
BOOST_DESCRIBE_STRUCT(Settings, (), (files, file_bytes_max))

/// What the calls of the plugin share. Its description and each call's object own it.
struct Shared {
  Settings settings;
  IndexCache indexes;
};

struct PageRequest : Options {
  std::string file;
  std::optional<std::uint32_t> from;
  std::optional<std::uint32_t> rows;
};
BOOST_DESCRIBE_STRUCT(PageRequest, (Options), (file, from, rows))

struct Page {
  std::vector<stepd::JsonText> rows;
  std::optional<std::int64_t> next;  // It is null after the last row.
  std::int64_t total = 0;
};
BOOST_DESCRIBE_STRUCT(Page, (), (rows, next, total))

namespace {

/// Without `rows`, a page leaves room for what a loop derives from it.
constexpr std::uint32_t usual_rows_max = 1'000;
constexpr std::size_t usual_bytes_max = std::size_t{256} * 1024;

[[noreturn]] void refuse_page(const TextFile& file, std::int64_t line) {
  throw stepd::Refused{"output_refused",
                       file.place(line) +
                           ": the page that ends here is larger or deeper than a step's output "
                           "may be: ask for fewer rows, or load the file with an SQL step"};
}

[[nodiscard]] std::vector<stepd::JsonText> read_rows(const TextFile& file, RowReader& reader,
                                                     std::optional<std::uint32_t> count) {
  std::vector<stepd::JsonText> rows;
  std::size_t bytes = 0;
  while (rows.size() < count.value_or(usual_rows_max) && reader.next()) {
    auto row = files::storable_json(reader.json());
    if (!row) refuse_page(file, reader.line());
    bytes += row->text().size();
    if (!count && !rows.empty() && bytes > usual_bytes_max) break;
    if (bytes > row_bytes_max) refuse_page(file, reader.line());
    rows.push_back(*std::move(row));
  }
  return rows;
}

}  // namespace

class ReadPage : public stepd::Step<PageRequest, Page> {
 public:
  explicit ReadPage(std::shared_ptr<Shared> shared) : shared_{std::move(shared)} {}

  Page execute(stepd::Context& context, const PageRequest& request) try {
    const files::TenantFolder folder{shared_->settings.files, context};
    TextFile file{context, folder, request.file, request.encoding};
    const auto reader = open_rows(file, request);
    auto index = shared_->indexes.find(file, request);
    if (!index) {
      index = std::make_shared<const RowIndex>(*reader);
      shared_->indexes.add(file, request, index);
    }
    Page page{.rows = {}, .next = {}, .total = index->total()};
    const std::int64_t from = request.from.value_or(0);
    if (from == 0) log_skipped(context, file, index->skipped());
    if (from >= page.total) return page;
    index->seek(*reader, from);
    page.rows = read_rows(file, *reader, request.rows);
    const std::int64_t next = from + std::ssize(page.rows);
    if (next < page.total) page.next = next;
    if (!context.takes_output(page)) refuse_page(file, reader->line());
    return page;
  } catch (const files::FileError& error) {
    throw stepd::Retry{"file_error", error.what()};
  }

 private:
  std::shared_ptr<Shared> shared_;
};

struct Written {
  WrittenFile file;
};
BOOST_DESCRIBE_STRUCT(Written, (), (file))

class Write : public stepd::Step<WriteRequest, Written> {
 public:
  explicit Write(std::shared_ptr<Shared> shared) : shared_{std::move(shared)} {}

  Written execute(stepd::Context& context, const WriteRequest& request) try {
    RowWriter writer{context,
                     {shared_->settings.files, context},
                     {request.file, request.format, request.byte_order_mark.value_or(false)},
                     shared_->settings.file_bytes_max};
    write_rows(writer, request);
    return {writer.commit()};
  } catch (const files::FileError& error) {
    files::throw_answer(error);
  }

 private:
  std::shared_ptr<Shared> shared_;
};

}  // namespace rows

STEPD_PLUGIN("file_rows", "0.1.1", plugin) {
  const auto shared = std::make_shared<rows::Shared>();
  plugin.on_init<rows::Settings>(
      [shared](const rows::Settings& settings) { shared->settings = settings; });
  plugin.step<rows::ReadPage>("file_rows.read", shared)
      .title("Read a page of a file's rows")
      .description("The file is CSV, JSON lines or a JSON list. Pass next as from to read on.")
      .timeout(std::chrono::minutes{5})
      .read_only();
  plugin.step<rows::Write>("file_rows.write", shared)
      .title("Write rows to a file")
      .description("The file is CSV or JSON lines. A row is an object, or a list with columns.");
}
