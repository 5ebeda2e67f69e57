#pragma once

#include <span>
#include <string>
#include <string_view>

#include "base/http/head.hpp"
#include "base/http/reply.hpp"

namespace stepd::http {

/// A file of the dashboard. It holds no data, so whoever can connect may have it.
struct PageFile {
  std::string_view path;
  std::string_view content_type;
  std::string_view text;
};

/// All of them, as the build found them in `dashboard/`.
[[nodiscard]] std::span<const PageFile> page_files();

/// What stands at an address: one of the files, or the page itself where that is one of its views.
/// None: the address is not the dashboard's.
[[nodiscard]] const PageFile* page_file_at(std::string_view path);

/// The page needs these facts before its first request.
struct PageContext {
  std::string_view prefix{};    // A proxy serves stepd at this path.
  bool has_proxy_user = false;  // The page then asks for no token (X53).
};

/// With the policy that keeps the browser from running or asking anything else.
[[nodiscard]] Reply page_reply(const PageFile& file, const Head& head, const PageContext& context);

}  // namespace stepd::http
