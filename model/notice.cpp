#include "model/notice.hpp"

#include <algorithm>
#include <array>

namespace stepd::engine {
namespace {

constexpr auto notice_catalogue = std::to_array<NoticeKind>({
    {NoticeCode::compensated_in_doubt, "compensated_in_doubt",
     "compensated in doubt: a request was never answered; check that the service has not carried "
     "it out after the compensation"},
    {NoticeCode::abandoned_in_doubt, "abandoned_in_doubt",
     "abandoned in doubt: a request was never answered; check that the service has not carried it "
     "out after the probe"},
    {NoticeCode::repeated_in_doubt, "repeated_in_doubt",
     "in doubt: a request was never answered and is repeated; check that the service does not "
     "carry it out twice, or after later work"},
    {NoticeCode::continued_in_doubt, "continued_in_doubt",
     "in doubt: a request of {} was never answered; check that the service does not carry it out "
     "after the cleanup or the next job of the queue or schedule"},
    {NoticeCode::loser_in_doubt, "loser_in_doubt",
     "{}; give the step a compensation, declare it read-only, or bound it with the option within"},
    {NoticeCode::abandon_too_late, "abandon_too_late",
     "the abandon came too late: the call has succeeded, and the job cannot roll back from here"},
    {NoticeCode::event_overtaken, "event_overtaken",
     "{} arrived before the timer was due. This racer counts only when it finishes; check the "
     "job's result, and let the wait itself race against the timer"},
    {NoticeCode::event_kept, "event_kept",
     "the function threw when it may have read the result of {}, so that event stays used up, like "
     "those that it read earlier; send those again that another job needs"},
    {NoticeCode::events_returned, "events_returned",
     "the function threw, and is not known to have seen its last results, so their events are "
     "available again; if one is malformed, the next job that waits for it will throw too"},
    {NoticeCode::setting_ignored, "setting_ignored", "the option {}"},
    {NoticeCode::step_type_missing, "step_type_missing",
     "an operation needs the step type {}, which no plugin, worker or step server offered when it "
     "started; correct the name, or start what offers it"},
    {NoticeCode::deferred_changed, "deferred_changed",
     "the deferred step {} differs from a recorded one, which will run in its place; if it is "
     "other work, give it an id of its own"},
    {NoticeCode::deferred_replaced, "deferred_replaced",
     "the code no longer defers the recorded step {}, but defers a new one; both will run. To move "
     "or rename a deferred step, give it an id from the start"},
    {NoticeCode::deferred_again, "deferred_again",
     "the kept part of this rerun defers {}; what the old job's deferred steps have released is "
     "not taken again, unless you rerun from the operation that takes it"},
    {NoticeCode::wait_restarted, "wait_restarted",
     "this rerun starts {} or another operation that ended later, because its unread event has "
     "returned; if they race, rerun from that wait"},
    {NoticeCode::arguments_accepted, "arguments_accepted",
     "an operator has accepted changed arguments ({}); those operations keep their recorded "
     "arguments and results"},
    {NoticeCode::events_unused, "events_unused",
     "the function has ended without using events that were sent to this job, such as {}; no other "
     "job can take them, so send those again that are still needed"},
    {NoticeCode::cancelled_by_return, "cancelled_by_return",
     "the function returned before it had the result of {}, so that was cancelled or undone; to "
     "keep its effect, await it before the return"},
    {NoticeCode::event_set_aside, "event_set_aside",
     "a retry has set {} aside, because it does not fit its type; the function waits for another "
     "event until the original deadline"},
    {NoticeCode::submits_dropped, "submits_dropped",
     "a call did not succeed, so its jobs and messages were dropped, but its checkpoint skips some "
     "of them; check what is missing"},
    {NoticeCode::near_limit, "near_limit",
     "the function has used 80 % of its {}, and parks beyond that limit; let an instance "
     "continue_as_new when should_continue is true, or divide the function into sub-workflows"},
    {NoticeCode::value_dropped, "value_dropped",
     "the value {} had more than 64 KiB, so flow.set has removed it; set a summary of it, or reply "
     "with it"},
});
static_assert(std::ranges::is_sorted(notice_catalogue, {}, &NoticeKind::code));
static_assert(static_cast<std::size_t>(notice_catalogue.back().code) + 1 ==
              notice_catalogue.size());

}  // namespace

std::span<const NoticeKind> notice_kinds() { return notice_catalogue; }

std::string_view name_of(NoticeCode code) {
  return notice_catalogue.at(static_cast<std::size_t>(code)).name;
}

std::optional<NoticeCode> parse_notice_code(std::string_view name) {
  const auto found = std::ranges::find(notice_catalogue, name, &NoticeKind::name);
  return found != notice_catalogue.end() ? std::optional(found->code) : std::nullopt;
}

std::string message_of(const Notice& notice) {
  std::string message(notice_catalogue.at(static_cast<std::size_t>(notice.code)).text);
  const std::size_t place = message.find("{}");
  if (place != std::string::npos) message.replace(place, 2, notice.subject);
  return message;
}

bool has_notice(std::span<const Notice> notices, const Notice& notice) {
  // Each loser of a function's races may have left an effect of its own.
  int room = notice.code == NoticeCode::loser_in_doubt ? 20 : 1;
  const bool is_of_operator =
      notice.code == NoticeCode::arguments_accepted || notice.code == NoticeCode::event_set_aside;
  for (const Notice& each : notices) {
    if (each.code != notice.code || each.step != notice.step) continue;
    if (!is_of_operator) --room;
    if (room == 0 || each.subject == notice.subject) return true;
  }
  return false;
}

}  // namespace stepd::engine
