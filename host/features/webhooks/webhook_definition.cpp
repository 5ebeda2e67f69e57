#include "host/features/webhooks/webhook_definition.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "host/core/definition/field_reader.hpp"
#include "host/core/definition/message_check.hpp"
#include "host/core/definition/semaphore_definition.hpp"
#include "model/enumerators.hpp"
#include "model/name_check.hpp"
#include "model/secret.hpp"

namespace stepd::http {
namespace {

class WebhookReader {
 public:
  explicit WebhookReader(const SecretAccess& may_use) : may_use_(may_use) {}

  ParsedWebhook read(const engine::Sent& whole) && {
    fields_.members(whole, "a webhook", field_names, [](std::string_view name, const Sent&) {
      return std::ranges::count(field_names, name) != 0;
    });
    if (const Sent description = whole.member("description")) {
      fields_.expect(description, Kind::string, "a string");
    }
    if (read_scheme(whole)) read_id(whole);
    read_secrets(whole.member("secret"));
    read_target(whole);
    read_rate(whole);
    if (const Sent condition = whole.member("if")) read_condition(condition);
    read_body(whole);
    return {std::move(webhook_), fields_.take_problems()};
  }

 private:
  using Kind = engine::FieldReader::Kind;
  using Sent = engine::Sent;
  using Expression = expression::Expression;

  static constexpr auto field_names = std::to_array<std::string_view>(
      {"scheme", "secret", "type", "correlation", "key", "id", "if", "body", "rate", "burst",
       "body_bytes_max", "tolerance", "header", "prefix", "hash", "encoding", "kind", "name",
       "description"});

  template <class Enum>
  std::optional<Enum> choice(const Sent& sent) {
    const auto& names = engine::enumerators<Enum>;
    const auto found =
        std::ranges::find(names, sent.text.starts_with('"') ? text::unquoted(sent.text) : "");
    if (found != names.end()) return static_cast<Enum>(found - names.begin());
    fields_.refuse(sent.place, sent ? "not_allowed" : "missing_member",
                   (sent ? "must be one of " : "is required: use one of ") + text::listed(names));
    return std::nullopt;
  }

  bool read_scheme(const Sent& whole) {
    const auto scheme = choice<SignatureScheme>(whole.member("scheme"));
    if (!scheme) return false;
    webhook_.signature = signature_format(*scheme);
    if (scheme == SignatureScheme::hmac) {
      read_header(whole);
      read_hmac(whole);
    } else if (scheme == SignatureScheme::token) {
      read_header(whole);
      fields_.refuse_present(whole, std::to_array<std::string_view>({"hash", "encoding"}),
                             "has no effect, because a token is sent as it is: leave it out");
    } else {
      fields_.refuse_present(
          whole, std::to_array<std::string_view>({"header", "prefix", "hash", "encoding"}),
          R"(is fixed by the scheme: leave it out, or use the scheme "hmac")");
    }
    const Sent tolerance = whole.member("tolerance");
    if (!tolerance) return true;
    if (scheme == SignatureScheme::hmac || scheme == SignatureScheme::github ||
        scheme == SignatureScheme::token) {
      fields_.refuse(tolerance.place, "not_allowed",
                     "has no effect, because this scheme signs no timestamp: leave it out");
    } else if (const auto span = fields_.span(tolerance)) {
      webhook_.signature.tolerance = *span;
      if (*span >= std::chrono::seconds(1)) return true;
      fields_.refuse(tolerance.place, "out_of_range", "must be at least 1s");
    }
    return true;
  }

  void read_header(const Sent& whole) {
    SignatureFormat& format = webhook_.signature;
    const Sent header = whole.member("header");
    if (header) format.header = header.text.starts_with('"') ? text::unquoted(header.text) : "";
    if (in_lower_case(format.header) != "authorization") format.prefix.clear();
    if (!engine::is_word(format.header)) {
      fields_.refuse(header.place, header ? "bad_name" : "missing_member",
                     "must name the header that has the signature or token, such as X-Signature");
    }
    if (const Sent prefix = whole.member("prefix"))
      format.prefix = fields_.text(prefix, "a string");
  }

  void read_hmac(const Sent& whole) {
    SignatureFormat& format = webhook_.signature;
    if (const Sent hash = whole.member("hash")) {
      format.hash = choice<SignatureHash>(hash).value_or(format.hash);
    }
    if (const Sent encoding = whole.member("encoding")) {
      format.encoding = choice<SignatureEncoding>(encoding).value_or(format.encoding);
    }
  }

  /// The value of an object's only field if that has this name and is a string.
  static std::optional<std::string> only_field(const Sent& sent, std::string_view name) {
    if (!sent.text.starts_with('{')) return std::nullopt;
    text::JsonCursor cursor(sent.text);
    cursor.open();
    if (!cursor.more() || !text::stands_for(cursor.key(), name)) return std::nullopt;
    const std::string_view value = cursor.take();
    if (cursor.more() || !value.starts_with('"')) return std::nullopt;
    return text::unquoted(value);
  }

  void read_secrets(const Sent& sent) {
    if (!sent.text.starts_with('[')) return read_secret(sent);
    constexpr std::size_t secrets_max = 4;
    text::JsonCursor cursor(sent.text);
    cursor.open();
    std::size_t count = 0;
    for (; cursor.more(); ++count) read_secret({cursor.take(), sent.place.at(count)});
    if (count >= 1 && count <= secrets_max) return;
    fields_.refuse(sent.place, "out_of_range", "must list 1 to 4 secrets");
  }

  /// No message quotes the value, which may be the secret itself.
  void read_secret(const Sent& sent) {
    auto name = only_field(sent, "$secret");
    if (!name) {
      return fields_.refuse(sent.place, sent ? "wrong_type" : "missing_member",
                            R"(must be {"$secret": NAME}, which names a table [secret.NAME] of )"
                            "stepd's configuration; a definition never holds the secret itself");
    }
    if (may_use_(*name)) return webhook_.secrets.push_back(*std::move(name));
    fields_.refuse(sent.place, engine::unknown_secret_code,
                   "names the secret " + text::in_quotes(*name) +
                       ", and there is none of this name for the webhooks of this tenant: its "
                       "table [secret.NAME] in stepd's configuration needs webhooks = true, and "
                       "the tenant under tenants");
  }

  WebhookValue value(const Sent& sent) {
    if (sent.kind() == Kind::string) return text::unquoted(sent.text);
    const auto cel = only_field(sent, "$cel");
    const auto pattern = only_field(sent, "$text");
    if (!cel && !pattern) {
      fields_.refuse(sent.place, "wrong_type",
                     R"(must be a string, {"$cel": "body.id"} or {"$text": "order/${body.id}"})");
      return {};
    }
    auto computed = checked_expression(
        cel ? Expression::parse(*cel) : Expression::parse_text(pattern.value_or("")), sent);
    return computed ? WebhookValue(*std::move(computed)) : WebhookValue();
  }

  std::optional<Expression> checked_expression(
      std::variant<Expression, expression::SyntaxError> parsed, const Sent& sent) {
    if (const auto* error = std::get_if<expression::SyntaxError>(&parsed)) {
      fields_.refuse(
          sent.place, "bad_expression",
          "has an error at byte " + std::to_string(error->offset + 1) + ": " + error->message);
      return {};
    }
    for (const expression::Read& read : std::get<Expression>(parsed).reads()) check(read, sent);
    return std::get<Expression>(std::move(parsed));
  }

  void check(const expression::Read& read, const Sent& sent) {
    const std::string& variable = read.path.front();
    if (variable != "headers" && variable != "body" && variable != "digest") {
      return fields_.refuse(sent.place, "bad_expression",
                            "reads " + text::in_quotes(variable) +
                                ", and a webhook's expressions see only headers, body and digest");
    }
    if (variable != "headers" || read.path.size() < 2) return;
    const std::string lower = in_lower_case(read.path[1]);
    if (lower == read.path[1]) return;
    fields_.refuse(sent.place, "bad_expression",
                   "reads the header " + text::in_quotes(read.path[1]) +
                       ", and their names are in lower case here: write headers['" + lower + "']");
  }

  /// As `value`, but a `${…}` in a plain string is taken for a forgotten `$text`.
  WebhookValue checked_value(const Sent& sent) {
    WebhookValue result = value(sent);
    const auto* constant = std::get_if<std::string>(&result);
    if (constant == nullptr || sent.kind() != Kind::string) return result;
    if (constant->empty()) fields_.refuse(sent.place, "bad_name", "must not be empty");
    if (constant->find("${") != std::string::npos) {
      fields_.refuse(sent.place, "bad_expression",
                     R"(has a placeholder in a plain string: write {"$text": "…"})");
    }
    return result;
  }

  /// Like a step's condition, it needs no `$cel` around it.
  void read_condition(const Sent& sent) {
    auto source = only_field(sent, "$cel");
    if (sent.kind() == Kind::string) source = text::unquoted(sent.text);
    if (sent.kind() == Kind::boolean) source = std::string(sent.text);
    if (!source) {
      return fields_.refuse(sent.place, "wrong_type",
                            R"(must be a condition, such as "body.type == 'invoice.paid'")");
    }
    webhook_.condition = checked_expression(Expression::parse(*source), sent);
  }

  void read_body(const Sent& whole) {
    constexpr std::uint32_t request_bytes_max = 32U << 20U;
    const std::string example = R"({"$cel": "{'ref': body.ref}"})";
    const Sent body = whole.member("body");
    if (const auto source = only_field(body, "$cel")) {
      webhook_.body = checked_expression(Expression::parse(*source), body);
    } else if (body) {
      fields_.refuse(body.place, "wrong_type", "must be one expression, such as " + example);
    }
    const Sent size = whole.member("body_bytes_max");
    if (!size) return;
    webhook_.body_bytes_max = fields_.count(size, request_bytes_max);
    if (body || webhook_.body_bytes_max <= engine::message_limits::body_bytes_max) return;
    fields_.refuse(size.place, "out_of_range",
                   "is over the 1048576 bytes that can be stored: add a body that keeps only what "
                   "is needed, such as " +
                       example);
  }

  void read_id(const Sent& whole) {
    // These are in the order of SignatureScheme.
    constexpr auto defaults = std::to_array<std::string_view>(
        {R"({"$cel":"headers['webhook-id']"})", R"({"$cel":"headers['x-github-delivery']"})",
         R"({"$cel":"body.id"})", "", R"({"$cel":"has(body.event_id) ? body.event_id : digest"})",
         R"({"$cel":"headers['svix-id']"})", ""});
    Sent id = whole.member("id");
    if (!id) id.text = defaults.at(static_cast<std::size_t>(webhook_.signature.scheme));
    const std::size_t problems = fields_.problem_count();
    if (id) webhook_.id = value(id);
    const auto* computed = std::get_if<Expression>(&webhook_.id);
    const bool varies = computed != nullptr && !computed->reads().empty();
    if (varies || fields_.problem_count() != problems) return;
    fields_.refuse(id.place, id ? "not_allowed" : "missing_member",
                   R"(must differ between deliveries, so that repeats are recognized: use the )"
                   R"(sender's id, such as {"$cel": "body.id"}, or else {"$cel": "digest"})");
  }

  void read_target(const Sent& whole) {
    if (const Sent key = whole.member("key")) {
      webhook_.key = checked_value(key);
      return fields_.refuse_present(
          whole, std::to_array<std::string_view>({"type", "correlation"}),
          "belongs to a message, but key makes the request an event: remove one of them");
    }
    if (const Sent correlation = whole.member("correlation")) {
      webhook_.correlation = checked_value(correlation);
    }
    const Sent type = whole.member("type");
    if (!type) {
      return fields_.refuse(type.place, "missing_member",
                            "is required to publish a message; to send an event, give a key");
    }
    const std::size_t problems = fields_.problem_count();
    webhook_.type = checked_value(type);
    const auto* constant = std::get_if<std::string>(&webhook_.type);
    if (constant == nullptr || fields_.problem_count() != problems) return;
    if (engine::is_dotted_name(*constant)) return;
    fields_.refuse(type.place, "bad_name",
                   "must be lower case words with dots between them, such as shop.order_paid");
  }

  /// A webhook's rate and burst are written and checked like a queue's.
  void read_rate(const Sent& whole) {
    const Sent rate = whole.member("rate");
    const Sent burst = whole.member("burst");
    if (!rate && !burst) return;
    if (rate.text.starts_with("\"0/")) {
      return fields_.refuse(rate.place, "out_of_range", R"(is zero: use a rate such as "5/s")");
    }
    std::string queue = "{";
    if (rate) queue.append(R"("rate":)").append(rate.text).append(burst ? "," : "");
    if (burst) queue.append(R"("burst":)").append(burst.text);
    auto parsed = engine::parse_semaphore(engine::DefinitionKind::queue, queue + "}");
    for (text::Problem& problem : parsed.problems) {
      fields_.refuse(problem.pointer == "/burst" ? burst.place : rate.place, problem.code,
                     std::move(problem.message));
    }
    webhook_.rate = parsed.definition.policy.overall;
  }

  const SecretAccess& may_use_;
  engine::FieldReader fields_;
  WebhookDefinition webhook_;
};

}  // namespace

ParsedWebhook parse_webhook(std::string_view json, const SecretAccess& may_use) {
  return WebhookReader(may_use).read({json, {}});
}

}  // namespace stepd::http
