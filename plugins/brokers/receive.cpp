#include "plugins/brokers/receive.hpp"

#include <algorithm>
#include <array>
#include <stepd/messages.hpp>
#include <stepd/once.hpp>
#include <string_view>

#include "plugins/brokers/addresses.hpp"
#include "plugins/brokers/names.hpp"

namespace brokers {
namespace {

using namespace std::chrono_literals;
using std::chrono::milliseconds;

/// So many calls wait for a message, each on a thread. The calls of further sources poll.
constexpr int waiting_max = 100;

/// A broker gets so long to answer the end of a connection.
constexpr milliseconds close_within = 3s;

/// Before the next call: after one that has found something or has waited itself.
constexpr milliseconds pause_min = 50ms;
constexpr milliseconds pause_max = 2s;

/// What a call leaves for the next one.
struct Received {
  std::string batch;          // that is on record together with this; empty: none
  std::int64_t pause_ms = 0;  // before the next call
};
BOOST_DESCRIBE_STRUCT(Received, (), (batch, pause_ms))

/// What could not be published as it is. Each plugin has a type of messages for them.
template <Kind kind>
struct Unreadable {
  std::string broker;
  std::string source;
  std::string problem;
  std::string content;            // its beginning, in base64
  std::optional<bool> is_lost{};  // The broker cannot deliver the messages any more.
  BOOST_DESCRIBE_CLASS(Unreadable, (), (broker, source, problem, content, is_lost), (), ())
};

template <Kind kind>
constexpr std::string_view stepd_message_type(std::type_identity<Unreadable<kind>>) {
  constexpr std::array<std::string_view, 5> types{"rabbitmq.unreadable", "redis.unreadable",
                                                  "nats.unreadable", "mqtt.unreadable",
                                                  "kafka.unreadable"};
  return types.at(static_cast<std::size_t>(kind));
}

/// Of what could not be published; more would not fit into a message either.
constexpr std::size_t content_max = 65'536;

/// A call publishes no further message beyond this. A host refuses more than 16 MiB from one call,
/// and Redis and NATS hand out messages by count, whatever their size.
constexpr std::size_t call_bytes_max = 3'000'000;

/// Without a byte order mark and leading blanks; empty if it cannot be a JSON object.
[[nodiscard]] std::string_view object_text(std::string_view body) {
  if (body.starts_with("\xef\xbb\xbf")) body.remove_prefix(3);
  body.remove_prefix(std::min(body.find_first_not_of(" \t\r\n"), body.size()));
  return body.starts_with('{') ? body : std::string_view{};
}

/// Publishes what has come from one source.
class Publisher {
 public:
  Publisher(stepd::Context& context, const Receiving& asked, std::string type, std::string plugin)
      : context_{context}, asked_{asked}, type_{std::move(type)}, plugin_{std::move(plugin)} {}

  /// `name` is the message's own where the broker has none for it.
  void publish(const Incoming& message, const std::string& name) {
    const std::string id =
        plugin_ + "-" +
        fingerprint({asked_.broker, asked_.source, message.mark.empty() ? name : message.mark,
                     message.correlation, message.body});
    stepd::PublishOptions options{.name = id,
                                  .correlation = message.correlation,
                                  .id = id,
                                  .headers = headers_of(message.metadata)};
    bytes_ += stepd::detail::text_of_value(options.headers).size();
    if (options.headers.contains("omitted")) {
      warn("broker message has headers that are too large or malformed; they are omitted", id);
    }
    if (message.order == Order::overtaken) {
      warn("broker message was redelivered after newer ones; " + order_remedy(), id);
    } else if (message.order == Order::in_doubt) {
      warn("broker messages from this one on may be out of order; " + order_remedy(), id);
    }
    if (!message.warning.empty()) warn(message.warning, id);
    if (!message.problem.empty()) {
      warn("broker messages are lost: " + message.problem, id);
      return tell_of(message, options);
    }
    const std::string& body = message.json.empty() ? message.body : message.json;
    if (!message.is_too_large() && is_published_in_some_form(body, options)) return;
    // A correlation id that stepd cannot keep is worth less than the message.
    options.correlation.clear();
    if (message.is_too_large() || !is_published_in_some_form(body, options)) {
      return tell_of(message, options);
    }
    warn("broker message has a correlation id that is too long or not UTF-8; it is not used", id);
  }

  [[nodiscard]] bool is_full() const { return bytes_ > call_bytes_max; }

 private:
  [[nodiscard]] static std::string wrapped(std::string_view member, std::string_view text) {
    std::string json = "{\"" + std::string{member} + "\":";
    stepd::detail::append_string(json, text);
    return json + "}";
  }

  [[nodiscard]] std::string order_remedy() const {
    return plugin_ == "nats"
               ? "to keep the order, give the consumer an ack_wait of at most two minutes, no "
                 "backoff, no other reader, and a max_ack_pending that fits into 64 MiB"
               : "to keep the order when another host takes over, let stepd configure and read "
                 "the queues stepd.readers.*";
  }

  void warn(std::string_view event, const std::string& id) {
    context_.warning(event, {{"broker", asked_.broker}, {"source", asked_.source}, {"id", id}});
  }

  [[nodiscard]] bool is_published_in_some_form(const std::string& body,
                                               const stepd::PublishOptions& options) {
    const auto is_published = [&](std::string_view json) {
      try {
        context_.publish_as(type_, stepd::JsonText{json}, options);
        bytes_ += json.size();
        return true;
      } catch (const stepd::BadValue&) {
        return false;  // no JSON
      } catch (const stepd::Failed&) {
        return false;  // no message that a host keeps
      }
    };
    const std::string_view object = object_text(body);
    return (!object.empty() && is_published(object)) || is_published(wrapped("text", body)) ||
           is_published(wrapped("base64", stepd::detail::base64_of(body)));
  }

  /// In a message that nobody can handle: so it is among the dead letters, and holds up no other.
  void tell_of(const Incoming& message, const stepd::PublishOptions& options) {
    const std::string source = asked_.source + " of the broker " + asked_.broker;
    const std::string problem =
        message.problem.empty()
            ? "a message from " + source + " has " + std::to_string(message.bytes) +
                  " bytes, which is more than stepd keeps: " + message.left_where
            : "messages from " + source + " are lost: " + message.problem;
    const Unreadable<Kind::rabbitmq> told{
        // they differ in their types alone

        asked_.broker, asked_.source, problem,
        stepd::detail::base64_of(std::string_view{message.body}.substr(0, content_max)),
        message.problem.empty() ? std::nullopt : std::optional{true}};
    context_.publish_as(plugin_ + ".unreadable", told, options);
    bytes_ += stepd::json_text(told).size();
  }

  stepd::Context& context_;
  const Receiving& asked_;
  std::string type_;
  std::string plugin_;
  std::size_t bytes_ = 0;  // published by this call
};

/// A call's stay at the place of its source.
class Stay {
 public:
  Stay(Places& places, const Places::Claim& claim, Reception left)
      : reception{std::move(left)}, places_{places}, claim_{claim} {}
  ~Stay() { places_.leave(claim_, std::move(reception)); }
  Stay(const Stay&) = delete;
  Stay& operator=(const Stay&) = delete;

  Reception reception;

 private:
  Places& places_;
  const Places::Claim& claim_;
};

/// A call's share in the threads that may wait.
class WaitingPlace {
 public:
  explicit WaitingPlace(std::atomic<int>& taken) : taken_{taken}, number_{++taken} {}
  ~WaitingPlace() { --taken_; }
  WaitingPlace(const WaitingPlace&) = delete;
  WaitingPlace& operator=(const WaitingPlace&) = delete;
  [[nodiscard]] bool is_free() const { return number_ <= waiting_max; }

 private:
  std::atomic<int>& taken_;
  int number_;
};

/// One call of the step.
class ReceiveCall {
 public:
  ReceiveCall(Brokers& brokers, stepd::Context& context, const Receiving& asked)
      : brokers_{brokers}, context_{context}, asked_{asked}, broker_{broker_of()} {}

  void run() {
    const Places::Claim claim{.source = broker_.name + "/" + asked_.source,
                              .job = std::string{context_.job_id()},
                              .until = asked_.until_unix_ms};
    auto [standing, left] = brokers_.places.enter(claim);
    if (standing == Places::Standing::replaced) return;
    if (standing == Places::Standing::later) context_.suspend_for(1s);
    Stay stay{brokers_.places, claim, std::move(left)};
    const auto before = context_.checkpoint<Received>().value_or(Received{});
    confirm(stay.reception, before.batch);
    const bool is_over = context_.now().time_since_epoch().count() >= asked_.until_unix_ms;
    if (stay.reception.rest.empty()) {
      const bool is_last = asked_.is_last.value_or(false);
      const bool has_successor = standing == Places::Standing::last;
      // The next job continues on this connection, unless it leaves this host too.
      if (is_last || (is_over && !has_successor)) close(stay.reception);
      if (has_successor || is_over) return;
      if (is_last) context_.suspend_for(pause_min);
    }
    receive(stay.reception, milliseconds{before.pause_ms});
  }

 private:
  [[nodiscard]] const Broker& broker_of() {
    const std::string tenant{context_.facts().tenant()};
    const Broker* const broker = find_broker(brokers_.settings, asked_.broker, tenant);
    if (broker != nullptr) type_ = type_from(*broker, asked_.source, tenant).value_or("");
    if (!type_.empty()) return *broker;
    throw stepd::Refused{"not_received", "the configuration does not say that the tenant " +
                                             tenant + " receives from " + asked_.source +
                                             " of the broker " + asked_.broker +
                                             ": see [broker.NAME.receive]"};
  }

  /// What is not on record comes again, and so does what can be confirmed no more.
  void confirm(Reception& reception, const std::string& recorded) {
    if (!reception.receiver) {
      reception = {};
      return;
    }
    try {
      if (reception.batch == recorded) {
        if (!recorded.empty() && reception.rest.empty()) reception.receiver->confirm();
        reception.batch.clear();
        return;
      }
      close(reception);
    } catch (const BrokerError&) {
      reception = {};  // the broker sends it again, and its ids make it the same
    }
  }

  /// A connection that just ends can take the last confirmations with it.
  void close(Reception& reception) {
    const auto receiver = std::exchange(reception, {}).receiver;
    try {
      if (receiver) receiver->close(std::chrono::steady_clock::now() + close_within);
    } catch (const BrokerError& error) {
      context_.warning("broker connection not closed in order; its last messages may come again",
                       {{"broker", asked_.broker},
                        {"source", asked_.source},
                        {"reason", std::string{error.what()}}});
    }
  }

  [[noreturn]] void receive(Reception& reception, milliseconds pause) {
    // Named before it is taken: whatever ends this call, no other confirms it unseen.
    reception.batch = new_name();
    auto messages = reception.rest.empty() ? taken(reception) : std::exchange(reception.rest, {});
    if (messages.empty()) reception.batch.clear();
    const Received received{.batch = reception.batch,
                            .pause_ms = !messages.empty() || has_waited_
                                            ? pause_min.count()
                                            : std::clamp(2 * pause, pause_min, pause_max).count()};
    Publisher publisher{context_, asked_, type_, std::string{brokers_.driver.plugin}};
    for (std::size_t at = 0; at < messages.size(); ++at) {
      if (publisher.is_full()) {
        reception.rest.push_back(std::move(messages[at]));
      } else {
        publisher.publish(messages[at], received.batch + std::to_string(at));
      }
    }
    context_.checkpoint_with_answer(received);
    context_.suspend_for(milliseconds{received.pause_ms});
  }

  [[nodiscard]] std::vector<Incoming> taken(Reception& reception) {
    const WaitingPlace waiting{brokers_.waiting};
    has_waited_ = waiting.is_free();
    try {
      if (!reception.receiver) {
        Patience patience = brokers_.patience;
        patience.stop = context_.stop_fd();
        patience.opened_at = std::chrono::floor<std::chrono::seconds>(context_.now());
        reception.receiver = open_in_turn(broker_, 0, [&](const Broker& one) {
          return brokers_.driver.open_receiver(one, asked_.source, patience);
        });
      }
      auto messages = reception.receiver->take(has_waited_ ? brokers_.patience.message : 0ms,
                                               context_.stop_fd());
      if (context_.stop_requested()) {
        close(reception);
        throw stepd::Cancelled{};
      }
      return messages;
    } catch (const BrokerError& error) {
      reception = {};
      if (context_.stop_requested()) throw stepd::Cancelled{};
      throw stepd::Retry{"cannot_receive", "nothing comes from " + asked_.source +
                                               " of the broker " + asked_.broker + ": " +
                                               error.what()};
    }
  }

  Brokers& brokers_;
  stepd::Context& context_;
  const Receiving& asked_;
  std::string type_;
  const Broker& broker_;
  bool has_waited_ = false;
};

template <Kind kind>
void refuse(stepd::Context&, const Unreadable<kind>& told) {
  throw stepd::Refused{told.is_lost.value_or(false) ? "records_lost" : "unreadable", told.problem};
}

template <Kind kind>
void describe_unreadable(stepd::Plugin& plugin, const std::string& type) {
  plugin.consumer<Unreadable<kind>>(type, &refuse<kind>)
      .title("Keep word of a message that could not be taken over, among the dead letters");
}

}  // namespace

void Receive::execute(stepd::Context& context, const Receiving& asked) {
  // Only RabbitMQ goes on assigning messages to a connection that another one has replaced.
  if (brokers_->driver.kind == Kind::rabbitmq) brokers_->places.pause_when_unused();
  ReceiveCall{*brokers_, context, asked}.run();
}

void describe_receive(stepd::Plugin& plugin, const SharedBrokers& brokers) {
  const std::string prefix{brokers->driver.plugin};
  plugin.step<Receive>(prefix + ".receive", brokers)
      .title("Publish what comes from a broker")
      .description("stepd starts one each day for each source that the configuration names.")
      .retry({.initial = 1s, .max = 10s})
      .timeout(2min);
  const std::string type = prefix + ".unreadable";
  switch (brokers->driver.kind) {
    case Kind::rabbitmq:
      return describe_unreadable<Kind::rabbitmq>(plugin, type);
    case Kind::redis:
      return describe_unreadable<Kind::redis>(plugin, type);
    case Kind::nats:
      return describe_unreadable<Kind::nats>(plugin, type);
    case Kind::mqtt:
      return describe_unreadable<Kind::mqtt>(plugin, type);
    case Kind::kafka:
      return describe_unreadable<Kind::kafka>(plugin, type);
  }
}

}  // namespace brokers
