#include <charconv>
#include <format>
#include <map>
#include <utility>

#include "host/features/erasure/erasure.hpp"
#include "host/features/erasure/erasure_marks.hpp"
#include "model/cause_digest.hpp"
#include "storage/instance_pages.hpp"
#include "storage/pages.hpp"

/// A mark does not reveal its subject. The restored store has it, and it is found by its digest.
namespace stepd::http {
namespace {

using Times = std::map<std::string, engine::TimePoint>;  // A subject's last erasure, by digest.

std::string digest_of_subject(const runtime::Host& host, const DataSubject& subject) {
  const char* kind = subject.is_tenant() ? "all" : subject.tag.empty() ? "correlation" : "tag";
  return std::format("{}-{}", kind,
                     engine::cause_digest({"erasure", std::to_string(host.lineage().value),
                                           subject.tenant, subject.tag, subject.correlation}));
}

Times times_until(const ErasureMarks::Names& marks, engine::TimePoint restored_at) {
  Times times;
  for (const std::string& mark : marks) {
    engine::Duration::rep count = 0;
    std::from_chars(mark.data(), mark.data() + mark.size(), count);
    const engine::TimePoint at{engine::Duration(count)};
    if (at > restored_at) continue;
    engine::TimePoint& last = times[mark.substr(mark.find('-') + 1)];
    last = std::max(last, at);
  }
  return times;
}

/// Finds the subjects of these erasures among the records of one tenant.
class SubjectSearch {
 public:
  SubjectSearch(runtime::Host& host, const Times& times, std::string tenant)
      : host_(host), times_(times), tenant_(std::move(tenant)) {}

  std::map<std::string, DataSubject> in(storage::LinkReader& links) && {
    const bool has_correlations = std::ranges::any_of(
        times_, [](const auto& each) { return each.first.starts_with("correlation"); });
    check({});
    each_page(links, &storage::LinkReader::job_links, [&](const storage::JobLinks& job) {
      for (const std::string& tag : job.tags) check({.tag = tag});
      if (has_correlations && !job.is_body)
        check({.correlation = correlation_of_job(host_.reader(), job.id)});
      return job.id.value;
    });
    if (!has_correlations) return std::move(found_);
    each_page(links, &storage::LinkReader::message_links, [&](const storage::MessageLinks& each) {
      check({.correlation = each.correlation});
      for (const storage::LetterLinks& letter : each.letters) check({.correlation = letter.awaits});
      return each.number;
    });
    each_page(links, &storage::LinkReader::event_links, [&](const storage::EventLinks& event) {
      check({.correlation = event.key});
      return event.number;
    });
    visit_instances(
        host_.reader(), &storage::Reader::instance_states, tenant_,
        [this](const storage::StateLine& state) { check({.correlation = state.correlation}); });
    return std::move(found_);
  }

 private:
  /// `visit` returns the record's number.
  template <class Read, class Visit>
  void each_page(storage::LinkReader& links, Read read, const Visit& visit) {
    storage::LinkRange range{.tenant = tenant_, .limit = 1000};
    for (auto page = (links.*read)(range); !page.empty(); page = (links.*read)(range)) {
      for (const auto& record : page) range.after = visit(record);
    }
  }

  void check(DataSubject subject) {
    subject.tenant = tenant_;
    const auto erased = times_.find(digest_of_subject(host_, subject));
    if (erased == times_.end()) return;
    subject.until = erased->second;
    found_.emplace(erased->first, std::move(subject));
  }

  runtime::Host& host_;
  const Times& times_;
  const std::string tenant_;
  std::map<std::string, DataSubject> found_;
};

/// Returns false if unsettled work keeps some of the subject's records.
bool repeat_erasure(runtime::Host& host, const ApiSettings& settings, const DataSubject& subject) {
  Erasure erasure(host, settings, subject);
  while (erasure.plan_more()) continue;
  const ErasurePlan& plan = erasure.plan();
  if (plan.erased.empty()) return plan.unsettled.empty();
  while (erasure.erase_more()) continue;
  settings.note(std::format("records erased again after a restore records={} left={} tenant={}",
                            plan.erased.size(), plan.unsettled.size(), subject.tenant));
  return plan.unsettled.empty();
}

}  // namespace

std::string mark_of(const runtime::Host& host, const DataSubject& subject) {
  return std::format("{}-{}", host.now().wall.time_since_epoch().count(),
                     digest_of_subject(host, subject));
}

void repeat_lost_erasures(runtime::Host& host, const ApiSettings& settings) {
  const engine::TimePoint restored_at = host.restored_at();
  if (restored_at == engine::TimePoint{}) return;
  ErasureMarks& marks = *settings.erasure_marks;
  const ErasureMarks::Names names = marks.all();
  const Times times = times_until(names, restored_at);
  std::string stamp = std::to_string(restored_at.time_since_epoch().count());
  for (const auto& [digest, at] : times)
    stamp = engine::cause_digest({stamp, digest, std::to_string(at.time_since_epoch().count())});
  if (times.empty() || stamp == marks.stamp()) return;
  marks.adopt(names);
  bool is_done = true;
  for (auto page = host.reader().tenants({}, storage::lines_per_read); !page.empty();
       page = host.reader().tenants(page.back().name, storage::lines_per_read)) {
    for (const storage::TenantLine& tenant : page) {
      for (const auto& found : SubjectSearch(host, times, tenant.name).in(*settings.links))
        is_done = repeat_erasure(host, settings, found.second) && is_done;
    }
  }
  if (is_done) marks.set_stamp(stamp);
}

}  // namespace stepd::http
