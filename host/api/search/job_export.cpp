#include <algorithm>
#include <deque>
#include <map>
#include <memory>
#include <utility>

#include "host/access/audit.hpp"
#include "host/api/audited.hpp"
#include "host/api/job_page.hpp"
#include "host/api/routes.hpp"
#include "host/api/search/export_line.hpp"
#include "host/http/text.hpp"
#include "host/model/codec.hpp"

namespace stepd::http {
namespace {

/// Writes the settled jobs that match, each followed by its children (R3). It holds one job, one
/// page of ids, a page of children for each level, and a few facts about recent parents.
class JobExport final : public Source {
 public:
  JobExport(runtime::Host& host, JobQuery query, const engine::Limits& limits)
      : host_(host), query_(std::move(query)), limits_(limits) {}

  /// Reads at most one page of ids.
  Next produce(std::string& out, const Turn& turn) override {
    constexpr std::size_t bytes_at_once = std::size_t{64} << 10U;
    if (turn.is_last) return Next::end;
    if (is_page_written()) read_page();
    while (!is_page_written() && pending_.size() < bytes_at_once) write_next();
    out += std::exchange(pending_, {});
    if (!is_page_written() || !is_last_page_) return Next::more;
    out += R"({"end":{"jobs":)" + std::to_string(jobs_) + R"(,"unreadable":)" +
           std::to_string(unreadable_) + "}}\n";
    return Next::end;
  }

 private:
  /// A job whose children are being written.
  struct Level {
    engine::JobId parent;
    std::optional<storage::ChildPlace> after{};
    std::vector<engine::JobId> next{};  // the last one first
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

  void write_next() {
    if (levels_.empty()) {
      const engine::JobId id = page_.front();
      page_.pop_front();
      if (write_job(id, std::nullopt)) levels_.push_back({id});
      return;
    }
    Level& level = levels_.back();
    if (level.next.empty() && !read_on(level)) return levels_.pop_back();
    const engine::JobId child = level.next.back();
    level.next.pop_back();
    if (write_job(child, level.parent)) levels_.push_back({child});
  }

  bool read_on(Level& level) {
    constexpr std::size_t children_at_once = 32;  // each comes with its output
    const auto lines = host_.reader().children(level.parent, level.after, children_at_once);
    if (lines.empty()) return false;
    level.after = {lines.back().step, lines.back().key};
    for (auto line = lines.rbegin(); line != lines.rend(); ++line) level.next.push_back(line->job);
    return true;
  }

  /// True: it was written, and has children.
  bool write_job(engine::JobId id, std::optional<engine::JobId> below) {
    constexpr std::size_t parents_max = 4096;
    if (parent_steps_.size() > parents_max) parent_steps_.clear();
    if (written_.size() > parents_max) written_.clear();
    const auto job = host_.reader().find(id);
    // The id of a removed child may have been imported since, by any tenant.
    if (!job || job->tenant != query_.filter.tenant || !job->head.settled_at) return false;
    try {
      const auto parent = listing_parent(*job);
      if (below ? parent != below : parent && is_written(*parent)) return false;
      pending_ += export_line(host_.reader(), *job, limits_, parent_steps_);
    } catch (const engine::UnreadableRecord&) {
      ++unreadable_;
      return false;
    }
    ++jobs_;
    return !job->mail.children.empty();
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
  std::optional<engine::JobId> before_;  // where the next page begins
  std::deque<engine::JobId> page_;
  std::vector<Level> levels_;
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
  JobQuery query = job_query_in(request, scope.host.now().wall);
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
  note(scope, request, access::outcome_done);
  return Download{
      .source = std::make_shared<JobExport>(scope.host, std::move(query), scope.settings.limits),
      .content_type = "application/x-ndjson"};
}

}  // namespace stepd::http
