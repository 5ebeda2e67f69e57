#include "host/core/call/call_context.hpp"

#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <limits>

#include "base/json/json_cursor.hpp"
#include "base/system/scratch_folder.hpp"
#include "host/core/call/borrowed.hpp"

namespace stepd::plugin {
namespace {

using std::chrono::duration_cast;
using std::chrono::milliseconds;

constexpr std::int64_t without_end = std::numeric_limits<std::int64_t>::max();

}  // namespace

CallContext::CallContext(const StepModule& module, const engine::CallRequest& called,
                         CallPorts& behind, std::stop_token stop_token,
                         const engine::Limits& bounds)
    : step(module),
      request(called),
      ports(behind),
      limits(bounds),
      stop(std::move(stop_token)),
      records(called, behind),
      answer(called.phase, called.handles_letters, bounds) {
  if (request.timeout > engine::Duration::zero()) started_ = ports.now().steady;
  fill_facts();
  tell_events();
  handle_ = &CallHandle::take(*this);
}

CallContext::~CallContext() {
  close();
  handle_->give_back();
  // A copy of the process that the step has forked must leave the folder to the call.
  if (!scratch_.empty() && scratch_owner_ == ::getpid()) remove_scratch_folder(scratch_);
}

stepd_str CallContext::scratch() {
  const std::scoped_lock lock(lent_mutex_);
  if (scratch_.empty()) {
    scratch_ = make_scratch_folder(step.scratch);
    scratch_owner_ = ::getpid();
  }
  return lend(scratch_);
}

void CallContext::close() { handle_->close(stop); }

void CallContext::tell_events() {
  for (const engine::EndedWait& wait : request.ended_waits) {
    std::string& text = events_.emplace_back();
    if (!wait.event) continue;
    const auto at = duration_cast<milliseconds>(wait.event->at.time_since_epoch()).count();
    text = R"({"id":)";
    text::append_quoted(text, wait.event->id);
    text += R"(,"key":)";
    text::append_quoted(text, wait.event->key);
    text +=
        R"(,"data":)" + wait.event->data.text() + R"(,"at_unix_ms":)" + std::to_string(at) + "}";
  }
}

std::optional<stepd_status> CallContext::answer_to_job(std::string_view key) {
  const std::lock_guard lock(answer_mutex);
  return answer.answer_to_job(key);
}

stepd_str CallContext::lend_text(std::string text) {
  const std::lock_guard lock(lent_mutex_);
  return lend(lent_.emplace_back(std::move(text)));
}

text::JsonText CallContext::whole_output(const std::string& step_id) {
  std::unique_lock lock(lent_mutex_);
  if (const auto known = whole_outputs_.find(step_id); known != whole_outputs_.end()) {
    return known->second;
  }
  lock.unlock();
  WholeOutput told = ports.ask(TellOutput{step_id});
  lock.lock();
  return whole_outputs_.try_emplace(step_id, std::move(told.json)).first->second;
}

stepd_status CallContext::wait_result(std::string_view key, std::uint32_t index,
                                      stepd_str* json) const {
  for (std::size_t at = 0; at < events_.size(); ++at) {
    if (request.ended_waits[at].key != key || index-- != 0) continue;
    if (events_[at].empty()) return STEPD_TIMED_OUT;
    *json = lend(events_[at]);
    return STEPD_OK;
  }
  return STEPD_NONE;
}

void CallContext::fill_facts() {
  job_id_ = engine::to_text(request.id.job);
  idempotency_key_ = engine::idempotency_key(request, request.phase);
  const bool executes = request.phase == engine::Phase::execute;
  if (!executes) execute_key_ = engine::idempotency_key(request, engine::Phase::execute);
  facts_.struct_size = sizeof facts_;
  facts_.phase = static_cast<std::int32_t>(request.phase);
  facts_.tenant = lend(request.tenant);
  facts_.job_id = lend(job_id_);
  if (request.outermost != engine::JobId{}) outermost_job_id_ = engine::to_text(request.outermost);
  facts_.outermost_job_id = lend(outermost_job_id_);
  if (request.first_job != engine::JobId{}) first_job_id_ = engine::to_text(request.first_job);
  const std::string& submitted = outermost_job_id_.empty() ? job_id_ : outermost_job_id_;
  facts_.first_job_id = lend(first_job_id_.empty() ? submitted : first_job_id_);
  facts_.job_name = lend(request.job_name);
  facts_.step_id = lend(request.step);
  facts_.step_type = lend(request.type);
  facts_.step_version = request.version;
  facts_.attempt = request.attempt;
  facts_.attempts_max = request.attempts_max;
  facts_.outcome_unknown = request.outcome_unknown ? 1 : 0;
  facts_.step_timeout_ms = std::chrono::ceil<milliseconds>(request.step_timeout).count();
  facts_.call = request.id.number;
  facts_.fencing_token = static_cast<std::uint64_t>(request.epoch.value);
  if (request.deadline) {
    facts_.deadline_unix_ms =
        duration_cast<milliseconds>(request.deadline->time_since_epoch()).count();
  }
  facts_.idempotency_key = lend(idempotency_key_);
  facts_.execute_key = executes ? facts_.idempotency_key : lend(execute_key_);
  if (request.trace) traceparent_ = engine::traceparent_of(*request.trace);
  facts_.traceparent = lend(traceparent_);
  if (request.trace) facts_.tracestate = lend(request.trace->state);
}

std::int64_t CallContext::milliseconds_left() {
  const bool bounded = request.timeout > engine::Duration::zero();
  if (!bounded && !request.deadline) return without_end;
  const engine::Now now = ports.now();
  engine::Duration left = engine::Duration::max();
  if (bounded) left = started_ + request.timeout - now.steady;
  if (request.deadline) left = std::min(left, *request.deadline - now.wall);
  return duration_cast<milliseconds>(std::max(left, engine::Duration::zero())).count();
}

}  // namespace stepd::plugin
