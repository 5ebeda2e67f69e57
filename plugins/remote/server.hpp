#pragma once

#include <chrono>
#include <memory>
#include <optional>
#include <stepd/plugin.hpp>

#include "plugins/http/client.hpp"
#include "plugins/remote/answer.hpp"
#include "plugins/remote/question.hpp"
#include "plugins/remote/settings.hpp"

namespace remote {

/// Who serves one step type. Any thread.
class Server {
 public:
  virtual ~Server() = default;

  /// One call of a step, in any phase. `output` is that of execute, as far as it is known. Throws
  /// what the step is to answer where the server has not.
  [[nodiscard]] virtual Answer ask(stepd::Context& context, const stepd::JsonText& arguments,
                                   const std::optional<stepd::JsonText>& output) const = 0;
};
using SharedServer = std::shared_ptr<const Server>;  // owned by the objects of its calls

/// The server at one address. Any thread.
class Transport : public Server {
 public:
  [[nodiscard]] Answer ask(stepd::Context& context, const stepd::JsonText& arguments,
                           const std::optional<stepd::JsonText>& output) const final {
    return send(context, question_of(context, arguments, output, timeout()));
  }

  /// Like `ask`, for a caller that adds to the question.
  [[nodiscard]] virtual Answer send(stepd::Context& context, Question question) const = 0;
  /// Applies to a call for which the host sets none.
  [[nodiscard]] virtual std::chrono::milliseconds timeout() const = 0;
};
using SharedTransport = std::shared_ptr<const Transport>;  // owned like a SharedServer

/// Says which addresses the servers may have.
[[nodiscard]] inline stepd::network::EgressGuard remote_egress() {
  return stepd::network::EgressGuard::of_plugin("remote");
}

/// Stands for a call that was not made because its address is denied. A compensation then parks,
/// and a probe stays without a result.
[[nodiscard]] inline Answer denied_answer(const std::string& message) {
  return {
      .outcome = Outcome::refused, .code = stepd::network::AddressDenied::code, .message = message};
}

/// By HTTP. The client is filled when the plugin starts. Throws stepd::Refused when the address is
/// none, as does the next.
[[nodiscard]] SharedTransport http_server(const StepSettings& settings, http::SharedClient client);

/// By gRPC: the address begins with grpc:// or grpcs://.
[[nodiscard]] SharedTransport grpc_server(const StepSettings& settings, const std::string& ca_file);
[[nodiscard]] bool is_of_grpc(const std::string& url);

/// One of the two, by the address.
[[nodiscard]] inline SharedTransport server_at(const StepSettings& settings,
                                               const std::string& ca_file,
                                               const http::SharedClient& client) {
  return is_of_grpc(settings.url) ? grpc_server(settings, ca_file) : http_server(settings, client);
}

[[nodiscard]] inline Answer timed_out_answer(const std::string& message, bool was_never_sent) {
  Answer answer;
  answer.outcome = was_never_sent ? Outcome::retry : Outcome::effect_unknown;
  answer.code = "timed_out";
  answer.message = message;
  answer.no_effect = was_never_sent;
  return answer;
}

/// Returns the answer of a call that its timeout has stopped, and throws that of any other stop.
[[nodiscard]] inline Answer stopped_answer(const stepd::Context& context,
                                           const std::string& message, bool was_never_sent) {
  const auto left = context.time_left();
  if (left && left->count() <= 0) return timed_out_answer(message, was_never_sent);
  if (was_never_sent) throw stepd::Retry{"stopped", message, {}, was_never_sent};
  throw stepd::Cancelled{};
}

}  // namespace remote
