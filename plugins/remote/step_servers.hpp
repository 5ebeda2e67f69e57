#pragma once

#include <boost/json/value.hpp>
#include <map>
#include <optional>
#include <stepd/plugin.hpp>
#include <string>

#include "plugins/remote/server.hpp"
#include "plugins/remote/settings.hpp"

namespace remote {

/// The servers that describe their own step types. A call goes to the server that the first word
/// of its type names. Any thread.
class StepServers final : public Server {
 public:
  /// Throws stepd::Refused for an invalid name or address.
  StepServers(const Settings& settings, const http::SharedClient& client);

  /// Throws stepd::RetryAfter with `unavailable_code` if the call did not reach its step.
  [[nodiscard]] Answer ask(stepd::Context& context, const stepd::JsonText& arguments,
                           const std::optional<stepd::JsonText>& output) const override;

  /// The server's answer to `describe`, which the daemon validates. Throws if there is none.
  [[nodiscard]] boost::json::value description(stepd::Context& context,
                                               const std::string& name) const;

 private:
  struct Entry {
    std::string url;
    SharedServer server;
  };
  std::map<std::string, Entry, std::less<>> servers_;  // by name
};

}  // namespace remote
