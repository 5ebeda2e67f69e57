#include "plugins/grpc/steps.hpp"

#include <boost/describe/enum_to_string.hpp>

#include "plugins/grpc/statuses.hpp"

namespace rpc {
namespace {

using Cause = CallFailed::Cause;

[[noreturn]] void refuse(std::string code, std::string message) {
  throw stepd::Refused{std::move(code), std::move(message)};
}

[[nodiscard]] Call call_of(const CallArguments& arguments, const std::string& token,
                           std::string_view key, std::chrono::milliseconds timeout) {
  const auto slash = arguments.method.find('/');
  if (slash == 0 || slash == std::string::npos || slash + 1 == arguments.method.size()) {
    refuse("bad_method", "/method: must be PACKAGE.SERVICE/METHOD, as in shop.Orders/Place");
  }
  Call call{.method = arguments.method,
            .message = arguments.message.text(),
            .metadata = arguments.metadata,
            .timeout = arguments.timeout.value_or(timeout)};
  if (call.timeout.count() <= 0) refuse("bad_timeout", "/timeout: must be above zero");
  for (const auto& [name, value] : arguments.metadata) {
    if (!is_metadata(name, value)) {
      refuse("bad_metadata", "/metadata/" + name +
                                 ": a name has small letters, digits and -_. alone and neither "
                                 "begins with grpc- nor ends with -bin; a value is ASCII");
    }
  }
  if (!token.empty() && !call.metadata.emplace("authorization", "Bearer " + token).second) {
    refuse("bad_metadata", "/metadata/authorization: is set by the token of the server");
  }
  call.metadata.emplace("idempotency-key", key);
  return call;
}

/// By what the codes say of the work, and whether it may be done later.
[[noreturn]] void throw_status(const CallFailed& failed, const std::string& message) {
  const auto code =
      std::string{"grpc_"} + boost::describe::enum_to_string(failed.status(), "other");
  switch (verdict_on(failed)) {
    case Verdict::refused:
      throw stepd::Refused{code, message};
    case Verdict::failed:
      throw stepd::Failed{code, message};
    case Verdict::temporary:
      if (!failed.retry_after) throw stepd::Retry{code, message, {}, failed.was_never_sent};
      throw stepd::RetryAfter{*failed.retry_after, code, message, {}, failed.was_never_sent};
    case Verdict::effect_unknown:
      break;
  }
  throw stepd::EffectUnknown{code, message};
}

[[noreturn]] void throw_failed(const CallFailed& failed, const CallArguments& arguments) {
  const auto message = arguments.method + " of " + arguments.server + ": " + failed.what();
  switch (failed.cause()) {
    case Cause::stopped:
      if (failed.was_never_sent) throw stepd::Retry{"stopped", message, {}, true};
      throw stepd::Cancelled{};
    case Cause::denied:
      refuse(stepd::network::AddressDenied::code, message);
    case Cause::no_schema:
      refuse("no_schema", message);
    case Cause::unknown_method:
      refuse("unknown_method", message);
    case Cause::bad_message:
      refuse("bad_message", message);
    case Cause::bad_answer:
      throw stepd::Failed{"bad_answer", message};
    case Cause::status:
      break;
  }
  throw_status(failed, message);
}

}  // namespace

stepd::JsonText CallMethod::execute(stepd::Context& context, const CallArguments& arguments) {
  context.throw_if_stop_requested();
  try {
    // NOLINTNEXTLINE(bugprone-unchecked-optional-access): the servers exist after init
    auto& servers = **servers_;
    const auto [client, token] = servers.reach(arguments.server);
    auto call = call_of(arguments, token, context.idempotency_key(),
                        context.facts().request_timeout(servers.timeout()));
    context.facts().add_traceparent(call.metadata);
    stepd::JsonText answer{client->call(call, context.stop_fd())};
    if (context.takes_output(answer)) return answer;
  } catch (const CallFailed& failed) {
    throw_failed(failed, arguments);
  } catch (const stepd::BadValue& error) {
    throw stepd::Failed{"bad_answer",
                        arguments.method + " has answered what is no JSON: " + error.what()};
  }
  throw stepd::Failed{"answer_too_large", arguments.method +
                                              " has done its work, but its answer is more than "
                                              "stepd keeps: raise output_bytes_max of stepd"};
}

void describe(stepd::Plugin& plugin, const SharedServers& servers) {
  plugin.on_init<Settings>([servers](const Settings& settings) { servers->emplace(settings); });
  plugin.step<CallMethod>("grpc.call", servers)
      .title("Call a gRPC method")
      .description(
          "One message there and one back, both as JSON; the answer is the output. What the method "
          "takes is asked of the server, or stands in a file. The idempotency key goes along as "
          "metadata.")
      .sends_requests({.timeout = Settings{}.timeout, .is_configurable = true})
      .outage(std::chrono::days(1))
      .default_value(&CallArguments::message, stepd::JsonText{"{}"})
      .default_value(&CallArguments::metadata, {});
}

}  // namespace rpc
