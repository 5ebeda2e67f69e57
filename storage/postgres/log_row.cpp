#include "storage/postgres/log_row.hpp"

#include <algorithm>
#include <string>
#include <string_view>

/// News is lists, each after its length: due times, mail, journal rows and, if there are any,
/// marked jobs and backlogs. A later version may append more. Numbers are zig-zag varints, and a
/// job is the difference to the one before it.
namespace stepd::storage::postgres {
namespace {

class NewsWriter {
 public:
  template <class T>
  void number(const T& value) {
    const std::int64_t whole = to_integer(value);
    auto rest = (static_cast<std::uint64_t>(whole) << 1U) ^ (whole < 0 ? ~0ULL : 0ULL);
    for (; rest >= 0x80U; rest >>= 7U) bytes_.push_back(static_cast<char>(rest | 0x80U));
    bytes_.push_back(static_cast<char>(rest));
  }
  void text(std::string_view value) {
    number(value.size());
    bytes_.append(value);
  }
  void job(JobId id) { number(id.value - std::exchange(last_, id).value); }
  [[nodiscard]] std::string take() { return std::move(bytes_); }

 private:
  std::string bytes_;
  JobId last_{};
};

class NewsReader {
 public:
  explicit NewsReader(std::string_view bytes) : rest_(bytes) {}

  template <class T>
  [[nodiscard]] T number() {
    std::uint64_t bits = 0;
    for (unsigned shift = 0; shift < 64; shift += 7) {
      const auto byte = static_cast<std::uint8_t>(take(1).front());
      bits |= std::uint64_t{byte & 0x7fU} << shift;
      if (byte < 0x80U) break;
    }
    return from_integer<T>(static_cast<std::int64_t>((bits >> 1U) ^ (0 - (bits & 1U))));
  }
  [[nodiscard]] std::string text() { return std::string(take(number<std::size_t>())); }
  [[nodiscard]] bool is_at_end() const { return rest_.empty(); }
  [[nodiscard]] JobId job() {
    last_ += number<std::uint64_t>();
    return from_integer<JobId>(static_cast<std::int64_t>(last_));
  }

 private:
  [[nodiscard]] std::string_view take(std::size_t count) {
    if (count > rest_.size()) {
      throw StoreError(StoreError::Kind::damaged,
                       "a row of the table commit_log is damaged: its news ends too early. Start "
                       "stepd again, and check the database if this recurs");
    }
    return std::exchange(rest_, rest_.substr(count)).substr(0, count);
  }

  std::string_view rest_;
  std::uint64_t last_ = 0;
};

std::string encode_news(const LogNews& news) {
  NewsWriter out;
  out.number(news.due.size());
  for (const auto& [group, at] : news.due) {
    out.text(group.tenant);
    out.number(group.priority);
    out.number(group.target);
    out.number(at);
  }
  out.number(news.mail.size());
  for (const JobId job : news.mail) out.job(job);
  out.number(news.rows.size());
  for (const auto& [job, row] : news.rows) {
    out.job(job);
    out.number(row);
  }
  if (news.marked.empty() && news.backlogs.empty()) return out.take();
  out.number(news.marked.size());
  for (const JobId job : news.marked) out.job(job);
  out.number(news.backlogs.size());
  for (const auto& [group, ranges] : news.backlogs) {
    out.text(group.type);
    out.text(group.tenant);
    out.number(group.priority);
    out.number(ranges.all().size());
    for (const IdRange& range : ranges.all()) {
      out.job(range.first);
      out.job(range.last);
    }
  }
  return out.take();
}

LogNews decode_news(std::string_view bytes) {
  NewsReader in(bytes);
  LogNews news;
  for (auto left = in.number<std::size_t>(); left != 0; --left) {
    ClaimGroup group{in.text(), in.number<std::int32_t>(), in.number<std::uint64_t>()};
    news.note_due(std::move(group), in.number<TimePoint>());
  }
  for (auto left = in.number<std::size_t>(); left != 0; --left) news.mail.push_back(in.job());
  for (auto left = in.number<std::size_t>(); left != 0; --left) {
    const JobId job = in.job();
    news.rows.emplace_back(job, in.number<std::uint64_t>());
  }
  if (in.is_at_end()) return news;
  for (auto left = in.number<std::size_t>(); left != 0; --left) news.marked.push_back(in.job());
  if (in.is_at_end()) return news;
  for (auto groups = in.number<std::size_t>(); groups != 0; --groups) {
    IdRanges& ranges = news.backlogs[{in.text(), in.text(), in.number<std::int32_t>()}];
    for (auto left = in.number<std::size_t>(); left != 0; --left) ranges.add({in.job(), in.job()});
  }
  return news;
}

}  // namespace

LogRow read_log_row(const Row& row) {
  LogRow read;
  Totals& totals = read.totals;
  std::vector<std::int64_t> counts;
  std::optional<std::string_view> news;
  row.read(0, read.place.number, read.place.epoch, read.place.server, read.ordinal, counts,
           totals.last_number, totals.highest_id, totals.definitions_revision,
           totals.settings_revision, news);
  std::copy_n(counts.begin(), std::min(counts.size(), Totals::words), totals.jobs.begin());
  if (news) read.news = decode_news(*news);
  return read;
}

void insert_log_row(Connection& connection, const LogRow& row) {
  const Totals& totals = row.totals;
  connection.send(std::string("INSERT INTO commit_log (") + log_columns +
                      ") VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10)",
                  row.place.number, row.place.epoch, row.place.server, row.ordinal, totals.jobs,
                  totals.last_number, totals.highest_id, totals.definitions_revision,
                  totals.settings_revision,
                  row.news ? std::optional(encode_news(*row.news)) : std::nullopt);
}

}  // namespace stepd::storage::postgres
