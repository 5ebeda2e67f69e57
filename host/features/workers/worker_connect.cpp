#include <memory>
#include <utility>

#include "base/http/websocket.hpp"
#include "host/executors/workers/workers.hpp"
#include "host/features/audited.hpp"
#include "host/features/routes.hpp"

namespace stepd::http {
namespace {

class WorkerLink final : public workers::Link {
 public:
  explicit WorkerLink(std::shared_ptr<WebSocketSender> sender) : sender_(std::move(sender)) {}
  void send(std::string frame) override { sender_->send(std::move(frame)); }
  void send_at_once(std::string frame) override { sender_->send_at_once(std::move(frame)); }
  void close() override { sender_->close(); }

 private:
  const std::shared_ptr<WebSocketSender> sender_;  // The connection shares it.
};

class WorkerReceiver final : public WebSocketReceiver {
 public:
  explicit WorkerReceiver(std::unique_ptr<workers::Receiver> receiver)
      : receiver_(std::move(receiver)) {}
  void receive(std::string_view message) override { receiver_->receive(message); }
  void violated(const std::string& reason) override { receiver_->violated(reason); }

 private:
  const std::unique_ptr<workers::Receiver> receiver_;
};

/// A token of the role `work` cannot log in, so no browser session has that role.
void authorize_worker(const Scope& scope, const Request& request) {
  const access::Caller& caller = scope.caller;
  const access::Deed deed{.verb = request.operation.id};
  const bool is_local = caller.door == "unix";
  // On a port, the guard has checked the origin. No page of ours comes from the Unix socket.
  if (is_local && request.head.field("Origin")) {
    deny(scope, deed,
         {403, "foreign_origin", "a web page may not be a worker: send no Origin header"});
  }
  if (caller.role == access::Role::work || (is_local && caller.token.empty())) return;
  deny(scope, deed,
       {403, "role_needed",
        "a worker needs a token of the role work, and this one has the role " +
            std::string(name_of(caller.role)) +
            ": create one with `stepctl token add NAME --role work --steps PREFIX`, or use the "
            "Unix socket without a token"});
}

workers::Grant grant_to_caller(const Scope& scope) {
  workers::Grant grant{
      .actor = scope.caller.actor, .address = scope.caller.door, .peer = scope.caller.process};
  if (scope.caller.token.empty()) return grant;
  grant.prefixes = scope.caller.step_prefixes;
  grant.is_revoked = [&tokens = scope.access.tokens, id = scope.caller.token] {
    try {
      return !tokens.is_active(id);
    } catch (const storage::StoreError&) {
      return false;  // An outage of the database must not make every worker exit.
    }
  };
  return grant;
}

}  // namespace

Answer connect_worker(const Scope& scope, Request& request) {
  authorize_worker(scope, request);
  Upgrade upgrade{.response = accept_websocket(request.head),
                  .message_bytes_max = workers::frame_bytes_max,
                  .queued_bytes_max = 8 * workers::frame_bytes_max};
  workers::Workers* const all = scope.settings.workers;
  if (all == nullptr) refuse(503, "no_workers", "this server accepts no workers");
  upgrade.connect = [all, grant = grant_to_caller(scope)](std::shared_ptr<WebSocketSender> sender) {
    return std::make_unique<WorkerReceiver>(
        all->connect(grant, std::make_shared<WorkerLink>(std::move(sender))));
  };
  return upgrade;
}

}  // namespace stepd::http
