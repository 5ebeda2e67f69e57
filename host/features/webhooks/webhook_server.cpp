#include "host/features/webhooks/webhook_server.hpp"

#include <algorithm>
#include <optional>
#include <utility>

#include "base/encoding/utf8.hpp"
#include "base/json/json_writer.hpp"
#include "host/features/damage.hpp"
#include "host/features/posting.hpp"
#include "host/features/proxy/peer.hpp"
#include "host/features/webhooks/webhook_form.hpp"
#include "host/features/webhooks/webhook_posting.hpp"

namespace stepd::http {
namespace {

Reply refusal_reply(int status, DeliveryOutcome outcome, std::string detail) {
  return reply_to(
      {.status = status, .code = std::string(outcome_word(outcome)), .detail = std::move(detail)});
}

/// The sender may be anybody, so it does not learn what the trouble is.
Reply unavailable_reply() {
  return refusal_reply(503, DeliveryOutcome::unavailable,
                       "the webhook cannot be received now: send it again later");
}

DeliveryOutcome outcome_of_refusal(const Problem& problem) {
  const auto& words = engine::enumerators<DeliveryOutcome>;
  const auto named = std::ranges::find(words, problem.code);
  if (named != words.end()) return static_cast<DeliveryOutcome>(named - words.begin());
  return problem.status >= 500 ? DeliveryOutcome::unavailable : DeliveryOutcome::bad_request;
}

/// One request to a known webhook, from its checks to its commit.
class WebhookRequest final : public Pending {
 public:
  /// All references are borrowed. The connection keeps the head and the body until it has the
  /// answer.
  WebhookRequest(runtime::Host& host, Webhooks& webhooks, const engine::Limits& limits,
                 const Head& head, std::shared_ptr<LoadedWebhook> webhook, std::string peer)
      : host_(host),
        webhooks_(webhooks),
        limits_(limits),
        head_(head),
        webhook_(std::move(webhook)),
        delivery_{.from = std::move(peer)} {}

  /// Throws Refusal, or BodyIncomplete before anything has been counted. A body that may be large
  /// is left to `poll`.
  void check(Body& body, UploadBudget& uploads) {
    const WebhookDefinition& definition = webhook_->definition;
    if (head_.method != "POST") refuse(405, "bad_request", "a webhook takes only POST");
    if (!webhook_->fault.empty()) refuse(503, "unavailable", webhook_->fault);
    const std::size_t bytes_max = definition.body ? definition.body_bytes_max
                                                  : std::min(definition.body_bytes_max,
                                                             stored_bytes_max(definition, limits_));
    if (!head_.chunked && head_.length > bytes_max) {
      refuse(
          413, "body_too_large",
          "the body has " + std::to_string(head_.length) + " bytes, and the limit is " +
              std::to_string(bytes_max) +
              ": raise the webhook's body_bytes_max, and keep what is needed with its field body");
    }
    body.limit(bytes_max);
    refuse_unless_zero(webhook_->rate.wait(host_.now().steady));
    if ((head_.chunked ? bytes_max : head_.length) > ordinary_upload_bytes_max) {
      upload_.emplace(body, uploads);
    } else {
      posting_ = posting_of(body.raw(bytes_max));
    }
  }

  Reply refused(const Problem& problem) {
    const DeliveryOutcome outcome = outcome_of_refusal(problem);
    delivery_.status = outcome == DeliveryOutcome::unavailable ? 503 : problem.status;
    record(outcome, problem.detail);
    if (outcome == DeliveryOutcome::unavailable) return unavailable_reply();
    Reply reply = refusal_reply(problem.status, outcome, problem.detail);
    if (problem.status == 405) reply.fields = "Allow: POST\r\n";
    if (problem.status == 429) {
      reply.fields = "Retry-After: " + std::to_string(retry_after_.count()) + "\r\n";
    }
    return reply;
  }

  /// It waits for the commit even on the last turn, because the host always answers.
  std::optional<Answer> poll(const Turn& turn) override try {
    if (upload_) {
      if (!upload_->gather()) return std::nullopt;
      const auto parsing = upload_->wait_for_turn();
      posting_ = posting_of(upload_->bytes());
      upload_.reset();
    }
    if (const auto* request = std::get_if<IgnoredRequest>(&posting_)) return ignored(*request);
    if (!std::exchange(is_posted_, true)) post(turn.wake);
    if (!commit_->is_answered.load()) return std::nullopt;
    refuse_unrecorded(host_, commit_->answer);
    return stored(commit_->answer);
  } catch (const Refusal& refusal) {
    upload_.reset();
    return refused(refusal.problem);
  }
  [[nodiscard]] Lane lane() const override { return upload_ ? Lane::request : Lane::quick; }

 private:
  struct Commit {
    runtime::EventAnswer answer;
    std::atomic<bool> is_answered = false;
  };

  WebhookPosting posting_of(std::string_view raw) {
    const WebhookDefinition& definition = webhook_->definition;
    if (is_certificate_probe(definition.signature.scheme, raw)) {
      return IgnoredRequest{.reason = "it only tests the certificate"};
    }
    const Webhooks::Secrets secrets = webhooks_.secrets_of(definition);
    const SignatureVerdict verdict =
        check_signature(definition.signature, secrets.values, head_, raw, host_.now().wall);
    if (verdict.kind == SignatureVerdict::Kind::untimely)
      refuse(403, "bad_timestamp", verdict.reason);
    if (verdict.kind == SignatureVerdict::Kind::invalid) {
      if (!secrets.fault.empty()) refuse(503, "unavailable", secrets.fault);
      refuse(403, "bad_signature", verdict.reason);
    }
    // Only a signed request uses up the rate, or a stranger could lock the sender out.
    refuse_unless_zero(webhook_->rate.take(host_.now().steady));
    return webhook_posting(definition, {webhook_->row.key, head_, raw}, *host_.catalogue(),
                           limits_);
  }

  /// Slack would take a body for a message to its user, so it gets none.
  [[nodiscard]] Reply acknowledgement(std::string json) const {
    const bool is_slack = webhook_->definition.signature.scheme == SignatureScheme::slack;
    return is_slack ? Reply{.content_type = "text/plain"} : Reply{.body = std::move(json)};
  }

  Reply ignored(const IgnoredRequest& request) {
    record(DeliveryOutcome::ignored, request.reason);
    if (!request.answer.empty()) return {.body = request.answer};
    return acknowledgement(R"({"ignored":true})");
  }

  void refuse_unless_zero(engine::Duration wait) {
    if (wait == engine::Duration::zero()) return;
    retry_after_ = std::chrono::ceil<std::chrono::seconds>(wait);
    refuse(429, "rate_exceeded",
           "requests arrive faster than the webhook's rate: send this one again later, or raise "
           "rate or burst in the definition");
  }

  void post(const Waker& wake) {
    const auto then = [commit = commit_, wake](runtime::EventAnswer answer) {
      commit->answer = std::move(answer);
      commit->is_answered.store(true);
      wake();
    };
    if (auto* event = std::get_if<engine::SentEvent>(&posting_)) {
      delivery_.id = event->id;
      delivery_.key = event->key;
      return host_.send_then(std::move(*event), then);
    }
    auto& message = std::get<engine::Publish>(posting_);
    delivery_.id = message.id;
    delivery_.type = message.type;
    host_.publish_then(webhook_->row.key.tenant, std::move(message), then);
  }

  Reply stored(const runtime::EventAnswer& answer) {
    bool is_repeat = true;
    std::string detail;
    if (const auto* message = std::get_if<runtime::MessageAccepted>(&answer)) {
      is_repeat = message->repeated;
      if (message->letters == 0) detail = "nothing subscribes to this type";
      if (message->dead != 0) detail = "it left a dead letter (see: stepctl message dead)";
    } else if (const auto* event = std::get_if<runtime::EventAccepted>(&answer)) {
      is_repeat = event->repeated;
      detail = event->given_to ? "given to job " + engine::to_text(*event->given_to)
                               : "kept until a job waits for this key";
    } else if (!std::holds_alternative<runtime::EventIdTaken>(answer)) {
      return refused({.status = 503, .detail = "the request was not recorded"});
    }
    if (is_repeat) {
      // A sender may change the body between attempts, so other content is a repeat, too.
      const bool differs = std::holds_alternative<runtime::EventIdTaken>(answer);
      detail = differs ? "its content differs from the first delivery with this id" : "";
    }
    std::string body;
    JsonWriter json(body);
    json.begin_object();
    json.member("id", delivery_.id);
    json.member("repeated", is_repeat);
    json.end_object();
    record(is_repeat ? DeliveryOutcome::repeated : DeliveryOutcome::accepted, detail);
    return acknowledgement(std::move(body));
  }

  void record(DeliveryOutcome outcome, std::string_view detail) {
    constexpr std::size_t detail_bytes_max = 500;
    delivery_.at = host_.now().wall;
    delivery_.outcome = outcome;
    delivery_.detail = text::readable(detail, detail_bytes_max);
    ++webhook_->counts.at(static_cast<std::size_t>(outcome));
    webhook_->history->add(std::move(delivery_));
  }

  runtime::Host& host_;
  Webhooks& webhooks_;
  const engine::Limits& limits_;
  const Head& head_;
  const std::shared_ptr<LoadedWebhook> webhook_;
  WebhookDelivery delivery_;
  std::optional<LargeUpload> upload_;
  WebhookPosting posting_;
  const std::shared_ptr<Commit> commit_ = std::make_shared<Commit>();  // The host shares it.
  std::chrono::seconds retry_after_{};
  bool is_posted_ = false;
};

ServerSettings listener_settings(const WebhookSettings& settings) {
  return {.listen = {settings.listen},
          .certificate = settings.certificate,
          .carries = Carries::no_tokens,
          .connections_max = webhook_connections_max,
          .report = settings.report};
}

}  // namespace

WebhookServer::WebhookServer(runtime::Host& host, const plugin::SecretPlaces& secrets,
                             WebhookSettings settings)
    : host_(host),
      settings_(std::move(settings)),
      webhooks_(host, secrets),
      server_(handler(), listener_settings(settings_)) {}

Handler WebhookServer::handler() {
  const auto connected = [this](const ListenAddress& address, Carries,
                                const Poco::Net::StreamSocket& socket) -> RequestHandler {
    return
        [this, peer = Peer(peer_address(address, socket), settings_.trusted_proxies)](
            const Head& head, Body& body) { return answer(head, body, peer.client_address(head)); };
  };
  const auto lane_of = [this](const Head&, std::optional<std::string_view> body) {
    return body && webhooks_.is_current() ? Lane::quick : Lane::request;
  };
  return {.connected = connected, .lane_of = lane_of, .now = [this] { return host_.now().wall; }};
}

void WebhookServer::start() {
  if (!settings_.listen.empty()) server_.start();
  if (!settings_.url.empty()) return webhooks_.set_base_url(settings_.url);
  const bool is_unix = settings_.listen.starts_with("unix:");
  webhooks_.set_base_url(is_unix ? "http://localhost" : server_.dashboard());
}

std::string WebhookServer::address() const {
  const std::vector<std::string> addresses = server_.addresses();
  return addresses.empty() ? std::string() : addresses.front();
}

Answer WebhookServer::answer(const Head& head, Body& body, const std::string& peer) {
  std::shared_ptr<LoadedWebhook> webhook;
  try {
    webhook = telling_of_damage(host_, [&] { return webhooks_.find(head.path); });
  } catch (const storage::StoreError&) {
    webhooks_.count_unknown(DeliveryOutcome::unavailable);
    return unavailable_reply();
  }
  if (!webhook) {
    webhooks_.count_unknown(DeliveryOutcome::no_such_webhook);
    return refusal_reply(404, DeliveryOutcome::no_such_webhook,
                         "there is no webhook at this path; this port serves only "
                         "/hooks/TENANT/NAME (see: stepctl webhook list)");
  }
  auto request = std::make_shared<WebhookRequest>(host_, webhooks_, settings_.limits, head,
                                                  std::move(webhook), peer);
  try {
    request->check(body, uploads_);
  } catch (const Refusal& refusal) {
    return request->refused(refusal.problem);
  }
  return Later{std::move(request)};
}

}  // namespace stepd::http
