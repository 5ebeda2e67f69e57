#include <google/protobuf/descriptor.h>
#include <google/protobuf/descriptor.pb.h>
#include <google/protobuf/unknown_field_set.h>
#include <grpcpp/ext/proto_server_reflection_plugin.h>
#include <grpcpp/generic/async_generic_service.h>
#include <grpcpp/server_builder.h>
#include <poll.h>
#include <shop.grpc.pb.h>

#include <cstdlib>
#include <fstream>
#include <iostream>
#include <iterator>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

/// A gRPC server for tests. The article that is ordered says how it behaves.
///
///     grpc_shop ADDRESS [--terse] [--tls CERTIFICATE KEY]
///
/// It prints the port that it listens on. With --tls it trusts clients that have its own
/// certificate. With --terse its reflection is as some servers have it: of version 1 alone, and
/// each file comes when it is asked for.

namespace {

/// A google.rpc.Status with a google.rpc.RetryInfo of two and a half seconds.
std::string retry_later() {
  google::protobuf::UnknownFieldSet status;
  google::protobuf::UnknownFieldSet duration;
  duration.AddVarint(1, 2);
  duration.AddVarint(2, 500'000'000);
  google::protobuf::UnknownFieldSet info;
  duration.SerializeToString(info.AddLengthDelimited(1));
  google::protobuf::UnknownFieldSet detail;
  detail.AddLengthDelimited(1, "type.googleapis.com/google.rpc.RetryInfo");
  info.SerializeToString(detail.AddLengthDelimited(2));
  detail.SerializeToString(status.AddLengthDelimited(3));
  std::string text;
  status.SerializeToString(&text);
  return text;
}

class Orders final : public shop::Orders::Service {
 public:
  grpc::Status Place(grpc::ServerContext* context, const shop::Order* order,
                     shop::Receipt* receipt) override {
    const std::string_view article = order->article();
    const auto number =
        std::strtol(order->article().c_str() + (article.find(':') + 1), nullptr, 10);
    if (article == "crash") std::_Exit(3);
    if (article == "later") return {grpc::RESOURCE_EXHAUSTED, "sold out", retry_later()};
    if (article.starts_with("status:")) {
      return {static_cast<grpc::StatusCode>(number), "as it was asked for"};
    }
    if (article == "nothing") {
      std::cout << "waiting" << std::endl;
      while (!context->IsCancelled()) ::poll(nullptr, 0, 5);
      std::cout << "cancelled" << std::endl;
      return grpc::Status::CANCELLED;
    }
    if (article.starts_with("large:")) {
      receipt->set_text(std::string(static_cast<std::size_t>(number), 'x'));
    }
    if (order->has_detail()) *receipt->mutable_detail() = order->detail();
    if (article.starts_with("any:")) {
      receipt->mutable_detail()->set_type_url(order->article().substr(4));
      receipt->mutable_detail()->set_value("\n\2hi");  // field 1 is the string "hi"
    }
    for (const auto& [name, value] : context->client_metadata()) {
      (*receipt->mutable_metadata())[{name.data(), name.size()}] = {value.data(), value.size()};
    }
    for (const auto& name : context->auth_context()->GetPeerIdentity()) {
      (*receipt->mutable_metadata())["certificate"] = {name.data(), name.size()};
    }
    const std::lock_guard lock{mutex_};
    const auto next = static_cast<int>(numbers_.size()) + 1;
    receipt->set_number(
        numbers_.emplace(receipt->metadata().at("idempotency-key"), next).first->second);
    receipt->mutable_price()->set_cents(250LL * order->count());
    return grpc::Status::OK;
  }

 private:
  std::mutex mutex_;
  std::map<std::string, int> numbers_;
};

/// Answers one question of reflection and ends.
class TerseAnswer final : public grpc::ServerGenericBidiReactor {
 public:
  explicit TerseAnswer(const std::string& method) {
    if (method == "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo") {
      std::cout << "reflection" << std::endl;
      StartRead(&question_);
    } else {
      Finish({grpc::UNIMPLEMENTED, method});
    }
  }
  void OnReadDone(bool is_there) override {
    if (!is_there) return Finish(grpc::Status::OK);
    std::vector<grpc::Slice> slices;
    question_.Dump(&slices);
    std::string text;
    for (const auto& slice : slices) {
      text.append(reinterpret_cast<const char*>(slice.begin()), slice.size());
    }
    google::protobuf::UnknownFieldSet question;
    question.ParseFromString(text);
    const auto answer = answer_to(question.field(0).number(), question.field(0).length_delimited());
    const grpc::Slice slice{answer};
    answer_ = grpc::ByteBuffer{&slice, 1};
    StartWriteAndFinish(&answer_, {}, grpc::Status::OK);
  }
  void OnDone() override { delete this; }

 private:
  static std::string answer_to(int number, const std::string& name) {
    const auto* const pool = google::protobuf::DescriptorPool::generated_pool();
    const auto* const file =
        number == 3 ? pool->FindFileByName(name) : pool->FindFileContainingSymbol(name);
    google::protobuf::UnknownFieldSet answer;
    google::protobuf::UnknownFieldSet response;
    if (file == nullptr) {
      response.AddVarint(1, grpc::NOT_FOUND);
      response.AddLengthDelimited(2, "there is none");
    } else {
      google::protobuf::FileDescriptorProto description;
      file->CopyTo(&description);
      response.AddLengthDelimited(1, description.SerializeAsString());
    }
    response.SerializeToString(answer.AddLengthDelimited(file == nullptr ? 7 : 4));
    std::string text;
    answer.SerializeToString(&text);
    return text;
  }

  grpc::ByteBuffer question_;
  grpc::ByteBuffer answer_;
};

class TerseReflection final : public grpc::CallbackGenericService {
  grpc::ServerGenericBidiReactor* CreateReactor(
      grpc::GenericCallbackServerContext* context) override {
    return new TerseAnswer{context->method()};
  }
};

/// The library's own reflection is there as soon as it is linked.
class WithoutPlugins final : public grpc::ServerBuilderOption {
  void UpdateArguments(grpc::ChannelArguments*) override {}
  void UpdatePlugins(std::vector<std::unique_ptr<grpc::ServerBuilderPlugin>>* plugins) override {
    plugins->clear();
  }
};

std::string text_in(const char* file) {
  std::ifstream stream{file};
  return {std::istreambuf_iterator<char>{stream}, {}};
}

}  // namespace

int main(int count, char** arguments) {
  const std::vector<std::string> options{arguments + 1, arguments + count};
  Orders orders;
  TerseReflection terse;
  grpc::ServerBuilder builder;
  auto credentials = grpc::InsecureServerCredentials();
  if (options.size() > 3) {
    grpc::SslServerCredentialsOptions tls{GRPC_SSL_REQUEST_CLIENT_CERTIFICATE_AND_VERIFY};
    tls.pem_root_certs = text_in(options[2].c_str());
    tls.pem_key_cert_pairs.push_back({text_in(options[3].c_str()), text_in(options[2].c_str())});
    credentials = grpc::SslServerCredentials(tls);
  }
  if (options.size() > 1 && options[1] == "--terse") {
    builder.SetOption(std::make_unique<WithoutPlugins>());
    builder.RegisterCallbackGenericService(&terse);
  } else {
    grpc::reflection::InitProtoReflectionServerBuilderPlugin();
  }
  int port = 0;
  builder.AddListeningPort(options.at(0), credentials, &port);
  builder.RegisterService(&orders);
  const auto server = builder.BuildAndStart();
  if (!server) return 1;
  std::cout << "port " << port << std::endl;
  server->Wait();
}
