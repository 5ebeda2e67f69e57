#pragma once

#include <stepd/plugin.h>

#include <atomic>
#include <list>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "host/core/call/call_answer.hpp"
#include "host/core/call/call_handle.hpp"
#include "host/core/call/call_records.hpp"
#include "host/core/call/call_stop.hpp"
#include "host/core/call/current_call.hpp"
#include "host/core/call/step_call.hpp"

namespace stepd::plugin {

/// The functions every call is offered.
[[nodiscard]] const stepd_host_calls& host_calls();

/// One call as the plugin sees it, through its handle.
class CallContext final {
 public:
  CallContext(const StepModule& module, const engine::CallRequest& called, CallPorts& behind,
              std::stop_token stop_token, const engine::Limits& bounds);
  ~CallContext();
  CallContext(const CallContext&) = delete;
  CallContext& operator=(const CallContext&) = delete;

  [[nodiscard]] stepd_context* handle() { return handle_; }
  /// The call is over: nobody is inside a host function when it returns, and none lets anybody in.
  void close();

  [[nodiscard]] const stepd_call& facts() const { return facts_; }
  [[nodiscard]] CurrentCall current() const noexcept {
    return {request.id, step.type.module, step.type.name.c_str()};
  }
  /// Until the time-out or the deadline, whichever is first; INT64_MAX: neither.
  [[nodiscard]] std::int64_t milliseconds_left();
  /// As the ABI has it.
  [[nodiscard]] stepd_status wait_result(std::string_view key, std::uint32_t index,
                                         stepd_str* json) const;
  /// See CallAnswer. Any thread.
  [[nodiscard]] std::optional<stepd_status> answer_to_job(std::string_view key);
  /// Stays as it is until the call ends. Any thread.
  [[nodiscard]] stepd_str lend_text(std::string text);

  /// Asks the host for an earlier step's output that has parts, and keeps it for the call (Z5). Any
  /// thread.
  [[nodiscard]] text::JsonText whole_output(const std::string& step_id);

  /// Returns the path of the call's scratch folder. Any thread. Throws std::system_error.
  [[nodiscard]] stepd_str scratch();

  const StepModule& step;
  const engine::CallRequest& request;
  CallPorts& ports;
  const engine::Limits& limits;
  CallStop stop;
  CallRecords records;
  std::mutex answer_mutex;
  CallAnswer answer;  // guarded by answer_mutex while the call runs
  // The call has used this feature, which `stepd worker` lacks (U14).
  std::atomic<const char*> missing_feature = nullptr;

 private:
  void fill_facts();
  void tell_events();

  engine::SteadyPoint started_{};  // known when there is a time-out
  std::mutex lent_mutex_;          // guards lent_, scratch_ and whole_outputs_
  std::string scratch_;
  std::map<std::string, text::JsonText> whole_outputs_;
  int scratch_owner_ = 0;            // This is a process id.
  std::list<std::string> lent_;      // unlike a deque, nothing to allocate while it is empty
  std::vector<std::string> events_;  // by ended wait; empty: its time was up
  std::string job_id_;
  std::string outermost_job_id_;
  std::string first_job_id_;  // It is empty unless the job has been resumed.
  std::string idempotency_key_;
  std::string execute_key_;  // empty: it is the same
  std::string traceparent_;
  stepd_call facts_{};
  CallHandle* handle_ = nullptr;  // taken last, so that nobody comes in before all is there
};

}  // namespace stepd::plugin
