#include <algorithm>
#include <charconv>
#include <deque>
#include <iterator>
#include <map>
#include <memory>
#include <optional>
#include <utility>

#include "base/http/text.hpp"
#include "host/core/rules/why.hpp"
#include "host/features/jobs/explain/body_trouble.hpp"
#include "host/features/jobs/explain/job_values.hpp"
#include "host/features/jobs/logs/stream_reader.hpp"
#include "host/features/jobs/news_mailbox.hpp"
#include "host/features/jobs/render.hpp"
#include "host/features/routes.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"
#include "model/names.hpp"

namespace stepd::http {
namespace {

/// Says how far a client has read. Its text is the id of an event: `ROW`, or `ROW.CHUNK`.
struct Cursor {
  std::uint64_t row = 0;
  std::optional<std::uint64_t> chunk{};  // Only a client that has asked for chunks has this.
};

/// One event of the stream. Raw line ends in JSON stand between its tokens only, and would end the
/// field.
std::string event_text(std::string_view type, Cursor id, std::string json) {
  for (char& character : json) {
    if (character == '\n' || character == '\r') character = ' ';
  }
  std::string text = "event: ";
  text += type;
  if (id.row != 0 || id.chunk) text += "\nid: " + std::to_string(id.row);
  if (id.chunk) text += '.' + std::to_string(*id.chunk);
  text += "\ndata: ";
  text += json;
  text += "\n\n";
  return text;
}

struct Row {
  std::uint64_t number = 0;
  engine::TimePoint at{};
  const std::vector<engine::Entry>& entries;
};

/// Returns an event's data. A stream of all jobs gives `job`, which becomes the first field.
std::string event_data(const auto& fields, std::optional<engine::JobId> job) {
  std::string text = api::to_json(fields);
  if (job) text.insert(1, R"("job":")" + engine::to_text(*job) + R"(",)");
  return text;
}

std::string journal_event(const Row& row, const StepIds& steps, std::optional<engine::JobId> job,
                          std::optional<std::uint64_t> chunk = {}) {
  return event_text("journal", {row.number, chunk},
                    event_data(shown_row(row.number, row.at, row.entries, steps), job));
}

std::string progress_event(const runtime::JobNews& news, std::optional<engine::JobId> job,
                           const StepInTree& place = {}) {
  const api::Progress progress{.step = place.path.empty() ? news.step : place.outer_step,
                               .path = unless_empty(place.path),
                               .permille = news.permille,
                               .note = news.note};
  return event_text("progress", {}, event_data(progress, job));
}

std::string chunk_event(const StreamReader::Event& event, std::string_view path, Cursor id) {
  const api::Chunk chunk{.job = engine::to_text(event.of.job),
                         .step = event.of.step,
                         .path = std::string(path.empty() ? event.of.step : path),
                         .phase = std::string(engine::name_of(event.of.phase)),
                         .attempt = event.of.attempt,
                         .call = event.call,
                         .index = event.index,
                         .data = api::Json(std::string(event.json))};
  return event_text(event.type, id, api::to_json(chunk));
}

const engine::Settled* settled_in(const std::vector<engine::Entry>& entries) {
  for (const engine::Entry& entry : entries) {
    if (const auto* settled = std::get_if<engine::Settled>(&entry)) return settled;
  }
  return nullptr;
}

constexpr std::size_t piece_bytes = std::size_t{64} << 10U;

/// What both kinds of stream have: the news that has not been sent yet, and a heartbeat.
class NewsIntake {
 public:
  explicit NewsIntake(const Scope& scope)
      : hub_(scope.news), heartbeat_(scope.settings.heartbeat) {}

  /// Subscribes on the first call, and returns true then. `job` absent: to all jobs.
  bool begin(std::optional<engine::JobId> job, const Waker& wake) {
    if (subscription_) return false;
    mailbox_ = std::make_unique<NewsMailbox>(wake);
    subscription_ = hub_.subscribe(
        job, [this](const std::shared_ptr<SharedNews>& shared) { mailbox_->post(shared); });
    beat_at_ = Clock::now() + heartbeat_;
    return true;
  }

  /// Null: there is none. Dropped news is reported after the news that came with it.
  std::shared_ptr<SharedNews> next() {
    if (content_.news.empty() && content_.dropped == 0) content_ = mailbox_->take();
    std::shared_ptr<SharedNews> shared;
    if (!content_.news.empty()) {
      shared = std::move(content_.news.front());
      content_.news.pop_front();
    } else if (content_.dropped != 0) {
      shared = std::make_shared<SharedNews>(
          runtime::JobNews{.dropped = std::exchange(content_.dropped, 0)});
    }
    return shared;
  }

  /// Appends a sign of life if one is due, and says so.
  bool beat(std::string& out) {
    if (Clock::now() < beat_at_) return false;
    out += ": still here\n\n";
    put_off_beat();
    return true;
  }
  void put_off_beat() { beat_at_ = Clock::now() + heartbeat_; }
  void beat_within(std::chrono::milliseconds span) {
    beat_at_ = std::min(beat_at_, Clock::now() + span);
  }
  [[nodiscard]] std::chrono::milliseconds until_beat() const {
    return std::chrono::ceil<std::chrono::milliseconds>(beat_at_ - Clock::now());
  }

 private:
  using Clock = std::chrono::steady_clock;

  NewsHub& hub_;
  const std::chrono::milliseconds heartbeat_;
  Clock::time_point beat_at_{};
  NewsMailbox::Content content_;
  std::unique_ptr<NewsMailbox> mailbox_;
  std::unique_ptr<runtime::Host::Subscription> subscription_;  // last: it uses the mailbox
};

/// One job's stream: its journal from a row on, then what is added to it. News says that there is
/// more; where it does not follow on what was sent, the journal is read instead, so that nothing is
/// missing and nothing comes twice. Stored chunks go first, so they precede their call's result.
class JobStream final : public Source {
 public:
  JobStream(const Scope& scope, engine::JobId job, std::uint64_t after, StepIds steps,
            bool sends_values, std::unique_ptr<StreamReader> chunks)
      : host_(scope.host),
        output_bytes_max_(scope.settings.limits.output_bytes_max),
        job_(job),
        last_(after),
        steps_(std::move(steps)),
        sends_values_(sends_values),
        chunks_(std::move(chunks)),
        intake_(scope) {}

  Next produce(std::string& out, const Turn& turn) override {
    if (turn.is_last) return Next::end;
    const bool is_first = intake_.begin(job_, turn.wake);
    if (is_first && chunks_) chunks_->subscribe(turn.wake);
    // A row that another host wrote just as the subscription began may come without news.
    if (is_first && host_.hosts() != nullptr) intake_.beat_within(std::chrono::seconds(1));
    // News may have been dropped on the way here; the journal has all of it.
    if (intake_.beat(out)) to_read_ = ToRead::journal;
    while (true) {
      if (out.size() >= piece_bytes) return Next::more;
      if (write_chunks(out)) continue;
      if (settled_ && rows_.empty() && to_read_ != ToRead::journal) break;
      if (news_) {
        write_news(out, std::exchange(news_, nullptr)->news);
      } else if (!rows_.empty()) {
        const engine::StoredRow& row = rows_.front();
        write_row(out, {row.number, row.at, engine::decode_entries(row.entries)});
        rows_.pop_front();
      } else if (to_read_ == ToRead::journal) {
        read_journal();
      } else if (to_read_ == ToRead::job) {
        if (!read_job()) return Next::end;
      } else if (auto shared = intake_.next()) {
        if (chunks_ && shared->news.row != 0) chunks_->read_again();
        news_ = std::move(shared);
      } else {
        write_values(out);
        // Some proxies hold the header back until the body begins.
        if (!std::exchange(has_waited_, true) && out.empty()) out += ": still here\n\n";
        return Next::wait;
      }
    }
    write_job(out);
    return Next::end;
  }

  [[nodiscard]] std::chrono::milliseconds patience() const override { return intake_.until_beat(); }

 private:
  enum class ToRead : std::uint8_t { journal, job, nothing };

  void read_journal() {
    constexpr std::size_t rows_max = 256;
    auto rows = host_.reader().journal(job_, last_, rows_max);
    if (rows.size() < rows_max) to_read_ = ToRead::job;
    std::ranges::move(rows, std::back_inserter(rows_));
    if (chunks_) chunks_->read_again();
  }

  /// False: the job is gone.
  bool read_job() {
    to_read_ = ToRead::nothing;
    const auto loaded = host_.reader().find(job_);
    if (!loaded) return false;
    // It asked for what comes after its last row, or that row was added just now.
    const engine::JobState state = engine::fold(*loaded);
    settled_ = state.settled && state.rows <= last_;
    if (sends_values_) values_.note_job(state);
    return true;
  }

  void write_news(std::string& out, const runtime::JobNews& news) {
    if (news.dropped != 0 || news.row > last_ + 1) {
      to_read_ = ToRead::journal;
    } else if (news.job != job_) {
      const StepInTree& place = place_of(news.job, news.step);
      if (!place.path.empty()) out += progress_event(news, std::nullopt, place);
    } else if (news.row == 0) {
      out += progress_event(news, std::nullopt);
      intake_.put_off_beat();
    } else if (news.row == last_ + 1) {
      write_row(out, {news.row, news.at, news.entries});
      intake_.put_off_beat();
    }
  }

  /// Returns false if there are no more chunks for now.
  bool write_chunks(std::string& out) {
    return chunks_ && chunks_->advance([&](const StreamReader::Event& event) {
      const std::string path =
          event.of.job == job_ ? "" : place_of(event.of.job, event.of.step).path;
      out += chunk_event(event, path, {last_, chunks_->position()});
    });
  }

  [[nodiscard]] std::optional<std::uint64_t> chunk_position() const {
    return chunks_ ? std::optional(chunks_->position()) : std::nullopt;
  }

  /// Locates the step of a body. The path is empty if the body is unreadable.
  const StepInTree& place_of(engine::JobId job, const std::string& step_id) {
    constexpr std::size_t places_max = 1024;
    if (places_.size() == places_max) places_.clear();
    const auto [place, is_new] = places_.try_emplace({job, step_id});
    if (!is_new) return place->second;
    if (const auto loaded = engine::unless_damaged(host_.reader().find(job))) {
      const engine::JobState body = engine::fold(*loaded);
      const auto step = engine::find_step(*body.definition, step_id);
      if (step) place->second = locate_step(host_.reader(), job_, steps_, body, *step);
    }
    return place->second;
  }

  void write_row(std::string& out, const Row& row) {
    last_ = row.number;
    settled_ = settled_ || settled_in(row.entries) != nullptr;
    out += journal_event(row, steps_, std::nullopt, chunk_position());
    if (!sends_values_) return;
    values_.note_row(row.entries);
    // A step whose type was unknown may turn out to be a function.
    const bool has_new_type = std::ranges::any_of(row.entries, [](const engine::Entry& entry) {
      return std::holds_alternative<engine::SnapshotCompleted>(entry);
    });
    if (has_new_type && to_read_ == ToRead::nothing) to_read_ = ToRead::job;
  }

  void write_values(std::string& out) {
    const text::JsonText changed = values_.take(host_.reader());
    if (!changed.empty()) out += event_text("values", {}, R"({"values":)" + changed.text() + '}');
  }

  void write_job(std::string& out) {
    const auto loaded = host_.reader().find(job_);
    if (!loaded) return;
    const engine::JobState job = engine::fold(*loaded);
    const JobKin kin = kin_of(host_.reader(), *loaded, job);
    if (sends_values_ && !kin.values.empty()) values_.note_job(job);
    write_values(out);
    // A client that connects again with this id has seen the end.
    out += event_text(
        "settled", {last_ + 1, chunk_position()},
        api::to_json(shown_job(job, engine::word_of(job, loaded->head), kin, output_bytes_max_)));
  }

  runtime::Host& host_;
  std::size_t output_bytes_max_;
  engine::JobId job_;
  std::uint64_t last_;
  StepIds steps_;
  bool sends_values_;
  ValueChanges values_;
  std::map<std::pair<engine::JobId, std::string>, StepInTree> places_;
  std::deque<engine::StoredRow> rows_;  // read, and not sent yet
  ToRead to_read_ = ToRead::journal;
  bool settled_ = false;
  bool has_waited_ = false;
  std::unique_ptr<StreamReader> chunks_;  // It is null unless the client has asked for chunks.
  std::shared_ptr<SharedNews> news_;      // It waits for the chunks that came before it.
  NewsIntake intake_;
};

/// What has to be known of a job to tell its news: looked up once for as long as it makes news.
class JobBook {
 public:
  explicit JobBook(storage::Reader& reader) : reader_(reader) {}

  struct Page {
    std::string tenant;
    StepIds steps;
  };
  /// Null: there is no such job any more.
  [[nodiscard]] const Page* find(engine::JobId job) {
    if (const auto known = pages_.find(job); known != pages_.end()) return &known->second;
    const auto loaded = engine::unless_damaged(reader_.find(job));
    if (!loaded) return nullptr;
    constexpr std::size_t pages_max = 1024;
    if (order_.size() == pages_max) {
      pages_.erase(order_.front());
      order_.pop_front();
    }
    order_.push_back(job);
    Page page{loaded->tenant, step_ids(engine::decode_definition(loaded->definition))};
    return &pages_.emplace(job, std::move(page)).first->second;
  }

 private:
  storage::Reader& reader_;
  std::map<engine::JobId, Page> pages_;
  std::deque<engine::JobId> order_;
};

/// The news of all jobs of a tenant, as long as the client keeps up; it is told what it missed.
class HostStream final : public Source {
 public:
  HostStream(const Scope& scope, std::string tenant)
      : tenant_(std::move(tenant)), book_(scope.host.reader()), intake_(scope) {}

  Next produce(std::string& out, const Turn& turn) override {
    constexpr int news_at_once = 256;  // other tenants' news adds nothing to `out`
    if (turn.is_last) return Next::end;
    if (intake_.begin(std::nullopt, turn.wake)) out += ": from now on\n\n";
    intake_.beat(out);
    for (int count = 0; count < news_at_once && out.size() < piece_bytes; ++count) {
      const auto shared = intake_.next();
      if (!shared) return Next::wait;
      write_news(out, *shared);
      if (!out.empty()) intake_.put_off_beat();
    }
    return Next::more;
  }

  [[nodiscard]] std::chrono::milliseconds patience() const override { return intake_.until_beat(); }

 private:
  void write_news(std::string& out, SharedNews& shared) {
    const runtime::JobNews& news = shared.news;
    if (news.dropped != 0) {
      out += event_text("lagged", {}, "{\"dropped\":" + std::to_string(news.dropped) + "}");
      return;
    }
    const std::scoped_lock lock(shared.mutex);
    if (!shared.rendered) {
      const JobBook::Page* page = book_.find(news.job);
      shared.rendered = page == nullptr ? SharedNews::Rendered{}
                                        : SharedNews::Rendered{page->tenant, text_of(news, *page)};
    }
    if (shared.rendered->tenant == tenant_) out += shared.rendered->text;
  }

  static std::string text_of(const runtime::JobNews& news, const JobBook::Page& page) {
    if (news.row == 0) return progress_event(news, news.job);
    std::string text = journal_event({news.row, news.at, news.entries}, page.steps, news.job);
    if (const engine::Settled* settled = settled_in(news.entries)) {
      std::string body;
      JsonWriter json(body);
      json.begin_object();
      json.member("job", engine::to_text(news.job));
      json.member("state", engine::name_of(settled->state));
      json.end_object();
      text += event_text("settled", {}, std::move(body));
    }
    return text;
  }

  std::string tenant_;
  JobBook book_;
  NewsIntake intake_;
};

Cursor parse_cursor(std::string_view text) {
  const auto number = [text](std::string_view digits) {
    std::uint64_t value = 0;
    const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), value);
    if (error == std::errc{} && end == digits.data() + digits.size()) return value;
    refuse(
        400, "bad_parameter",
        "\"" + std::string(text) + "\" is not a cursor; pass the id of an event, such as 12.340");
  };
  const std::size_t dot = text.find('.');
  return {number(text.substr(0, dot)), dot == text.npos ? 0 : number(text.substr(dot + 1))};
}

/// A client that connects again names the last row it has seen in a header; it knows better than
/// the address it was given at first.
Cursor start_of(const Request& request) {
  const auto seen = request.head.field("Last-Event-ID");
  const bool is_back = seen && !seen->empty();
  const std::uint64_t after = request.query.number("after").value_or(0);
  const auto cursor = request.query.one("cursor");
  if (request.query.truth("chunks").value_or(false)) {
    if (is_back) return parse_cursor(*seen);
    return cursor ? parse_cursor(*cursor) : Cursor{after, 0};
  }
  if (cursor)
    refuse(400, "bad_parameter",
           "the parameter cursor is for chunks; add chunks=true, or use after");
  if (!is_back) return {after};
  return {Query("after=" + std::string(*seen), request.operation).number("after").value_or(0)};
}

}  // namespace

Answer watch_job(const Scope& scope, Request& request) {
  const auto [after, chunk] = start_of(request);
  const engine::LoadedJob loaded = find_job(scope, request);
  const std::uint64_t rows = loaded.rows.empty() ? 0 : loaded.rows.back().number;
  const bool knows_the_end = request.head.field("Last-Event-ID") && after > rows;
  if (knows_the_end && engine::is_settled(loaded.head.word)) {
    return Reply{.status = 204, .content_type = ""};  // or it would connect again for ever
  }
  const engine::JobDefinition definition = engine::decode_definition(loaded.definition);
  std::unique_ptr<StreamReader> chunks;
  // An imported job has no stream, but it may name another tenant's job as its outermost one.
  if (chunk && scope.settings.job_logs != nullptr && !loaded.imported_at) {
    const auto outermost = definition.enclosure ? definition.enclosure->outermost : loaded.id;
    chunks = std::make_unique<StreamReader>(*scope.settings.job_logs,
                                            StreamReader::Start{loaded.id, outermost, *chunk});
  }
  // A row that is not there yet was not seen either.
  const std::uint64_t seen = std::min(after, rows);
  // A client that skips all rows waits for the end, and is not worth a read after each turn.
  return Stream{std::make_shared<JobStream>(scope, loaded.id, seen, step_ids(definition),
                                            after <= rows, std::move(chunks))};
}

Answer watch_all(const Scope& scope, Request& request) {
  return Stream{std::make_shared<HostStream>(scope, request.tenant)};
}

}  // namespace stepd::http
