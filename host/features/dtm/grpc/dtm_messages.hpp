#pragma once

#include <stdexcept>
#include <string>
#include <string_view>

#include "host/features/dtm/dtm_service.hpp"
#include "host/features/dtm/dtm_transaction.hpp"

/// The protobuf messages of DTM's service. `reflection.cpp` lists their fields.
namespace stepd::dtm_grpc {

struct MalformedMessage : std::runtime_error {
  using std::runtime_error::runtime_error;
};

struct TopicRequest {
  std::string topic;
  std::string url;
  std::string remark;
};

/// These skip unknown fields and throw MalformedMessage. The first also throws http::Refusal for
/// malformed steps.
[[nodiscard]] http::DtmTransaction decode_transaction(std::string_view message);
[[nodiscard]] http::DtmBranch decode_branch(std::string_view message);
[[nodiscard]] TopicRequest decode_topic_request(std::string_view message);

[[nodiscard]] std::string encode_gid_reply(const std::string& gid);
[[nodiscard]] std::string encode_progresses_reply(const std::string& gid,
                                                  const http::DtmWorkflow& workflow);

}  // namespace stepd::dtm_grpc
