#include <grpcpp/create_channel.h>
#include <grpcpp/ext/proto_server_reflection_plugin.h>
#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/server_builder.h>
#include <remote.grpc.pb.h>

#include <future>
#include <protozero/pbf_writer.hpp>

#include "tools/bench/connectors/bare.hpp"

namespace stepd::bench {
namespace {

using remote::v1::Answer;
using remote::v1::Question;
using remote::v1::Steps;

class Succeeding final : public Steps::CallbackService {
  grpc::ServerUnaryReactor* Call(grpc::CallbackServerContext* context, const Question*,
                                 Answer* answer) override {
    answer->set_outcome("succeeded");
    auto* const reactor = context->DefaultReactor();
    reactor->Finish(grpc::Status::OK);
    return reactor;
  }
};

/// A DtmRequest with `wait_result`.
[[nodiscard]] grpc::ByteBuffer saga_request(const std::string& url) {
  const std::string step = R"({"action":")" + url + R"(","compensate":")" + url + R"("})";
  Question payload;
  payload.set_args_json(R"({"amount": 30})");
  std::string bytes;
  protozero::pbf_writer request(bytes);
  request.add_string(1, fresh_key());
  request.add_string(2, "saga");
  protozero::pbf_writer(request, 3).add_bool(1, true);
  for (int branch = 0; branch < 3; ++branch) request.add_bytes(5, payload.SerializeAsString());
  request.add_string(7, "[" + step + "," + step + "," + step + "]");
  const grpc::Slice slice(bytes);
  return {&slice, 1};
}

}  // namespace

void submit_sagas_by_grpc(Load& load) {
  grpc::GenericStub stub(grpc::CreateChannel(load.address, grpc::InsecureChannelCredentials()));
  side_by_side([&] {
    while (load.begin_call()) {
      grpc::ClientContext context;
      const grpc::ByteBuffer request = saga_request(load.body);
      grpc::ByteBuffer response;
      // Shared with the callback, which may still be running when the result is here.
      const auto result = std::make_shared<std::promise<grpc::Status>>();
      stub.UnaryCall(&context, "/dtmgimp.Dtm/Submit", {}, &request, &response,
                     [result](const grpc::Status& status) { result->set_value(status); });
      const grpc::Status status = result->get_future().get();
      demand(status.ok(), status.error_message());
    }
  });
}

void call_grpc(Load& load) {
  const auto stub =
      Steps::NewStub(grpc::CreateChannel(load.address, grpc::InsecureChannelCredentials()));
  side_by_side([&] {
    while (load.begin_call()) {
      grpc::ClientContext context;
      context.AddMetadata("idempotency-key", fresh_key());
      Question question;
      question.set_args_json(load.body);
      Answer answer;
      const grpc::Status status = stub->Call(&context, question, &answer);
      demand(status.ok(), status.error_message());
    }
  });
}

void serve_grpc(const std::string& port) {
  grpc::reflection::InitProtoReflectionServerBuilderPlugin();
  Succeeding steps;
  grpc::ServerBuilder builder;
  builder.AddListeningPort(loopback + (":" + port), grpc::InsecureServerCredentials());
  builder.RegisterService(&steps);
  const auto server = builder.BuildAndStart();
  demand(server != nullptr, "the gRPC server does not start");
  server->Wait();
}

}  // namespace stepd::bench
