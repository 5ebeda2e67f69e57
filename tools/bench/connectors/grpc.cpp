#include <grpcpp/create_channel.h>
#include <grpcpp/ext/proto_server_reflection_plugin.h>
#include <grpcpp/server_builder.h>
#include <remote.grpc.pb.h>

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

}  // namespace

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
