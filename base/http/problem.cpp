#include "base/http/problem.hpp"

#include <utility>

#include "base/json/json_writer.hpp"

namespace stepd::http {

void refuse(int status, std::string code, std::string detail) {
  throw Refusal({.status = status, .code = std::move(code), .detail = std::move(detail)});
}

std::string_view phrase(int status) {
  switch (status) {
    case 200:
      return "OK";
    case 201:
      return "Created";
    case 204:
      return "No Content";
    case 400:
      return "Bad Request";
    case 401:
      return "Unauthorized";
    case 403:
      return "Forbidden";
    case 404:
      return "Not Found";
    case 405:
      return "Method Not Allowed";
    case 408:
      return "Request Timeout";
    case 409:
      return "Conflict";
    case 411:
      return "Length Required";
    case 413:
      return "Content Too Large";
    case 414:
      return "URI Too Long";
    case 417:
      return "Expectation Failed";
    case 422:
      return "Unprocessable Content";
    case 426:
      return "Upgrade Required";
    case 429:
      return "Too Many Requests";
    case 431:
      return "Request Header Fields Too Large";
    case 500:
      return "Internal Server Error";
    case 501:
      return "Not Implemented";
    case 503:
      return "Service Unavailable";
    case 507:
      return "Insufficient Storage";
    default:
      return "Unknown";
  }
}

std::string to_json(const Problem& problem) {
  std::string text;
  JsonWriter json(text);
  json.begin_object();
  json.member("type", "about:blank");
  json.member("title", phrase(problem.status));
  json.member("status", problem.status);
  json.member("detail", problem.detail);
  json.member("code", problem.code);
  if (!problem.id.empty()) json.member("id", problem.id);
  if (!problem.tenant.empty()) json.member("tenant", problem.tenant);
  if (!problem.errors.empty()) {
    json.key("errors");
    write_problems(json, problem.errors);
  }
  if (!problem.hints.empty()) {
    json.key("next");
    json.begin_array();
    for (const std::string& request : problem.hints) json.text(request);
    json.end_array();
  }
  json.end_object();
  return text;
}

}  // namespace stepd::http
