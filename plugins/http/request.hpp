#pragma once

#include <boost/describe.hpp>
#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <stepd/plugin.hpp>
#include <string>
#include <vector>

#include "plugins/http/client.hpp"

namespace http {

// NOLINTNEXTLINE(readability-identifier-naming): Jobs spell the methods by these names.
enum class Method : std::uint8_t { GET, POST, PUT, PATCH, DELETE, HEAD };
BOOST_DESCRIBE_ENUM(Method, GET, POST, PUT, PATCH, DELETE, HEAD)

/// The fields of a query or a form. A list repeats the name, and null omits it.
using Fields = std::map<std::string, stepd::JsonText>;

/// One part of multipart/form-data (RFC 7578). It has either `text` or `file`.
struct Part {
  std::string name;
  std::optional<std::string> text;
  std::optional<std::string> file;
  std::optional<std::string> filename;
  std::optional<std::string> type;
};
BOOST_DESCRIBE_STRUCT(Part, (), (name, text, file, filename, type))

struct RequestArguments {
  Method method = Method::GET;
  std::string url;
  std::map<std::string, std::string> headers;
  std::optional<stepd::JsonText> json;  // at most one of json, body, form, multipart and upload
  std::optional<std::string> body;
  std::optional<std::chrono::milliseconds> timeout;
  std::optional<std::string> sign;  // the name of a secret of the configuration
  std::optional<bool> webhook;      // every status but 2xx and 410 is retried
  std::optional<Fields> query;
  std::optional<Fields> form;
  std::optional<std::vector<Part>> multipart;
  std::optional<std::string> upload;  // This and `download` are paths in the tenant's folder.
  std::optional<std::string> download;
  std::optional<bool> follow_redirects;
  std::optional<std::vector<int>> accept_statuses;  // These succeed as well as 2xx.
  std::optional<std::string> connection;
  std::optional<std::vector<int>> retry_statuses;  // These are retried, even a 2xx.
};
BOOST_DESCRIBE_STRUCT(RequestArguments, (),
                      (method, url, headers, json, body, timeout, sign, webhook, query, form,
                       multipart, upload, download, follow_redirects, accept_statuses, connection,
                       retry_statuses))

/// A file that `download` has written.
struct SavedFile {
  std::string path;
  std::int64_t bytes = 0;
};
BOOST_DESCRIBE_STRUCT(SavedFile, (), (path, bytes))

/// One of the last five is there, unless the response has no body. If the body had to be changed to
/// become `json` or `body`, the next field has the original as well.
struct Response {
  int status = 0;
  std::map<std::string, std::string> headers;  // names in lower case
  std::optional<stepd::JsonText> json;         // the answer says it is JSON, and it can be kept
  std::optional<std::string> body;
  std::optional<std::string> body_base64;  // the body is not UTF-8
  std::optional<SavedFile> file;
  std::optional<std::string> unreadable;  // This says why the body is missing.
};
BOOST_DESCRIBE_STRUCT(Response, (), (status, headers, json, body, body_base64, file, unreadable))

class NamedConnection;
/// The plugin's description fills this, and shares it with the object of each call.
using SharedConnections = std::shared_ptr<std::map<std::string, NamedConnection>>;

/// One HTTP request. 2xx and the accepted statuses succeed. An error is refused if statuses.hpp
/// calls it permanent and it has no Retry-After; any other is retried.
class Request : public stepd::Step<RequestArguments, Response> {
 public:
  explicit Request(SharedClient client, SharedConnections connections = {})
      : client_{std::move(client)}, connections_{std::move(connections)} {}
  Response execute(stepd::Context& context, const RequestArguments& arguments);

 private:
  SharedClient client_;
  SharedConnections connections_;
};

void describe(stepd::Plugin& plugin, const SharedClient& client);

}  // namespace http
