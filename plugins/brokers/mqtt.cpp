#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "plugins/brokers/mqtt_connection.hpp"
#include "plugins/brokers/names.hpp"
#include "plugins/brokers/steps.hpp"

namespace brokers {
namespace {

using std::chrono::milliseconds;
using Clock = Line::Clock;

class MqttSender final : public Sender {
 public:
  MqttSender(const Broker& broker, const Patience& patience)
      : connection_{MqttConnection::open(broker, patience, client_name(broker.client, new_name()),
                                         false)} {}

  std::vector<Refusal> send(const std::vector<const Outgoing*>& messages) override {
    const MqttConnection::Terms& terms = connection_.terms();
    std::vector<Refusal> refusals(messages.size());
    for (std::size_t at = 0; at < messages.size();) {
      std::string packets;
      std::set<std::size_t> open;  // packet identifiers, which begin at 1
      for (; at < messages.size() && open.size() < terms.unconfirmed_max; ++at) {
        const std::string packet = packet_of(*messages[at], at + 1);
        // For these two the broker would end the connection, with all others that are on it.
        if (packet.size() > terms.packet_bytes_max) {
          refusals[at] = BrokerError{Trouble::refused, "it is larger than the broker takes"};
        } else if (messages[at]->is_retained && !terms.can_retain) {
          refusals[at] = BrokerError{Trouble::refused, "it retains no messages (leave out retain)"};
        } else if (!messages[at]->mqtt_properties.empty() && !terms.is_version_5) {
          refusals[at] = BrokerError{Trouble::refused, "headers and properties need MQTT 5"};
        } else {
          packets += packet;
          open.insert(at + 1);
        }
      }
      connection_.write(packets);
      while (!open.empty()) {
        Packet answer = connection_.expect(PacketType::publish_answer);
        const std::size_t number = answer.take_number();
        if (open.erase(number) == 0) throw BrokerError{Trouble::lost, "it confirms another packet"};
        const unsigned code = answer.body.empty() ? 0 : answer.take_byte();
        if (code >= 0x80U) refusals[number - 1] = mqtt_error(code);
      }
    }
    return refusals;
  }
  [[nodiscard]] bool is_usable() const override { return connection_.is_fresh(); }
  void check() override { connection_.write(PacketWriter{PacketType::disconnect}.packet()); }

 private:
  [[nodiscard]] std::string packet_of(const Outgoing& message, std::size_t number) const {
    PacketWriter publish{PacketType::publish, 0x02U | (message.is_retained ? 1U : 0U)};
    publish.text(message.to).number(static_cast<std::uint16_t>(number));
    if (connection_.terms().is_version_5) publish.sized(message.mqtt_properties);
    return publish.rest(message.body).packet();
  }

  MqttConnection connection_;
};

[[nodiscard]] Metadata mqtt_metadata(const std::string& topic, bool is_retained,
                                     const std::vector<MqttProperty>& properties) {
  Metadata metadata;
  boost::json::object set;
  for (const auto& [id, number, name, bytes] : properties) {
    if (id == mqtt_property::user) metadata.fields.emplace_back(name, text_or_base64(bytes));
    if (id == mqtt_property::payload_format) set["payload_format"] = number;
    if (id == mqtt_property::message_expiry) set["message_expiry"] = number;
    if (id == mqtt_property::content_type) set["content_type"] = text_or_base64(bytes);
    if (id == mqtt_property::response_topic) set["response_topic"] = text_or_base64(bytes);
    if (id == mqtt_property::correlation_data) set["correlation_data"] = text_or_base64(bytes);
  }
  metadata.facts["topic"] = text_or_base64(topic);
  metadata.facts["retained"] = is_retained;
  metadata.facts["properties"] = std::move(set);
  return metadata;
}

/// Records at the broker that `filter` is subscribed to, and returns whether it was so before. MQTT
/// 3.1.1 does not tell whether a subscription is new, so an empty second session is the record.
[[nodiscard]] bool record_subscription(const Broker& broker, const std::string& filter,
                                       const Patience& patience) {
  try {
    // No filter has this form, so the name is not that of another source.
    const std::string client = client_name(broker.client, "#subscribed/" + filter);
    auto connection = MqttConnection::open(broker, patience, client, true);
    connection.write(PacketWriter{PacketType::disconnect}.packet());
    return connection.terms().has_session;
  } catch (const BrokerError&) {
    return false;  // at worst, a retained message arrives twice
  }
}

/// Throws BrokerError if this SUBACK is a refusal.
void expect_subscribed(const Packet& answer) {
  const unsigned code =
      answer.body.empty() ? 0x80U : static_cast<unsigned char>(answer.body.back());
  if (code <= 2) return;
  throw BrokerError{Trouble::refused,
                    std::string{"it does not let stepd subscribe: "} + mqtt_error(code).what()};
}

class MqttReceiver final : public Receiver {
 public:
  MqttReceiver(const Broker& broker, std::string filter, const Patience& patience)
      : connection_{MqttConnection::open(broker, patience, client_name(broker.client, filter),
                                         true)},
        filter_{std::move(filter)} {
    const MqttConnection::Terms& terms = connection_.terms();
    // In MQTT 3.1.1 each subscription sends the retained messages again (MQTT-3.8.4-3). A session
    // may lack its subscription, unless it has messages waiting.
    if (!terms.is_version_5 && terms.has_session) {
      connection_.write(PacketWriter{PacketType::ping}.packet());
      static_cast<void>(answer(PacketType::ping_answer));
    }
    const bool has_backlog = early_.has_value();
    if (!has_backlog) subscribe(broker, patience);
    if (terms.is_version_5) return;
    const bool was_subscribed = record_subscription(broker, filter_, patience);
    skips_retained_ = was_subscribed && terms.has_session && !has_backlog;
  }

  std::vector<Incoming> take(milliseconds wait, int stop) override {
    connection_.keep_alive();
    std::vector<Incoming> messages;
    std::size_t bytes = 0;
    const auto until = Clock::now() + std::min(wait, connection_.terms().keep_alive / 2);
    while (messages.size() < received_max && bytes < received_bytes_max) {
      auto packet = next(messages.empty() ? until : Clock::now(), stop);
      if (!packet) break;
      if (packet->type == PacketType::subscribe_answer) expect_subscribed(*packet);
      if (packet->type != PacketType::publish) continue;
      if (skips_retained_ && packet->is_retained() && !packet->is_resent()) {
        static_cast<void>(packet->take_text());
        // Confirmations keep the order of the messages (MQTT-4.6.0-2).
        if (packet->quality() != 0) numbers_.push_back(packet->take_number());
        if (messages.empty()) confirm();
        continue;
      }
      bytes += packet->body.size();
      messages.push_back(message_in(*packet));
    }
    return messages;
  }

  void confirm() override {
    std::string packets;
    for (const std::uint16_t number : std::exchange(numbers_, {})) {
      packets += PacketWriter{PacketType::publish_answer}.number(number).packet();
    }
    connection_.write(packets);
  }

  /// DISCONNECT has no answer, but the broker hangs up once it has read that far.
  void close(Clock::time_point until) override {
    connection_.write(PacketWriter{PacketType::disconnect}.packet());
    try {
      for (bool has_more = true; has_more && Clock::now() < until;) {
        has_more = connection_.next(until).has_value();
      }
    } catch (const BrokerError&) {
      return;
    }
    throw BrokerError{Trouble::lost, "it has not answered in time"};
  }

 private:
  void subscribe(const Broker& broker, const Patience& patience) {
    const MqttConnection::Terms& terms = connection_.terms();
    PacketWriter request{PacketType::subscribe, 0x02U};
    request.number(1);
    if (terms.is_version_5) request.byte(0);  // no properties
    // QoS 1, and in MQTT 5 retained messages only if the subscription is new.
    connection_.write(request.text(filter_).byte(terms.is_version_5 ? 0x11U : 0x01U).packet());
    const auto packet = answer(PacketType::subscribe_answer);
    if (!packet) return;  // take() finds it behind the backlog
    try {
      expect_subscribed(*packet);
    } catch (const BrokerError&) {
      // A clean connection discards the session, so the next attempt gets the retained messages.
      if (!terms.has_session) {
        static_cast<void>(
            MqttConnection::open(broker, patience, client_name(broker.client, filter_), false));
      }
      throw;
    }
  }

  /// Waits for a packet of this type. Returns nothing if a message comes first, because a backlog
  /// of any size may follow.
  [[nodiscard]] std::optional<Packet> answer(PacketType type) {
    while (!early_) {
      Packet packet = connection_.expect();
      if (packet.type == type) return packet;
      if (packet.type == PacketType::publish) early_ = std::move(packet);
    }
    return std::nullopt;
  }

  [[nodiscard]] std::optional<Packet> next(Clock::time_point until, int stop) {
    return early_ ? std::exchange(early_, std::nullopt) : connection_.next(until, stop);
  }

  [[nodiscard]] Incoming message_in(Packet& packet) {
    const std::string topic = packet.take_text();
    if (packet.quality() != 0) numbers_.push_back(packet.take_number());
    std::vector<MqttProperty> properties;
    if (connection_.terms().is_version_5) properties = packet.take_properties();
    Incoming message{.correlation = wildcard_part(filter_, topic, '/'),
                     .body = std::move(packet.body),
                     .metadata = mqtt_metadata(topic, packet.is_retained(), properties)};
    // The broker sends it to each new session, whether it is new or not.
    if (packet.is_retained()) message.mark = "retained/" + topic;
    return message;
  }

  MqttConnection connection_;
  std::string filter_;
  bool skips_retained_ = false;         // they are copies, sent for a repeated subscription
  std::optional<Packet> early_;         // a message that came before the awaited answer
  std::vector<std::uint16_t> numbers_;  // to be confirmed
};

/// Holds the properties of MQTT 5 that a job may set, under the names that a source reports.
struct MqttProperties {
  std::optional<std::string> response_topic;
  std::optional<std::string> correlation_data;
  std::optional<std::string> content_type;
  std::optional<std::uint32_t> message_expiry;
};
BOOST_DESCRIBE_STRUCT(MqttProperties, (),
                      (response_topic, correlation_data, content_type, message_expiry))

struct ToMqtt {
  std::string broker;
  std::string topic;
  stepd::JsonText body;
  bool retain = false;
  std::optional<OutgoingHeaders> headers;
  std::optional<MqttProperties> properties;
  std::optional<BodyEncoding> body_encoding;
};
BOOST_DESCRIBE_STRUCT(ToMqtt, (), (broker, topic, body, retain, headers, properties, body_encoding))

/// Over a bad string, the broker would end the connection with all others that are on it.
[[nodiscard]] std::string encoded_properties(const ToMqtt& target) {
  PacketWriter writer{PacketType::publish};
  const auto add = [&writer](const std::string& where, const std::string& text) {
    const auto is_control = [](unsigned char byte) { return byte < 0x20U || byte == 0x7fU; };
    if (text.size() > 65'535 || std::ranges::any_of(text, is_control)) {
      throw stepd::Refused{"bad_property",
                           where + ": must have less than 64 KiB and no control characters"};
    }
    writer.text(text);
  };
  const auto add_named = [&](unsigned id, const char* name,
                             const std::optional<std::string>& text) {
    if (!text) return;
    writer.byte(id);
    add(std::string{"/properties/"} + name, *text);
  };
  const MqttProperties given = target.properties.value_or(MqttProperties{});
  if (const std::string topic = given.response_topic.value_or("none");
      topic.empty() || topic.find_first_of("+#") != std::string::npos) {
    throw stepd::Refused{"bad_topic",
                         "/properties/response_topic: must be a topic without + and #"};
  }
  add_named(mqtt_property::response_topic, "response_topic", given.response_topic);
  add_named(mqtt_property::correlation_data, "correlation_data", given.correlation_data);
  add_named(mqtt_property::content_type, "content_type", given.content_type);
  if (const auto seconds = given.message_expiry) {
    writer.byte(mqtt_property::message_expiry);
    writer.number(static_cast<std::uint16_t>(*seconds >> 16U));
    writer.number(static_cast<std::uint16_t>(*seconds));
  }
  for (const auto& [name, text] : target.headers.value_or(OutgoingHeaders{})) {
    writer.byte(mqtt_property::user);
    add("/headers", name);
    add("/headers/" + name, text);
  }
  return writer.body();
}

[[nodiscard]] Outgoing outgoing_of(const ToMqtt& target) {
  // The broker would end the connection, with all others that are on it (4.7).
  if (target.topic.empty() || target.topic.size() > 65'535 ||
      target.topic.find_first_of(std::string_view{"+#\0", 3}) != std::string::npos) {
    throw stepd::Refused{"bad_topic",
                         "/topic: must not be empty and has no + and no #, which "
                         "stand for others where one subscribes"};
  }
  Outgoing message = outgoing(target.body, target.body_encoding);
  message.to = target.topic;
  message.is_retained = target.retain;
  message.mqtt_properties = encoded_properties(target);
  return message;
}

}  // namespace

const Driver mqtt{
    .kind = Kind::mqtt,
    .plugin = "mqtt",
    .address = "mqtt://user@host:1883",
    .schemes = {"mqtt", "mqtts"},
    .open_sender = [](const Broker& broker, const Patience& patience) -> std::unique_ptr<Sender> {
      return std::make_unique<MqttSender>(broker, patience);
    },
    .open_receiver = [](const Broker& broker, const std::string& source,
                        const Patience& patience) -> std::unique_ptr<Receiver> {
      return std::make_unique<MqttReceiver>(broker, source, patience);
    },
    .describe_publish =
        [](stepd::Plugin& plugin, const SharedBrokers& brokers) {
          describe_publish_to<ToMqtt>(plugin, brokers).default_value(&ToMqtt::retain, false);
        }};

}  // namespace brokers
