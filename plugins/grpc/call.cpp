#include "plugins/grpc/call.hpp"

#include <algorithm>
#include <mutex>
#include <set>
#include <string_view>
#include <utility>

#include "plugins/grpc/reflection.hpp"
#include "plugins/grpc/schema.hpp"
#include "plugins/grpc/wire.hpp"

namespace rpc {

bool is_metadata(const std::string& name, const std::string& value) {
  constexpr std::string_view letters = "abcdefghijklmnopqrstuvwxyz0123456789-_.";
  return !name.empty() && name.find_first_not_of(letters) == std::string::npos &&
         !name.starts_with("grpc-") && !name.ends_with("-bin") &&
         std::all_of(value.begin(), value.end(),
                     [](char letter) { return letter >= ' ' && letter <= '~'; });
}

class Client::Parts final {
 public:
  using SharedSchema = std::shared_ptr<const Schema>;  // by this and the calls that use it

  explicit Parts(const Endpoint& endpoint) : wire{endpoint} {
    if (endpoint.descriptors.empty()) return;
    ProtoFiles files;
    files.add_set(endpoint.descriptors);
    described_ = std::make_shared<const Schema>(std::move(files));
  }

  /// Sets the message of the exchange, and answers by which schema. Only what the server says now
  /// refuses a message: it may have changed.
  [[nodiscard]] SharedSchema encode(const Call& call, Exchange& exchange, int stop_fd) try {
    if (auto known = described_ ? described_ : recent(call.method)) {
      try {
        exchange.message = known->message_for(call.method, call.message);
        return known;
      } catch (const CallFailed&) {
        if (described_) throw;
      }
    }
    auto asked = std::make_shared<const Schema>(reflected(wire, exchange, stop_fd));
    std::set<std::string> tried;
    while (const auto type = untried(asked->unknown_types(call.method, call.message), tried)) {
      try {
        asked = std::make_shared<const Schema>(
            with_type(asked->files(), *type, wire, exchange, stop_fd));
      } catch (const CallFailed& failed) {
        if (failed.cause() != CallFailed::Cause::unknown_method) throw;
      }
    }
    exchange.message = asked->message_for(call.method, call.message);
    const std::lock_guard lock{mutex_};
    told_[call.method] = {asked, Clock::now() + told_for};
    return asked;
  } catch (CallFailed& failed) {
    failed.was_never_sent = true;
    throw;
  }

  /// The answer as JSON. The server is asked for the types of Any values that the schema lacks.
  [[nodiscard]] std::string decode(SharedSchema schema, const Exchange& exchange,
                                   const std::string& bytes, int stop_fd) {
    auto answer = schema->json_of(exchange.method, bytes);
    if (described_) return std::move(answer.json);
    std::set<std::string> tried;
    while (const auto type = untried(answer.unknown_types, tried)) {
      try {
        auto wider = std::make_shared<const Schema>(
            with_type(schema->files(), *type, wire, exchange, stop_fd));
        answer = wider->json_of(exchange.method, bytes);
        schema = std::move(wider);
      } catch (const CallFailed&) {
        continue;  // the method has run, so the step must succeed: the value stays as bytes
      }
      const std::lock_guard lock{mutex_};
      told_[exchange.method].schema = schema;
    }
    return std::move(answer.json);
  }

  Wire wire;

 private:
  using Clock = std::chrono::steady_clock;
  static constexpr std::chrono::seconds told_for{1};
  struct Told {
    SharedSchema schema;
    Clock::time_point until;
  };

  /// The next of these types to ask the server for, which is added to `tried`.
  [[nodiscard]] static std::optional<std::string> untried(const std::set<std::string>& types,
                                                          std::set<std::string>& tried) {
    constexpr std::size_t types_max = 64;  // for one message
    for (const auto& type : types) {
      if (tried.size() < types_max && tried.insert(type).second) return type;
    }
    return std::nullopt;
  }

  [[nodiscard]] SharedSchema recent(const std::string& method) {
    const std::lock_guard lock{mutex_};
    const auto found = told_.find(method);
    return found != told_.end() && found->second.until > Clock::now() ? found->second.schema
                                                                      : nullptr;
  }

  SharedSchema described_;  // nullptr: the server is asked
  std::mutex mutex_;
  std::map<std::string, Told> told_;  // by method, of those that the server has
};

Client::Client(Endpoint endpoint)
    : endpoint_{std::move(endpoint)}, parts_{std::make_unique<Parts>(endpoint_)} {}
Client::~Client() = default;

std::string Client::call(const Call& call, int stop_fd) const {
  Exchange exchange{.method = call.method,
                    .message = {},
                    .metadata = call.metadata,
                    .end = std::chrono::steady_clock::now() + call.timeout};
  auto schema = parts_->encode(call, exchange, stop_fd);
  return parts_->decode(std::move(schema), exchange, parts_->wire.exchange(exchange, stop_fd),
                        stop_fd);
}

}  // namespace rpc
