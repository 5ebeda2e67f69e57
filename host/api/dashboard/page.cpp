#include "host/api/dashboard/page.hpp"

#include <algorithm>
#include <array>

#include "base/http/problem.hpp"

namespace stepd::http {
namespace {

constexpr std::string_view index_path = "/dashboard/index.html";
constexpr std::string_view rules_of_the_page =
    "Content-Security-Policy: default-src 'none'; script-src 'self'; style-src 'self'; "
    "connect-src 'self'; img-src 'self'; base-uri 'none'; form-action 'none'; "
    "frame-ancestors 'none'; require-trusted-types-for 'script'\r\n"
    "X-Content-Type-Options: nosniff\r\n"
    "Referrer-Policy: no-referrer\r\n";

bool is_view(std::string_view path) {
  constexpr auto views = std::to_array<std::string_view>(
      {"/",          "/jobs",          "/search",      "/messages",  "/dead-letters",
       "/sagas",     "/subscriptions", "/workflows",   "/schedules", "/queues",
       "/limits",    "/doctor",        "/connections", "/plugins",   "/workers",
       "/hosts",     "/audit",         "/tokens",      "/webhooks",  "/quotas",
       "/step-types"});
  if (std::ranges::find(views, path) != views.end()) return true;
  constexpr std::string_view job = "/jobs/";
  return path.size() > job.size() && path.starts_with(job) &&
         path.find('/', job.size()) == std::string_view::npos;
}

/// The scripts learn the prefix from their own address.
std::string index_for(const PageContext& context, const PageFile& index) {
  constexpr std::string_view link = "\"/dashboard/";
  std::string text(index.text);
  for (auto at = text.find(link); at != std::string::npos; at = text.find(link, at + 1)) {
    text.insert(at + 1, context.prefix);
  }
  if (context.has_proxy_user) text.insert(text.find("<title>"), "<meta name=\"sign-on\">\n");
  return text;
}

}  // namespace

const PageFile* page_file_at(std::string_view path) {
  const std::string_view wanted = is_view(path) ? index_path : path;
  const auto found = std::ranges::find(page_files(), wanted, &PageFile::path);
  return found == page_files().end() ? nullptr : &*found;
}

Reply page_reply(const PageFile& file, const Head& head, const PageContext& context) {
  if (head.method != "GET" && head.method != "HEAD") {
    Reply reply = reply_to({.status = 405,
                            .code = "method_not_allowed",
                            .detail = std::string(head.method) + " does not apply to " +
                                      std::string(head.path) + "; GET, HEAD does"});
    reply.fields = "Allow: GET, HEAD\r\n";
    return reply;
  }
  return {.body = file.path == index_path ? index_for(context, file) : std::string(file.text),
          .content_type = file.content_type,
          .fields = std::string(rules_of_the_page)};
}

}  // namespace stepd::http
