#pragma once

#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/http/connections.hpp"
#include "base/http/reply.hpp"
#include "host/core/runtime/host.hpp"
#include "host/features/access/access.hpp"
#include "host/features/connectors/connection_usage.hpp"
#include "host/features/jobs/news_mailbox.hpp"
#include "host/features/monitoring/recent_calls.hpp"
#include "host/features/proxy/public_url.hpp"
#include "host/features/request.hpp"
#include "model/definition.hpp"

namespace stepd::rehearsal {
class CalledCode;
}

namespace stepd::runtime {
class JobLogs;
class ProgressBoard;
class WorkflowCache;
}  // namespace stepd::runtime

namespace stepd::storage {
class Eraser;
class LinkReader;
class Survey;
}  // namespace stepd::storage

namespace stepd::workers {
class Workers;
enum class HostState : std::uint8_t;
}  // namespace stepd::workers

namespace stepd::http {

class ErasureMarks;
class ConnectionSeat;
class JobFigures;
class PluginControl;
class TenantQuotas;
class JobFiles;
class Upkeep;
class Webhooks;
struct Scope;

/// Routes of another protocol, served beside those of the table of operations.
struct Mount {
  std::string_view base{};  // for messages; a literal
  bool (*serves)(std::string_view path) = [](std::string_view) { return false; };
  Answer (*answer)(const Scope& scope, const Head& head, Body& body) = nullptr;
};

/// A configured broker, without its address and credentials.
struct BrokerLine {
  std::string name{};
  std::string driver{};
  std::vector<std::string> tenants{};
  std::vector<std::string> sources{};  // one without `{tenant}` belongs to the first tenant
};

/// A body may have so much beside its one large field.
inline constexpr std::size_t other_fields_bytes_max = std::size_t{64} << 10U;

/// What the door checks and says by itself.
struct ApiSettings {
  std::string version;  // of stepd
  engine::Limits limits;
  engine::PolicyDefaults defaults;
  std::uint64_t job_bytes_max = 16ULL << 20U;    // a job as sent
  std::uint64_t batch_bytes_max = 64ULL << 20U;  // a batch of them
  /// This bounds a body whose values are never stored in parts, such as definitions (Z7).
  std::uint64_t document_bytes_max = 16ULL << 20U;
  std::size_t batch_jobs_max = 100'000;
  std::size_t batch_answers_bytes_max = 64ULL << 20U;
  Mount dtm{};
  std::set<std::string, std::less<>> dtm_steps{};  // types that DTM servers may call
  std::chrono::milliseconds heartbeat = std::chrono::seconds(15);  // of an event stream
  /// Has the steps' own code called in tests of jobs; borrowed. None: this daemon does not.
  rehearsal::CalledCode* real_steps = nullptr;
  Upkeep* upkeep = nullptr;       // borrowed; needed for backups, the doctor and metrics
  JobFiles* job_files = nullptr;  // It is borrowed, and may be null.
  bool traces = false;            // a submit's traceparent is recorded
  bool audits_submits = false;    // what programs do with the role `submit` is in the audit, too
  storage::Survey* survey = nullptr;  // borrowed; needed for lists and bulk reruns
  JobFigures* figures = nullptr;      // borrowed; needed for counts, history and failures
  std::vector<BrokerLine> brokers{};
  workers::Workers* workers = nullptr;   // It is borrowed. Without it, workers are refused.
  Webhooks* webhooks = nullptr;          // It is borrowed. Without it, no webhook can be applied.
  runtime::JobLogs* job_logs = nullptr;  // It is borrowed. Without it, all logs are empty.
  const runtime::ProgressBoard* progress = nullptr;  // It is borrowed, and may be absent.
  runtime::WorkflowCache* workflows = nullptr;       // It is borrowed, and may be absent.
  PublicUrl public_url{};
  TenantQuotas* quotas = nullptr;        // It is borrowed. Without it, no tenant has a quota.
  PluginControl* plugins = nullptr;      // It is borrowed. Without it, no build can be deployed.
  bool rescans_plugins = false;          // Changed plugin files are loaded before each POST (J15).
  storage::LinkReader* links = nullptr;  // It is borrowed. An erasure needs it, and the next.
  /// Runs the work on the thread that writes to the store, and returns why that failed.
  using ErasureWork = std::function<void(storage::Eraser&, engine::Epoch)>;
  std::function<std::optional<std::string>(const ErasureWork&)> with_eraser{};
  ErasureMarks* erasure_marks = nullptr;  // It is borrowed, and an erasure needs it too.
  std::shared_ptr<std::atomic<std::uint64_t>> erased_records =
      std::make_shared<std::atomic<std::uint64_t>>();
  /// Where a browser finds the dashboard, without a path; empty: the daemon has no TCP address.
  std::function<std::string()> dashboard = [] { return std::string(); };
  std::function<std::vector<RecentCalls::Minute>()> recent_calls = [] {
    return std::vector<RecentCalls::Minute>();
  };
  std::function<ConnectionFigures()> connections = [] { return ConnectionFigures{}; };
  std::function<std::vector<ConnectionUsage>()> connection_usage = [] {
    return std::vector<ConnectionUsage>();
  };
  std::string host_name{};
  std::size_t calls_max = 0;  // This is the setting `workers`.
  /// What readiness goes by; it must not block. Without it, the host counts as serving.
  std::function<workers::HostState()> host_state{};
  /// What liveness goes by: how long the engine has not reacted. It must not block.
  std::function<engine::Duration()> unresponsive_for = [] { return engine::Duration{}; };
  /// Told of what leaves no other trace, as a log line. Any thread.
  std::function<void(const std::string&)> note = [](const std::string&) {};
};

/// Bodies may be as large as it takes to send arguments as large as the limits allow.
[[nodiscard]] ApiSettings settings_within(const engine::Limits& limits);

/// Returns the limits for a definition that is stored whole, such as a schedule (Z7).
[[nodiscard]] engine::Limits inline_limits(const ApiSettings& settings);

/// How many requests were answered, by route and by the first digit of their status.
using RequestCounts = std::vector<std::array<std::atomic<std::uint64_t>, 6>>;

/// What every route works with, for as long as one request lasts.
struct Scope {
  runtime::Host& host;
  access::Access& access;
  const ApiSettings& settings;
  const RequestCounts& requests;
  const access::Caller& caller;
  std::optional<engine::TraceLink> trace;  // the caller's
  NewsHub& news;
  ConnectionSeat* seat =
      nullptr;  // It is that of the request's connection, until the route returns.
};

/// A copy of a scope for work that goes on after its route has returned.
class KeptScope {
 public:
  explicit KeptScope(const Scope& of)
      : caller_(of.caller), scope_{of.host, of.access, of.settings, of.requests,
                                   caller_, of.trace,  of.news} {}
  KeptScope(const KeptScope&) = delete;
  KeptScope& operator=(const KeptScope&) = delete;

  [[nodiscard]] const Scope& operator*() const { return scope_; }
  [[nodiscard]] const Scope* operator->() const { return &scope_; }

 private:
  const access::Caller caller_;
  const Scope scope_;
};

/// The trace that a request continues, by its headers.
[[nodiscard]] std::optional<engine::TraceLink> trace_in(const Head& head);

}  // namespace stepd::http
