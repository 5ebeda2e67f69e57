#include "host/features/dtm/grpc/dtm_grpc_service.hpp"

#include <utility>

#include "host/features/dtm/grpc/dtm_methods.hpp"

namespace stepd::dtm_grpc {

DtmGrpcService::DtmGrpcService(runtime::Host& host, access::Access& access,
                               const std::string& address, http::ApiSettings settings,
                               std::function<void(const std::string&)> report)
    : host_(host),
      access_(access),
      settings_(std::move(settings)),
      news_(host),
      server_(address, std::bind_front(&DtmGrpcService::answer, this), std::move(report)) {}

http::Answer DtmGrpcService::answer(const Request& request, const std::string& peer) {
  const access::Caller caller{.actor = "dtm", .door = peer, .role = access::Role::operate};
  http::Scope scope{host_, access_, settings_, no_routes_, caller, std::nullopt, news_};
  if (settings_.traces) {
    scope.trace = http::trace_in(
        {.fields = {{"traceparent", request.traceparent}, {"tracestate", request.tracestate}}});
  }
  return answer_call(scope, request);
}

}  // namespace stepd::dtm_grpc
