#include <algorithm>
#include <deque>
#include <map>
#include <memory>
#include <utility>

#include "base/http/text.hpp"
#include "host/core/values/large_values.hpp"
#include "host/features/access/audit.hpp"
#include "host/features/audited.hpp"
#include "host/features/jobs/job_page.hpp"
#include "host/features/jobs/search/export_line.hpp"
#include "host/features/routes.hpp"
#include "host/features/values/awaited_lease.hpp"
#include "host/features/values/whole_answers.hpp"
#include "host/features/values/whole_records.hpp"
#include "model/codec.hpp"

namespace stepd::http {
namespace {

/// A record has each use of a value whole, and is built in memory.
constexpr std::size_t record_bytes_max = std::size_t{600} << 20U;

/// A long line is not copied.
void append_moved(std::string& text, std::string more) {
  text = text.empty() ? std::move(more) : std::move(text) + more;
}

/// Writes the settled jobs that match, each followed by its children (R3). It holds about 1 MiB of
/// lines that it has read ahead, one page of ids, a page of children for each level, and a few
/// facts about recent parents. A larger line waits for a lease, which lasts until it is sent (Z6).
class JobExport final : public Source {
 public:
  JobExport(runtime::Host& host, JobQuery query, const engine::Limits& limits)
      : host_(host),
        query_(std::move(query)),
        limits_(limits),
        lease_(host.large_values().downloads()) {}

  /// Reads at most one page of ids.
  Next produce(std::string& out, const Turn& turn) override {
    constexpr std::size_t bytes_at_once = std::size_t{64} << 10U;
    if (turn.is_last) return Next::end;
    if (is_page_written()) read_page();
    if (std::exchange(has_large_line_, false)) lease_.end();
    while (!is_page_written() && pending_.size() < bytes_at_once) {
      if (write_next(turn.wake)) continue;
      if (pending_.empty()) return Next::wait;
      break;
    }
    append_moved(out, std::exchange(pending_, {}));
    if (!is_page_written() || !is_last_page_) return Next::more;
    out += R"({"end":{"jobs":)" + std::to_string(jobs_) + R"(,"unreadable":)" +
           std::to_string(unreadable_) + "}}\n";
    return Next::end;
  }

 private:
  /// A job whose children are being written.
  struct Level {
    engine::JobId parent{};
    std::optional<storage::ChildPlace> after{};  // It is absent once all have been read.
    std::deque<engine::JobId> next{};
  };
  /// This names a job, and the parent below which it is written.
  using Place = std::pair<engine::JobId, std::optional<engine::JobId>>;
  struct Line {
    std::string text{};  // It is empty if the job is not written in this place.
    bool is_unreadable = false;
    Level children{};
    std::size_t bytes_to_lease = 0;  // If there are some, the line has not been read yet.
  };

  [[nodiscard]] bool is_page_written() const { return page_.empty() && levels_.empty(); }

  void read_page() {
    constexpr std::size_t ids_at_once = 200;
    const JobPage page = page_of(host_, query_, {.before = before_, .limit = ids_at_once});
    for (const ListedJob& job : page.jobs) {
      if (job.line.head.settled_at) page_.push_back(job.line.id);
    }
    is_last_page_ = page.jobs.size() < ids_at_once && !page.looked_to;
    if (!is_last_page_) before_ = page.looked_to ? page.looked_to : page.jobs.back().line.id;
  }

  /// Returns false if the next line must wait for its lease, or for the earlier ones to be sent.
  [[nodiscard]] bool write_next(const Waker& wake) {
    Level* const level = levels_.empty() ? nullptr : &levels_.back();
    if (level != nullptr && level->next.empty()) {
      level->after ? void(*level = children_of(level->parent, level->after)) : levels_.pop_back();
      return true;
    }
    std::deque<engine::JobId>& ids = level != nullptr ? level->next : page_;
    const Place place(ids.front(), level != nullptr ? std::optional(level->parent) : std::nullopt);
    if (!lines_.contains(place)) read_ahead(ids, place.second);
    const std::size_t bytes = lines_.at(place).bytes_to_lease;
    if (bytes != 0 && (!pending_.empty() || !lease_.is_held(bytes, wake))) return false;
    ids.pop_front();
    Line line = std::move(lines_.extract(place).mapped());
    lines_bytes_ -= line.text.size();
    if (bytes != 0) {
      line = line_at(place, record_bytes_max);
      has_large_line_ = true;
    }
    jobs_ += line.text.empty() ? 0U : 1U;
    append_moved(pending_, std::move(line.text));
    unreadable_ += line.is_unreadable ? 1U : 0U;
    if (!line.children.next.empty()) levels_.push_back(std::move(line.children));
    return true;
  }

  /// Reads the line of the first job, and while there is room those of the others and of all their
  /// descendants, level by level (N20).
  void read_ahead(const std::deque<engine::JobId>& ids, std::optional<engine::JobId> below) {
    constexpr std::size_t parents_max = 4096;
    constexpr std::size_t bytes_max = std::size_t{1} << 20U;
    if (parent_steps_.size() > parents_max) parent_steps_.clear();
    if (written_.size() > parents_max) written_.clear();
    std::vector<Place> wanted;
    for (const engine::JobId id : ids) {
      if (!lines_.contains({id, below})) wanted.emplace_back(id, below);
    }
    // The first level leaves room for the descendants, which are written in between.
    std::size_t bytes_now_max =
        lines_bytes_ + (lines_bytes_ < bytes_max ? bytes_max / 4 : bytes_max / 16);
    while (!wanted.empty()) {
      std::vector<Place> next;
      const auto read = [&](std::size_t at) {
        const auto [line, is_new] =
            lines_.try_emplace(wanted[at], line_at(wanted[at], engine::readable_bytes_max));
        if (!is_new) return;
        lines_bytes_ += line->second.text.size();
        const Level& children = line->second.children;
        for (const engine::JobId child : children.next) next.emplace_back(child, children.parent);
      };
      host_.reader().read_each(wanted.size(), read, [&] { return lines_bytes_ >= bytes_now_max; });
      bytes_now_max = bytes_max;
      wanted = lines_bytes_ < bytes_max ? std::move(next) : std::vector<Place>();
    }
  }

  Level children_of(engine::JobId parent, const std::optional<storage::ChildPlace>& after) {
    constexpr std::size_t children_at_once = 32;  // each comes with its output
    const auto lines = host_.reader().children(parent, after, children_at_once);
    Level level{.parent = parent};
    if (lines.size() == children_at_once) level.after = {lines.back().step, lines.back().key};
    for (const storage::ChildLine& line : lines) level.next.push_back(line.job);
    return level;
  }

  Line line_at(const Place& place, std::size_t bytes_max) {
    const auto& [id, below] = place;
    const auto job = host_.reader().find(id);
    // The id of a removed child may have been imported since, by any tenant.
    if (!job || job->tenant != query_.filter.tenant || !job->head.settled_at) return {};
    try {
      const auto parent = listing_parent(*job);
      if (below ? parent != below : parent && is_written(*parent)) return {};
      const std::size_t bytes = whole_size_of(*job);
      if (bytes > record_bytes_max) return {.is_unreadable = true};
      if (bytes > bytes_max) return {.bytes_to_lease = bytes};
      Level children = job->mail.children.empty() ? Level{} : children_of(id, std::nullopt);
      return {.text = export_line(host_.reader(), *job, limits_, parent_steps_),
              .children = std::move(children)};
    } catch (const engine::UnreadableRecord&) {
      return {.is_unreadable = true};
    }
  }

  /// Its parent, if that lists it among its children.
  std::optional<engine::JobId> listing_parent(const engine::LoadedJob& job) {
    const auto link = engine::decode_definition(job.definition).parent;
    if (!link) return std::nullopt;
    const auto line = host_.reader().child(link->job, {link->step, link->key});
    return line && line->job == job.id ? std::optional(link->job) : std::nullopt;
  }

  /// It or an ancestor matches, so that its children are written after it and not by themselves.
  bool is_written(engine::JobId parent) {
    bool matches = false;
    std::vector<engine::JobId> read;
    for (std::optional<engine::JobId> id = parent; id && !matches;) {
      if (const auto known = written_.find(*id); known != written_.end()) {
        matches = known->second;
        break;
      }
      read.push_back(*id);
      const auto job = host_.reader().find(*id);
      if (!job || !job->head.settled_at) break;
      JobQuery one = query_;
      one.narrow_to(*id);
      matches = !page_of(host_, std::move(one), {.limit = 1}).jobs.empty();
      id = listing_parent(*job);
    }
    for (const engine::JobId id : read) written_.emplace(id, matches);
    return matches;
  }

  runtime::Host& host_;
  const JobQuery query_;
  const engine::Limits& limits_;
  AwaitedLease lease_;
  bool has_large_line_ = false;          // The last piece had one.
  std::optional<engine::JobId> before_;  // where the next page begins
  std::deque<engine::JobId> page_;
  std::vector<Level> levels_;
  std::map<Place, Line> lines_;
  std::size_t lines_bytes_ = 0;
  std::string pending_;
  // A parent's record grows with its children, so it must not be read for each of them.
  std::map<engine::JobId, bool> written_;  // the answers of `is_written`
  ParentSteps parent_steps_;
  std::uint64_t jobs_ = 0;
  std::uint64_t unreadable_ = 0;
  bool is_last_page_ = false;
};

}  // namespace

Answer export_jobs(const Scope& scope, Request& request) {
  const Query& given = request.query;
  const JobFilters filters{.state = given.all("state"),
                           .tag = given.all("tag"),
                           .name = given.one("name"),
                           .key = given.one("key"),
                           .error = given.one("error"),
                           .notice = given.one("notice"),
                           .workflow = given.one("workflow"),
                           .step = given.one("step"),
                           .prefix = given.one("prefix"),
                           .since = given.one("since"),
                           .until = given.one("until"),
                           .unsettled_at = given.one("unsettled_at"),
                           .body = given.truth("body")};
  JobQuery query = job_query_of(request.tenant, filters, scope.host.now().wall);
  if (!std::ranges::all_of(query.filter.words, engine::is_settled)) {
    refuse(400, "bad_parameter",
           "only settled jobs are exported: name the state succeeded, compensated, failed, "
           "cancelled or discarded, or none");
  }
  if (const auto one = request.query.one("job")) {
    request.subject = *one;
    const engine::LoadedJob job = find_job(scope, request);
    if (!job.head.settled_at) {
      refuse(409, "wrong_state", "job " + *one + " has not settled: export it once it has");
    }
    query.narrow_to(job.id);
  }
  note(scope, deed_of(scope, request), access::outcome_done);
  const WholeAnswers whole{scope.host.reader(), request.tenant};
  return Download{.source = whole(std::make_shared<JobExport>(scope.host, std::move(query),
                                                              scope.settings.limits)),
                  .content_type = "application/x-ndjson"};
}

}  // namespace stepd::http
