#include "plugins/brokers/receive.hpp"

#include <algorithm>
#include <array>
#include <stepd/messages.hpp>
#include <string_view>

#include "base/encoding/base64.hpp"
#include "base/encoding/unicode.hpp"
#include "plugins/brokers/addresses.hpp"
#include "plugins/brokers/body_format.hpp"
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
  std::string batch;                          // that is on record together with this; empty: none
  std::int64_t pause_ms = 0;                  // before the next call
  std::optional<std::int64_t> offsets_sum{};  // This is the receiver's position after the batch.
};
BOOST_DESCRIBE_STRUCT(Received, (), (batch, pause_ms, offsets_sum))

/// What could not be published as it is. Each plugin has a type of messages for them.
template <Kind kind>
struct Unreadable {
  std::string broker;
  std::string source;
  std::string problem;
  std::string content;            // in base64
  std::optional<bool> is_lost{};  // The broker cannot deliver the messages any more.
  /// The content is one of several parts, which are numbered from 1.
  std::optional<std::int64_t> part{};
  std::optional<std::int64_t> parts{};
  std::optional<std::string> text{};  // A part of an oversized text is here, and not in `content`.
  BOOST_DESCRIBE_CLASS(Unreadable, (),
                       (broker, source, problem, content, is_lost, part, parts, text), (), ())
};

template <Kind kind>
constexpr std::string_view stepd_message_type(std::type_identity<Unreadable<kind>>) {
  constexpr std::array<std::string_view, 5> types{"rabbitmq.unreadable", "redis.unreadable",
                                                  "nats.unreadable", "mqtt.unreadable",
                                                  "kafka.unreadable"};
  return types.at(static_cast<std::size_t>(kind));
}

/// So much fits into one dead letter. Three bytes make four in base64, so the parts can be joined.
constexpr std::size_t part_bytes = 750'000;
/// JSON's escapes at most double a text without control characters.
constexpr std::size_t text_part_bytes = 500'000;

[[nodiscard]] bool is_plain_text(std::string_view bytes) {
  const auto is_control = [](unsigned char byte) {
    return byte < 0x20U && byte != '\n' && byte != '\r' && byte != '\t';
  };
  return std::ranges::none_of(bytes, is_control) && text_or_base64(bytes).is_string();
}

/// Returns the part with this index. A part of a text begins with a whole character.
[[nodiscard]] std::string_view text_part(std::string_view text, std::size_t index) {
  const auto start_of = [text](std::size_t part) {
    return stepd::text::whole_characters(text, part * text_part_bytes).size();
  };
  return text.substr(start_of(index), start_of(index + 1) - start_of(index));
}

/// A call publishes no further message beyond this. A host refuses more than 16 MiB from one call,
/// and Redis and NATS hand out messages by count, whatever their size.
constexpr std::size_t call_bytes_max = 3'000'000;

/// Publishes what has come from one source.
class Publisher {
 public:
  Publisher(stepd::Context& context, const Receiving& asked, const Source& source,
            std::string plugin)
      : context_{context}, asked_{asked}, source_{source}, plugin_{std::move(plugin)} {}

  /// `name` is the message's own where the broker has none for it. Returns false if further parts
  /// of the message are left for the next call.
  [[nodiscard]] bool publish(Incoming& message, const std::string& name) {
    if (message.parts_stored == 0) {
      add_registry_headers(message, source_.options.format);
      message.id =
          plugin_ + "-" +
          fingerprint({asked_.broker, asked_.source, message.mark.empty() ? name : message.mark,
                       message.correlation, message.body});
      if (is_published(message)) return true;
      message.is_large_text = message.is_too_large() && is_plain_text(message.content());
    }
    while (!keep_next_part(message)) {
      if (is_full()) return false;
    }
    return true;
  }

  [[nodiscard]] bool is_full() const { return bytes_ > call_bytes_max; }

 private:
  [[nodiscard]] bool is_published(const Incoming& message) {
    const std::string& id = message.id;
    stepd::PublishOptions options{.name = id,
                                  .correlation = message.correlation,
                                  .id = id,
                                  .headers = headers_of(message.metadata)};
    if (options.headers.contains("omitted")) {
      warn("broker message has headers that are too large or malformed; they are omitted", id);
    }
    if (message.order == Order::overtaken) {
      warn("broker message was redelivered after newer ones; " + order_remedy(), id);
    } else if (message.order == Order::in_doubt) {
      warn("broker messages from this one on may be out of order; " + order_remedy(), id);
    }
    if (!message.problem.empty()) warn("broker messages are lost: " + message.problem, id);
    if (!message.problem.empty() || message.is_too_large()) return false;
    bytes_ += stepd::detail::text_of_value(options.headers).size();
    if (is_published_in_some_form(message, options)) return true;
    // A correlation id that stepd cannot keep is worth less than the message.
    options.correlation.clear();
    if (!is_published_in_some_form(message, options)) return false;
    warn("broker message has a correlation id that is too long or not UTF-8; it is not used", id);
    return true;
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

  [[nodiscard]] bool is_published_in_some_form(const Incoming& message,
                                               const stepd::PublishOptions& options) {
    const auto is_published = [&](std::string_view json) {
      try {
        context_.publish_as(source_.type, stepd::JsonText{json}, options);
        bytes_ += json.size();
        return true;
      } catch (const stepd::BadValue&) {
        return false;  // no JSON
      } catch (const stepd::Failed&) {
        return false;  // no message that a host keeps
      }
    };
    return publish_in_format(message, source_.options.format, is_published);
  }

  [[nodiscard]] bool is_misformatted(const Incoming& message) const {
    return message.problem.empty() && !message.is_too_large() &&
           !expected_by(source_.options.format).empty();
  }

  [[nodiscard]] std::string problem_of(const Incoming& message) const {
    const std::string source = asked_.source + " of the broker " + asked_.broker;
    if (!message.problem.empty()) {
      return "messages from " + source + " are lost: " + message.problem;
    }
    if (is_misformatted(message)) {
      return "a message from " + source + " is not " +
             std::string{expected_by(source_.options.format)} +
             ", or its body would exceed 1 MiB: correct its sender, or the source's format";
    }
    return "a message from " + source + " has " + std::to_string(message.content().size()) +
           " bytes, which is too large for a body of 1 MiB: send a reference to the data instead";
  }

  /// Publishes a message that nobody can handle, which is then among the dead letters and holds up
  /// no other. Returns whether the part was the last one.
  bool keep_next_part(Incoming& message) {
    const std::string_view content = message.content();
    const std::size_t size = message.is_large_text ? text_part_bytes : part_bytes;
    const std::size_t parts = std::max<std::size_t>((content.size() + size - 1) / size, 1);
    const std::size_t part = ++message.parts_stored;
    // The plugins' reports differ in their types alone.
    Unreadable<Kind::rabbitmq> told{asked_.broker, asked_.source, problem_of(message), "",
                                    message.problem.empty() ? std::nullopt : std::optional{true}};
    if (message.is_large_text) {
      told.text = text_part(content, part - 1);
    } else {
      told.content = stepd::text::base64(content.substr((part - 1) * size, size));
    }
    std::string id = message.id;
    if (parts > 1) {
      told.part = static_cast<std::int64_t>(part);
      told.parts = static_cast<std::int64_t>(parts);
      told.problem +=
          "; this dead letter keeps part " + std::to_string(part) + " of " + std::to_string(parts);
      id += "-" + std::to_string(part);
    }
    const stepd::PublishOptions options{
        .name = id, .id = id, .headers = headers_of(message.metadata)};
    context_.publish_as(plugin_ + ".unreadable", told, options);
    bytes_ += stepd::json_text(told).size() + stepd::detail::text_of_value(options.headers).size();
    return part == parts;
  }

  stepd::Context& context_;
  const Receiving& asked_;
  const Source& source_;
  std::string plugin_;
  std::size_t bytes_ = 0;  // published by this call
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
      : brokers_{brokers},
        context_{context},
        asked_{asked},
        source_{find_source(brokers.settings, asked.broker, asked.source,
                            std::string{context.facts().tenant()})} {}

  void hand_back() try {
    open_source(brokers_, context_, source_, asked_.source, asked_.position)->hand_back_position();
  } catch (const BrokerError& error) {
    throw stepd::Refused{"not_handed_back", error.what()};
  }

  void run() {
    const Places::Claim claim{.source = place_of(asked_.broker, asked_.source),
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
    receive(stay.reception, before);
  }

 private:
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

  [[noreturn]] void receive(Reception& reception, const Received& before) {
    const milliseconds pause{before.pause_ms};
    // Named before it is taken: whatever ends this call, no other confirms it unseen.
    reception.batch = new_name();
    auto messages =
        reception.rest.empty() ? taken(reception, before) : std::exchange(reception.rest, {});
    if (messages.empty()) reception.batch.clear();
    const auto position = reception.receiver->position();
    const Received received{
        .batch = reception.batch,
        .pause_ms = !messages.empty() || has_waited_
                        ? pause_min.count()
                        : std::clamp(2 * pause, pause_min, pause_max).count(),
        .offsets_sum = position ? std::optional{position->offsets_sum} : std::nullopt};
    Publisher publisher{context_, asked_, source_, std::string{brokers_.driver.plugin}};
    for (std::size_t at = 0; at < messages.size(); ++at) {
      if (publisher.is_full() ||
          !publisher.publish(messages[at], received.batch + std::to_string(at))) {
        reception.rest.push_back(std::move(messages[at]));
      }
    }
    if (reception.rest.empty()) store(reception.receiver->position_to_store());
    context_.checkpoint_with_answer(received);
    context_.suspend_for(milliseconds{received.pause_ms});
  }

  /// The host stores the position in the commit of the call's messages.
  void store(const std::optional<StoredPosition>& position) {
    if (!position || position == asked_.position) return;
    context_.publish_as("stepd.position", *position, {.name = "position"});
  }

  /// A source that starts at its end must not skip what comes before it can first be read (M36).
  void store_start_after(const BrokerError& error) {
    const bool starts_at_end =
        source_.options.starts_at_end || brokers_.driver.kind == Kind::rabbitmq;
    if (!starts_at_end || asked_.position) return;
    const bool is_missing = error.trouble() == Trouble::missing;
    store(StoredPosition{.since = is_missing ? 0 : began_.time_since_epoch().count()});
    context_.suspend_for(pause_min);
  }

  /// Tools such as kafka-consumer-groups can set the offsets back, but that runs nothing again.
  void warn_of_reset(const Receiver& opened, const Received& before) {
    const auto position = opened.position();
    if (!position || !position->is_set_by_others) return;
    if (position->offsets_sum >= before.offsets_sum.value_or(0)) return;
    context_.warning(
        "the consumer group's offsets were set back, and records that stepd already has are "
        "dropped as duplicates; to run them again, use stepctl broker rewind",
        {{"broker", asked_.broker}, {"source", asked_.source}});
  }

  [[nodiscard]] std::vector<Incoming> taken(Reception& reception, const Received& before) {
    const WaitingPlace waiting{brokers_.waiting};
    has_waited_ = waiting.is_free();
    try {
      if (!reception.receiver) {
        reception.receiver =
            open_source(brokers_, context_, source_, asked_.source, asked_.position);
        warn_of_reset(*reception.receiver, before);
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
      store_start_after(error);
      throw stepd::Retry{"cannot_receive", "nothing comes from " + asked_.source +
                                               " of the broker " + asked_.broker + ": " +
                                               error.what()};
    }
  }

  Brokers& brokers_;
  stepd::Context& context_;
  const Receiving& asked_;
  const Source source_;
  const std::chrono::sys_seconds began_ = std::chrono::floor<std::chrono::seconds>(context_.now());
  bool has_waited_ = false;
};

template <Kind kind>
void refuse(stepd::Context&, const Unreadable<kind>& told) {
  throw stepd::Refused{told.is_lost.value_or(false) ? "records_lost" : "unreadable", told.problem};
}

template <Kind kind>
void describe_unreadable(stepd::Plugin& plugin, const std::string& type) {
  plugin.consumer<Unreadable<kind>>(type, &refuse<kind>)
      .title("Keep a message that could not be taken over, among the dead letters");
}

}  // namespace

std::unique_ptr<Receiver> open_source(Brokers& brokers, stepd::Context& context,
                                      const Source& source, const std::string& name,
                                      const std::optional<StoredPosition>& position) {
  Patience patience = brokers.patience;
  patience.position = position;
  patience.stop = context.stop_fd();
  patience.opened_at = std::chrono::floor<std::chrono::seconds>(context.now());
  patience.source = source.options;
  patience.is_rewind_waiting = [&places = brokers.places,
                                place = place_of(source.broker.name, name)] {
    return places.has_borrower(place);
  };
  return open_in_turn(source.broker, 0, [&](const Broker& one) {
    return brokers.driver.open_receiver(one, name, patience);
  });
}

void Receive::execute(stepd::Context& context, const Receiving& asked) {
  if (asked.hands_back.value_or(false)) return ReceiveCall{*brokers_, context, asked}.hand_back();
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
