#pragma once

#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "host/features/scope.hpp"

namespace stepd::http {

/// An operation and who serves it: dispatch, 404 and 405 with Allow go by these.
struct Route {
  const operations::Operation& operation;
  Answer (*answer)(const Scope& scope, Request& request);
};

/// One for each entry of the table of operations, in its order.
[[nodiscard]] const std::vector<Route>& routes();

/// Finds the route of a request and runs it. Any thread.
class Api {
 public:
  Api(runtime::Host& host, access::Access& access, ApiSettings settings)
      : host_(host), access_(access), settings_(std::move(settings)), news_(host) {}

  /// Throws Refusal for what is not there or not understood, and ClientGone.
  [[nodiscard]] Answer answer(const Head& head, Body& body, const access::Caller& caller,
                              ConnectionSeat* seat = nullptr) const;
  /// See Handler::lane_of.
  [[nodiscard]] Lane lane_of(const Head& head, std::optional<std::string_view> body) const;
  [[nodiscard]] engine::Now now() const { return host_.now(); }

 private:
  runtime::Host& host_;
  access::Access& access_;
  ApiSettings settings_;
  mutable NewsHub news_;
  mutable RequestCounts requests_ = RequestCounts(routes().size());
};

}  // namespace stepd::http
