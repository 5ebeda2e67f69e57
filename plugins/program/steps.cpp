#include "plugins/program/steps.hpp"

#include <algorithm>
#include <cerrno>
#include <functional>
#include <memory>
#include <ranges>
#include <stepd/shared_files.hpp>
#include <string>
#include <string_view>
#include <system_error>
#include <variant>

#include "plugins/program/log_file.hpp"
#include "plugins/program/output.hpp"

namespace program {
namespace {

/// As sysexits.h has it: try again later.
constexpr int temporary_failure = 75;

void add_facts(std::map<std::string, std::string>& environment, const stepd::Context& context) {
  environment["STEPD_IDEMPOTENCY_KEY"] = context.idempotency_key();
  environment["STEPD_EXECUTE_KEY"] = context.execute_key();
  environment["STEPD_JOB"] = context.job_id();
  environment["STEPD_STEP"] = context.step_id();
  environment["STEPD_ATTEMPT"] = std::to_string(context.attempt());
  environment["STEPD_FENCING_TOKEN"] = std::to_string(context.facts().fencing_token());
  if (!context.facts().traceparent().empty())
    environment["TRACEPARENT"] = context.facts().traceparent();
  if (!context.facts().tracestate().empty())
    environment["TRACESTATE"] = context.facts().tracestate();
}

[[nodiscard]] Verdict verdict_on(int status, const ExitCodes& codes) {
  if (status == 0) return Verdict::succeeded;
  const auto named = codes.find(std::to_string(status));
  if (named != codes.end()) return named->second;
  if (status == temporary_failure) return Verdict::retry;
  const auto other = codes.find("other");
  return other == codes.end() ? Verdict::failed : other->second;
}

/// How a program ended, told as what the step answers.
class Answer final {
 public:
  Answer(const Permitted& permitted, std::string name, std::string errors)
      : permitted_{permitted}, name_{std::move(name)}, errors_{std::move(errors)} {}

  void operator()(const Exited& end) const {
    const auto code = "exit_" + std::to_string(end.status);
    const auto message = told("ended with " + std::to_string(end.status));
    switch (verdict_on(end.status, permitted_.exit_codes)) {
      case Verdict::succeeded:
        return;
      case Verdict::retry:
        throw stepd::Retry{code, message};
      case Verdict::refused:
        throw stepd::Refused{code, message};
      case Verdict::failed:
        throw stepd::Failed{code, message};
    }
  }
  [[noreturn]] void operator()(const Killed& end) const {
    throw stepd::EffectUnknown{"signal_" + std::to_string(end.signal),
                               told("was ended by signal " + std::to_string(end.signal))};
  }
  [[noreturn]] void operator()(const TimedOut&) const {
    throw stepd::EffectUnknown{"timed_out",
                               told("was ended: it had not come to its end within " +
                                    std::to_string(permitted_.order.timeout.count()) + " ms")};
  }
  [[noreturn]] void operator()(const Stopped&) const { throw stepd::Cancelled{}; }
  /// What this machine lacks now it may have later; what is wrong with the file stays.
  [[noreturn]] void operator()(const NotStarted& end) const {
    const auto& order = permitted_.order;
    const auto message = (end.is_folder ? "there is no way into the folder " + order.folder
                                        : order.file + " cannot be run") +
                         ": " + std::generic_category().message(end.error);
    const bool is_short = end.error == EAGAIN || end.error == ENOMEM || end.error == ENFILE ||
                          end.error == EMFILE || end.error == ETXTBSY || end.error == EIO;
    if (is_short) throw stepd::Retry{"not_started", message, {}, true};
    throw stepd::Refused{end.is_folder ? "no_folder" : "no_program", message};
  }

 private:
  [[nodiscard]] std::string told(const std::string& fact) const {
    return name_ + " " + fact + (errors_.empty() ? "" : ": " + errors_);
  }

  const Permitted& permitted_;
  std::string name_;
  std::string errors_;  // what it said last
};

/// A program that has succeeded.
struct Finished {
  Permitted permitted;
  Result result;
};

[[noreturn]] void throw_too_large(const std::string& limit) {
  throw stepd::Failed{"output_too_large",
                      "the command has succeeded, but its standard output exceeds " + limit +
                          ": set output_format to none to only log it, or raise that limit"};
}

[[noreturn]] void throw_bad_output(const std::string& expected, const Result& result) {
  throw stepd::Failed{"bad_output", "the command has succeeded, but its standard output is not " +
                                        expected +
                                        "; print messages to standard error, or change "
                                        "output_format. It ends with: " +
                                        readable(result.last_output)};
}

/// The program has done its work, so what is wrong with its output is no reason to run it again.
[[nodiscard]] stepd::JsonText kept(stepd::Context& context, const Finished& finished,
                                   bool is_read_by_undo = false) {
  const auto format = finished.permitted.output_format;
  const Result& result = finished.result;
  if (format == OutputFormat::none) return stepd::JsonText{"null"};
  // A step of version 1 was accepted when any JSON counted, such as a commit id of digits.
  const std::size_t start = result.output.find_first_not_of(" \t\r\n");
  const bool may_be_json =
      format ? format == OutputFormat::json
             : context.facts().step_version() == 1 || result.output.find_first_of("{[") == start;
  if (!result.is_cut && may_be_json) {
    const auto json = parsed(result.output);
    if (json && context.takes_output(*json)) return *json;
    if (!json && format) throw_bad_output("JSON", result);
  }
  if (!result.is_cut && format != OutputFormat::json) {
    auto text = text_of(result.output);
    if (format && !text.text().starts_with('"')) throw_bad_output("UTF-8", result);
    if (context.takes_output(text)) return text;
  }
  if (!format && !is_read_by_undo && !(may_be_json && is_json_prefix(result.output))) {
    // This is an object, so that a step that expects the whole text as a string refuses it.
    return stepd::JsonText{R"({"truncated":true,"tail":)" +
                           stepd::json_text(readable(result.last_output)) + "}"};
  }
  if (!result.is_cut) throw_too_large("stepd's output_bytes_max or json_depth_max");
  throw_too_large("the program plugin's output_bytes_max of " +
                  std::to_string(finished.permitted.order.output_bytes_max));
}

[[nodiscard]] bool has_succeeded(const End& end, const ExitCodes& codes) {
  const auto* exited = std::get_if<Exited>(&end);
  return exited != nullptr && verdict_on(exited->status, codes) == Verdict::succeeded;
}

/// Returns the log file, which `order` borrows, or null.
[[nodiscard]] std::unique_ptr<LogFile> prepare_files(const files::TenantFolder& folder,
                                                     const Request& request, Order& order) try {
  if (request.files) {
    order.environment["STEPD_FILES"] = folder.create_folder(*request.files, "/files").string();
  }
  if (!request.log_file) return nullptr;
  auto log = std::make_unique<LogFile>(folder.place_of(*request.log_file, "/log_file"));
  order.copy_log = std::bind_front(&LogFile::append, log.get());
  return log;
} catch (const files::FileError& error) {
  files::throw_answer(error);
}

[[nodiscard]] Finished run_for(stepd::Context& context, const Commands& commands,
                               const Request& request) {
  auto permitted = commands.permit(request);
  if (!request.timeout) {
    permitted.order.timeout = context.facts().request_timeout(permitted.order.timeout);
  }
  add_facts(permitted.order.environment, context);
  // The last attempt fails permanently, so that the attempts also end after a pivot.
  const std::uint32_t attempts_max = request.attempts_max.value_or(1);
  if ((attempts_max == 0 || context.attempt() < attempts_max) &&
      !std::ranges::contains(permitted.exit_codes | std::views::values, Verdict::retry)) {
    permitted.exit_codes.emplace("other", Verdict::retry);
  }
  const auto log = prepare_files(commands.folder_of(context), request, permitted.order);
  context.throw_if_stop_requested();
  // The job's log keeps debug lines, and stepd's own log by default does not.
  auto result = run(
      permitted.order, context.stop_fd(), [&] { context.heartbeat(); },
      [&](std::string_view line) { context.debug(line); });
  permitted.order.copy_log = nullptr;
  if (request.files && request.files->starts_with("stepd-jobs/")) {
    // What the program has moved into the job's folder is still closed to other users' workers.
    const std::string& folder = permitted.order.environment.at("STEPD_FILES");
    if (stepd::detail::is_shared(folder)) stepd::detail::share_contents(folder);
  }
  // The program has done its work, so a missing log changes nothing about its outcome.
  if (const auto failure = log ? log->commit() : std::string{}; !failure.empty()) {
    context.warning("/log_file is not saved: " + failure);
  }
  if (!has_succeeded(result.end, permitted.exit_codes)) {
    // Many tools print their errors to standard output.
    const auto output = readable(result.last_output);
    const auto errors = readable(result.last_errors);
    if (!permitted.order.logs_output && !output.empty()) context.debug(output);
    std::visit(Answer{permitted, request.command, errors.empty() ? output : errors}, result.end);
  }
  return {std::move(permitted), std::move(result)};
}

}  // namespace

stepd::JsonText Run::execute(stepd::Context& context, const Request& request) {
  return kept(context, run_for(context, **commands_, request));
}

stepd::JsonText RunUndoable::execute(stepd::Context& context, const UndoableRequest& request) {
  // NOLINTNEXTLINE(bugprone-unchecked-optional-access): The plugin sets it before any call.
  return kept(context, run_for(context, **commands_, request.run), !request.undo.input);
}

void RunUndoable::compensate(stepd::Context& context, const UndoableRequest& request,
                             const std::optional<stepd::JsonText>& output) {
  auto undo = request.undo;
  if (!undo.input) undo.input = output;
  static_cast<void>(run_for(context, **commands_, undo));
}

void describe(stepd::Plugin& plugin, const SharedCommands& commands) {
  plugin.on_init<Settings>([commands](const Settings& settings) { commands->emplace(settings); });
  plugin.step<Run>("program.run", commands)
      .version(2, 1)
      .title("Run a program")
      .description(
          "A command that the operator has described, or any where that is allowed. Its standard "
          "output is the output. Exit status 0 succeeds, 75 is tried again, others fail unless "
          "exit_codes says otherwise.")
      .sends_requests()
      .default_value(&Request::arguments, {})
      .default_value(&Request::environment, {})
      .default_value(&Request::exit_codes, {});
  plugin.saga<RunUndoable>("program.run_undoable", commands)
      .version(2, 1)
      .title("Run a program that another one undoes")
      .description(
          "As program.run. The other one finds the output of the first on its standard input, and "
          "its key in STEPD_EXECUTE_KEY; it may run when the first has done nothing.")
      .sends_requests()
      .default_value(&Request::arguments, {})
      .default_value(&Request::environment, {})
      .default_value(&Request::exit_codes, {});
}

}  // namespace program
