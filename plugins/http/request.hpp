#pragma once

#include <boost/describe.hpp>
#include <chrono>
#include <map>
#include <optional>
#include <stepd/plugin.hpp>
#include <string>

#include "plugins/http/client.hpp"

namespace http {

enum class Method { GET, POST, PUT, PATCH, DELETE };
BOOST_DESCRIBE_ENUM(Method, GET, POST, PUT, PATCH, DELETE)

struct RequestArguments {
  Method method = Method::GET;
  std::string url;
  std::map<std::string, std::string> headers;
  std::optional<stepd::JsonText> json;  // at most one of json and body
  std::optional<std::string> body;
  std::optional<std::chrono::milliseconds> timeout;
  std::optional<std::string> sign;  // the name of a secret of the configuration
  std::optional<bool> webhook;      // every status but 2xx and 410 is retried
};
BOOST_DESCRIBE_STRUCT(RequestArguments, (),
                      (method, url, headers, json, body, timeout, sign, webhook))

/// One of the last three is there, unless the answer has no body. If `json` had to be changed to be
/// stored, `body` has the exact text as well.
struct Response {
  int status = 0;
  std::map<std::string, std::string> headers;  // names in lower case
  std::optional<stepd::JsonText> json;         // the answer says it is JSON, and it can be kept
  std::optional<std::string> body;
  std::optional<std::string> body_base64;  // the body is not UTF-8
};
BOOST_DESCRIBE_STRUCT(Response, (), (status, headers, json, body, body_base64))

/// One HTTP request. 2xx succeeds and 3xx fails. An error is refused if statuses.hpp calls it
/// permanent and it has no Retry-After; any other is retried.
class Request : public stepd::Step<RequestArguments, Response> {
 public:
  explicit Request(SharedClient client) : client_{std::move(client)} {}
  Response execute(stepd::Context& context, const RequestArguments& arguments);

 private:
  SharedClient client_;
};

void describe(stepd::Plugin& plugin, const SharedClient& client);

}  // namespace http
