#pragma once

#include <functional>
#include <optional>

#include "host/core/rules/job_state.hpp"
#include "host/core/runtime/host.hpp"
#include "host/features/responses.hpp"
#include "host/features/scope.hpp"

namespace stepd::http {

/// Reads the parameter `wait`. Throws Refusal.
[[nodiscard]] std::optional<engine::Duration> wait_of(const std::optional<std::string>& given);

/// Throws Refusal if the caller's token or session has ended during a wait (X7), and StoreError if
/// that cannot be known.
void require_access(const Scope& scope);

/// What a request waits for.
struct JobWait {
  engine::JobId job;
  engine::Duration longest{};
  /// Empty: until it has settled, which is cheaper because other journal rows cause no read.
  std::function<bool(const engine::JobState&)> is_as_wanted{};
  /// With `is_as_wanted`: only journal rows with such an entry cause a read. Null: every row does.
  bool (*is_news)(const engine::Entry&) = nullptr;
  /// If set, it is tried at first and on news, and may answer the request without the job. The job
  /// is then read only when it settles, and at growing intervals.
  std::function<std::optional<Answer>(const Scope&)> shortcut{};
};

/// Continues a request with the job, or with nothing if the job has been removed. The scope is a
/// copy of the request's. It must own what it captures: the Request and the body's text are gone.
using AfterWait = std::function<Answer(const Scope& scope, std::optional<engine::JobState> job)>;

/// Answers with what `then` returns, as soon as the job is as wanted, the time is over, the client
/// has left or the server stops. No thread is held meanwhile. `then` may block briefly, throw a
/// Refusal, or wait again.
[[nodiscard]] Answer after_job(const Scope& scope, JobWait wait, AfterWait then);

/// The same for a typed operation, whose `then` returns the response or an Eventual one.
template <class Response>
[[nodiscard]] Eventual<Response> respond_after_job(const Scope& scope, JobWait wait,
                                                   const auto& then) {
  const auto answer = [then](const Scope& kept, const std::optional<engine::JobState>& job) {
    return Eventual<Response>(then(kept, job)).answer;
  };
  return Eventual<Response>(after_job(scope, std::move(wait), answer));
}

/// The same with the job's record, for a continuation that shows the job.
struct AwaitedJob {
  engine::LoadedJob loaded;
  engine::JobState state;
};
using AfterLoad = std::function<Answer(const Scope& scope, std::optional<AwaitedJob> job)>;
[[nodiscard]] Answer after_loading_job(const Scope& scope, JobWait wait, AfterLoad then);

/// Blocks. The job as soon as it is as wanted, or as it is when the time is over; nothing: it is
/// gone.
[[nodiscard]] std::optional<engine::JobState> wait_for_job(
    runtime::Host& host, engine::JobId job, engine::Duration longest,
    const std::function<bool(const engine::JobState&)>& is_as_wanted);

}  // namespace stepd::http
