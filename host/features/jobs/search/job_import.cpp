#include <algorithm>
#include <memory>
#include <utility>

#include "base/http/text.hpp"
#include "host/features/jobs/search/export_line.hpp"
#include "host/features/posting.hpp"
#include "host/features/routes.hpp"
#include "host/features/values/large_bodies.hpp"
#include "host/features/values/whole_records.hpp"

namespace stepd::http {
namespace {

/// A line has each use of a value three times. This fits 64 MiB that pass through three steps.
constexpr std::size_t export_line_bytes_max = std::size_t{2} << 30U;

/// Reads lines and stores their jobs a few at a time, so that no commit holds up running jobs (R3).
class JobImporter final : public Pending {
 public:
  JobImporter(const Scope& scope, Request& request)
      : scope_(scope), tenant_(request.tenant), body_(scope, request, export_line_bytes_max) {}

  std::optional<Answer> poll(const Turn& turn) override {
    while (const auto line = body_.next(turn)) add(*line);
    if (!body_.has_ended()) return std::nullopt;
    return finish();
  }
  [[nodiscard]] Lane lane() const override { return Lane::request; }

 private:
  void add(const BodyLines::Line& line) {
    ++lines_;
    if (line.too_long) return skip(lines_, {"line_too_long", "it has more than 2 GiB"});
    if (line.text.find_first_not_of(" \t\r") == std::string_view::npos) return;
    auto read = read_export_line(line.text, scope_->settings.limits, scope_->host.now().wall);
    if (auto* skipped = std::get_if<SkippedLine>(&read)) return skip(lines_, std::move(*skipped));
    auto* job = std::get_if<engine::ImportedJob>(&read);
    if (job == nullptr) return;
    if (job->tenant != tenant_) {
      return skip(lines_, {"wrong_tenant", "job " + engine::to_text(job->id) +
                                               " belongs to tenant " + in_quotes(job->tenant) +
                                               ", not " + tenant_ + ": import it as that tenant"});
    }
    const bool has_parts = cut_imported(scope_->host, *job);
    places_.emplace_back(lines_, job->id);
    jobs_.push_back(std::move(*job));
    bytes_ += line.text.size();
    constexpr std::size_t jobs_in_commit = 64;
    constexpr std::size_t bytes_at_once = std::size_t{2} << 20U;
    // A repeat of a job with parts is recognised only once that job is stored.
    if (has_parts || jobs_.size() == jobs_in_commit || bytes_ >= bytes_at_once) store();
  }

  [[nodiscard]] Reply finish() {
    store();
    std::ranges::sort(result_.problems, {}, [](const auto& problem) { return problem.line.value; });
    return reply_of(result_);
  }

  void store() {
    if (jobs_.empty()) return;
    const runtime::EventAnswer answer = scope_->host.import_jobs(std::exchange(jobs_, {}));
    refuse_unrecorded(scope_->host, answer);
    const auto& fates = std::get<storage::JobsImported>(answer).jobs;
    for (std::size_t at = 0; at < places_.size(); ++at) {
      count(places_[at].first, places_[at].second, fates.at(at));
    }
    places_.clear();
    bytes_ = 0;
  }

  void count(std::uint64_t line, engine::JobId id, storage::Imported fate) {
    const std::string job = "job " + engine::to_text(id);
    switch (fate) {
      case storage::Imported::stored:
        ++result_.imported.value;
        break;
      case storage::Imported::repeated:
        ++result_.repeated.value;
        break;
      case storage::Imported::id_taken:
        return skip(line, {"id_taken", "the id of " + job +
                                           " belongs to a job with other content: import it into "
                                           "another store"});
      case storage::Imported::id_busy:
        return skip(line, {"id_busy", "a job with the id of " + job +
                                          " is still being created or removed: import it later"});
      case storage::Imported::foreign_link:
        return skip(line, {"foreign_link", "the parent or origin of " + job +
                                               " has the id of another tenant's job: import it "
                                               "into another store"});
    }
  }

  void skip(std::uint64_t line, SkippedLine problem) {
    constexpr std::size_t problems_max = 1000;
    ++result_.skipped.value;
    if (result_.problems.size() == problems_max) return;
    result_.problems.push_back({line, std::string(problem.code), std::move(problem.detail)});
  }

  const KeptScope scope_;
  const std::string tenant_;
  AdmittedLines body_;
  std::vector<engine::ImportedJob> jobs_;                        // not stored yet
  std::vector<std::pair<std::uint64_t, engine::JobId>> places_;  // their lines and ids
  std::size_t bytes_ = 0;                                        // of those lines
  api::Imported result_;
  std::uint64_t lines_ = 0;
};

}  // namespace

Answer import_jobs(const Scope& scope, Request& request) {
  return Later{std::make_shared<JobImporter>(scope, request)};
}

}  // namespace stepd::http
