#pragma once

#include <string_view>

#include "host/features/dtm/grpc/grpc_session.hpp"

/// Server reflection for DTM's service, which tools such as grpcurl need. The messages are those of
/// grpc/reflection/v1/reflection.proto and google/protobuf/descriptor.proto.
namespace stepd::dtm_grpc {

/// Whether this is the path of `ServerReflectionInfo`, in version v1 or v1alpha.
[[nodiscard]] bool is_reflection(std::string_view path);

/// The response to one message of that stream. Does not block.
[[nodiscard]] Response reflect(std::string_view request);

}  // namespace stepd::dtm_grpc
