#pragma once

#include <functional>
#include <string>

#include "host/features/dtm/grpc/grpc_server.hpp"
#include "host/features/jobs/news_mailbox.hpp"
#include "host/features/scope.hpp"

namespace stepd::dtm_grpc {

/// Serves DTM's gRPC clients from construction to destruction. As at `listen_without_token`,
/// whoever reaches the port is the actor `dtm` with the role `operate` (X4).
class DtmGrpcService {
 public:
  /// Host and access are borrowed and outlive it. Throws http::ListenError.
  DtmGrpcService(runtime::Host& host, access::Access& access, const std::string& address,
                 http::ApiSettings settings, std::function<void(const std::string&)> report);

  [[nodiscard]] const std::string& address() const { return server_.address(); }

 private:
  [[nodiscard]] http::Answer answer(const Request& request, const std::string& peer);

  runtime::Host& host_;
  access::Access& access_;
  const http::ApiSettings settings_;
  const http::RequestCounts no_routes_{};
  http::NewsHub news_;
  GrpcServer server_;
};

}  // namespace stepd::dtm_grpc
