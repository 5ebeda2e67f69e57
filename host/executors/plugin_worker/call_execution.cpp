#include "host/executors/plugin_worker/call_execution.hpp"

#include <unistd.h>

#include <boost/json.hpp>
#include <stdexcept>
#include <utility>

#include "base/json/completed.hpp"
#include "base/json/json_cursor.hpp"
#include "base/json/json_value.hpp"
#include "base/schema/schema.hpp"
#include "host/core/runtime/clock.hpp"
#include "host/executors/plugin_worker/messages.hpp"
#include "host/executors/plugin_worker/session.hpp"
#include "host/executors/workers/memo_json.hpp"
#include "model/submit_child.hpp"

namespace stepd::plugin_worker {
namespace {

using workers::MessageWriter;

class SessionPorts final : public plugin::CallPorts {
 public:
  SessionPorts(Session& session, Call& call) : session_(session), call_(call) {}
  ~SessionPorts() override {
    if (!files_.empty() && !call_.files_user) plugin::share_contents(files_);
  }
  SessionPorts(const SessionPorts&) = delete;
  SessionPorts& operator=(const SessionPorts&) = delete;

  /// The plugin's process itself refuses what a worker cannot do (U14).
  plugin::HostAnswer answer(plugin::CallQuestion question) override {
    if (std::holds_alternative<plugin::TellRecords>(question)) return call_.records;
    if (std::holds_alternative<plugin::TellFiles>(question)) return files();
    if (const auto* job = std::get_if<plugin::CheckJob>(&question);
        job != nullptr && job->is_submit)
      return plugin::CheckedJob(engine::submit_child(call_.request, job->json));
    const auto* record = std::get_if<plugin::SaveRecord>(&question);
    if (record == nullptr) return plugin::answered_by(plugin::EmptyHost{}, question);
    MessageWriter ask("ask");
    if (record->kind == engine::StepBlob::Kind::memo) {
      ask.json("memo",
               workers::json_of_memo(
                   {.phase = call_.request.phase, .key = record->key, .bytes = record->bytes}));
    } else {
      ask.json("checkpoint", record->bytes).json("pending", pending_list(record->sends));
      call_.sends = record->sends.end();
    }
    const std::string reply = session_.ask(call_, std::move(ask));
    return workers::Message(reply).flag("saved") ? engine::BlobStatus::stored
                                                 : engine::BlobStatus::fenced;
  }
  void begins(const std::function<plugin::CpuClock()>& /*clock*/) override {
    if (call_.request.is_suspect) session_.started(call_);
  }
  void heartbeat() override { session_.beat(call_, std::nullopt, {}); }
  void progress(std::uint32_t permille, std::string note) override {
    session_.beat(call_, permille, note);
  }
  void log(std::int32_t level, std::string_view message, std::string_view fields_json) override {
    session_.log({call_.request, level, message, fields_json}, call_);
  }
  void log_process_output(std::string_view line) override {
    session_.settings().log_output(
        {.request = call_.request, .level = STEPD_LOG_INFO, .message = line, .fields_json = {}});
  }
  void stream(std::string_view chunk) override { session_.stream(chunk, call_); }
  engine::Now now() override { return runtime::SystemClock().now(); }

 private:
  /// The worker's own `files` says where it has mounted the daemon's folder.
  [[nodiscard]] plugin::JobFolder files() {
    if (call_.files_user && *call_.files_user != ::geteuid()) {
      return {.trouble =
                  "the worker does not run as stepd's user, so stepd could not delete its "
                  "files: name its group for the tenant " +
                  call_.request.tenant + " in files_groups, in stepd's configuration"};
    }
    std::filesystem::path folder = call_.files;
    if (const auto& own = session_.settings().files; !own.empty() && !folder.empty())
      folder = own / folder.lexically_relative(folder.parent_path().parent_path().parent_path());
    plugin::JobFolder created = plugin::create_job_folder(folder);
    files_ = created.path;
    return created;
  }

  Session& session_;
  Call& call_;
  std::string files_;  // It is empty until the call has asked for it.
};

/// Returns the function's history, or the recorded arguments of the listed operations.
std::string fetch_history(Session& session, Call& call, std::string_view operations) {
  const std::string reply =
      session.ask(call, MessageWriter("ask").flag("history", true).json("arguments", operations));
  const std::string_view history = workers::Message(reply).json_unless_null("history");
  if (history.empty()) throw std::runtime_error("stepd has not sent the function's history");
  return std::string(history);
}

engine::Outcome run_turn(Session& session, Call& call, plugin::CallPorts& ports) {
  return session.plugin_turns().run(
      call.request,
      [&](std::string_view operations) { return fetch_history(session, call, operations); },
      [&](const engine::CallRequest& request) {
        return call.step->contained->run(request, ports, call.stop.get_token());
      });
}

}  // namespace

std::optional<engine::Outcome> check_arguments(Call& call) {
  const engine::StepType& type = call.step->type;
  text::JsonText& args = call.request.args;
  if (type.args_schema.empty() || type.version != call.request.version) return std::nullopt;
  boost::json::monotonic_resource memory;
  boost::json::value value = text::value_of(args.view(), &memory);
  const text::SchemaVerdict verdict =
      text::check_and_complete(value, type.args_schema, {.pointer = "/args"});
  if (verdict.problems.empty()) {
    if (verdict.completed) args = text::JsonText(text::completed(args.view(), value));
    return std::nullopt;
  }
  const text::Problem& first = verdict.problems.front();
  return engine::Outcome{
      .kind = engine::OutcomeKind::not_started,
      .error = {.code = std::string(engine::bad_input_code),
                .message = "the arguments do not fit " + type.name + " of plugin " + type.plugin +
                           ": " + first.pointer + " " + first.message}};
}

engine::Outcome execute(Session& session, Call& call, plugin::CallsAhead* ahead) try {
  SessionPorts ports(session, call);
  if (ahead != nullptr) {
    if (auto outcome = ahead->next(call.request, ports, call.stop.get_token()))
      return *std::move(outcome);
  }
  if (call.stop.stop_requested()) return {.kind = engine::OutcomeKind::not_started};
  if (call.request.is_function) return run_turn(session, call, ports);
  return call.step->contained->run(call.request, ports, call.stop.get_token());
} catch (const std::exception& error) {
  return {.kind = engine::OutcomeKind::retry,
          .error = {.code = "host_trouble",
                    .message = std::string("the worker could not run the call: ") + error.what()}};
}

}  // namespace stepd::plugin_worker
