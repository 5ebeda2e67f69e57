#include <algorithm>
#include <format>
#include <system_error>
#include <utility>

#include "base/http/text.hpp"
#include "host/features/erasure/erasure.hpp"
#include "host/features/erasure/erasure_marks.hpp"
#include "host/features/json_body.hpp"
#include "host/features/posting.hpp"
#include "host/features/routes.hpp"
#include "model/enumerators.hpp"

namespace stepd::http {
namespace {

/// An empty value, as an unset shell variable leaves it, must not select the whole tenant.
DataSubject data_subject_in(const api::EraseData& body, const std::string& tenant) {
  constexpr std::size_t bytes_max = 4096;
  DataSubject subject{tenant, checked_text("tag", body.tag, bytes_max),
                      checked_text("correlation", body.correlation, bytes_max)};
  const std::array given{!subject.tag.empty(), !subject.correlation.empty(), body.all == true};
  if (std::ranges::count(given, true) != 1) {
    invalid("wrong_value", "", "must say what to erase: give one of tag, correlation and all");
  }
  const std::size_t sign = subject.tag.find('=');
  if (!subject.tag.empty() && (sign == 0 || sign >= subject.tag.size() - 1)) {
    invalid("wrong_value", "/tag", "is not NAME=VALUE, such as customer=C-17");
  }
  return subject;
}

api::RecordsLeft records_left(const ErasurePlan::Records& records) {
  constexpr std::size_t listed_max = 1000;
  api::RecordsLeft left{.count = records.size()};
  for (const RecordNode* node : std::span(records).first(std::min(records.size(), listed_max))) {
    const auto [kind, number] = node->id;
    const bool is_job = kind == storage::RecordKind::job;
    const auto word = engine::enumerators<storage::RecordKind>.at(static_cast<std::size_t>(kind));
    left.records.push_back({.kind = std::string(word),
                            .id = is_job ? engine::to_text(engine::JobId{number}) : node->name});
  }
  return left;
}

/// The summary goes into the audit and the log, so it must not have the subject's value.
std::string erasure_summary(const DataSubject& subject, const api::DataErased& erased) {
  const char* const by = subject.correlation.empty() ? "tenant" : "correlation";
  return std::format("by={} jobs={} messages={} events={} dead_letters={} left={} states={}",
                     subject.tag.empty() ? by : "tag", erased.jobs.value, erased.messages.value,
                     erased.events.value, erased.dead_letters.value,
                     erased.unsettled.count + erased.shared.count, erased.states.value);
}

class ErasureRequest final : public Pending {
 public:
  ErasureRequest(const Scope& scope, DataSubject subject, std::optional<std::int64_t> expected)
      : scope_(scope),
        subject_(std::move(subject)),
        expected_(expected),
        erasure_(scope.host, scope.settings, subject_) {}

  std::optional<Answer> poll(const Turn& turn) override {
    if (turn.is_last) refuse(503, "ending", "the erasure was interrupted: repeat it");
    if (is_planned_ && !erasure_.erase_more()) return reply();
    if (!is_planned_ && !erasure_.plan_more()) {
      if (!expected_) return reply();
      begin();
    }
    turn.wake();
    return std::nullopt;
  }

  [[nodiscard]] Lane lane() const override { return Lane::request; }

 private:
  /// The mark comes first, and also if nothing matches, because a backup may have more (D19).
  void begin() try {
    is_planned_ = true;
    if (std::cmp_not_equal(plan_.erased.size(), expected_.value_or(0))) {
      refuse(409, "count_differs",
             "the number of records to erase is " + std::to_string(plan_.erased.size()) + ", not " +
                 std::to_string(expected_.value_or(0)) +
                 "; nothing was erased: ask again with the new count");
    }
    unmarked_ = scope_->settings.erasure_marks->add(mark_of(scope_->host, subject_));
  } catch (const std::system_error& error) {
    throw Refusal(not_stored(scope_->host, std::string("nothing was erased: ") + error.what()));
  }

  Reply reply() {
    std::map<storage::RecordKind, std::size_t> counts;
    std::size_t dead_letters = 0;
    std::size_t keys = 0;
    for (const RecordNode* node : plan_.erased) {
      ++counts[node->id.kind];
      dead_letters += node->dead_letters;
      if (node->has_key) ++keys;
    }
    api::DataErased erased{.carried_out = expected_.has_value(),
                           .matched = plan_.erased.size(),
                           .jobs = counts[storage::RecordKind::job],
                           .messages = counts[storage::RecordKind::message],
                           .events = counts[storage::RecordKind::event],
                           .states = counts[storage::RecordKind::state],
                           .dead_letters = dead_letters,
                           .keys_kept = keys,
                           .unsettled = records_left(plan_.unsettled),
                           .shared = records_left(plan_.shared),
                           .files_wiped = erasure_.are_files_wiped(),
                           .unmarked_backups = unmarked_};
    erased.summary = erasure_summary(subject_, erased);
    if (expected_) {
      scope_->settings.note("records erased " + erased.summary + " tenant=" + subject_.tenant +
                            " actor=" + in_quotes(scope_->caller.actor));
    }
    return reply_of(erased);
  }

  const KeptScope scope_;
  const DataSubject subject_;
  const std::optional<std::int64_t> expected_;
  Erasure erasure_;
  const ErasurePlan& plan_ = erasure_.plan();
  bool is_planned_ = false;
  std::vector<std::string> unmarked_;
};

}  // namespace

Eventual<api::DataErased> erase_data(const Scope& scope, const api::EraseDataRequest& request) {
  return Eventual<api::DataErased>(Later{std::make_shared<ErasureRequest>(
      scope, data_subject_in(request.body, request.tenant), request.body.expect)});
}

}  // namespace stepd::http
