#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <stdexcept>
#include <stepd/plugin.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "plugins/brokers/metadata.hpp"
#include "plugins/brokers/settings.hpp"

/// What the plugins need of a broker, whichever it is.
namespace brokers {

/// What a failure means for who sent a message.
enum class Trouble : std::uint8_t {
  unreachable,  // there is no connection
  lost,         // there is none any more: the messages may have arrived
  suspected,    // as lost, and one of the messages that were sent together caused it
  busy,         // the broker has not taken it, and may later
  missing,      // The destination does not exist, but may be created soon.
  refused       // it never takes it
};

class BrokerError : public std::runtime_error {
 public:
  BrokerError(Trouble trouble, const std::string& message)
      : std::runtime_error{message}, trouble_{trouble} {}
  [[nodiscard]] Trouble trouble() const { return trouble_; }

 private:
  Trouble trouble_;
};

/// stepd stores this with a source's messages, where the broker may keep no position (M36).
struct StoredPosition {
  /// Reading starts at this Unix time unless more is known. Zero stands for the oldest message.
  std::int64_t since = 0;
  std::optional<std::uint64_t> next{};  // This is the next offset of a RabbitMQ stream.
  /// The offset and the digest of a stream's oldest message show whether it was created again.
  std::optional<std::uint64_t> oldest{};
  std::optional<std::string> oldest_digest{};
  friend bool operator==(const StoredPosition&, const StoredPosition&) = default;
};
BOOST_DESCRIBE_STRUCT(StoredPosition, (), (since, next, oldest, oldest_digest))

/// How long one waits for a broker.
struct Patience {
  std::chrono::milliseconds connect{5'000};
  std::chrono::milliseconds answer{10'000};   // for that to all that was sent together
  std::chrono::milliseconds message{10'000};  // for the next one to come
  int stop = -1;  // A driver may give up opening a receiver once this descriptor is readable.
  std::chrono::sys_seconds opened_at{};  // A receiver without a stored position starts here.
  std::optional<StoredPosition> position{};
  SourceOptions source{};
  /// A driver that can rewind ends its wait for a message once this, if it is set, returns true.
  std::function<bool()> is_rewind_waiting{};
};

using OutgoingHeaders = std::map<std::string, std::string>;

/// The basic properties of AMQP 0-9-1 that a job may set, under the names that a source reports.
struct AmqpProperties {
  std::optional<std::string> reply_to{};
  std::optional<std::string> type{};
  std::optional<std::string> message_id{};
  std::optional<std::string> app_id{};
  std::optional<std::string> user_id{};
  std::optional<std::string> content_encoding{};
  std::optional<std::string> expiration{};
  std::optional<std::uint8_t> priority{};
  std::optional<std::uint64_t> timestamp{};
};
BOOST_DESCRIBE_STRUCT(AmqpProperties, (),
                      (reply_to, type, message_id, app_id, user_id, content_encoding, expiration,
                       priority, timestamp))

/// A message on its way out. What a broker has no place for stays unsaid.
struct Outgoing {
  std::string exchange;  // of RabbitMQ
  std::string to;        // its routing key, a subject, a topic or a stream
  std::string body;
  std::string id;  // the same whenever the message is sent again
  std::string correlation;
  OutgoingHeaders headers{};
  std::string content_type = "application/json";  // sent to RabbitMQ
  bool is_retained = false;                       // by MQTT, for who subscribes later
  bool is_mandatory = true;  // RabbitMQ refuses the message if it reaches no queue.
  AmqpProperties amqp_properties{};
  std::string mqtt_properties{};  // These are encoded as in an MQTT 5 packet.
  bool is_tombstone = false;      // Kafka gets a null value instead of the body.
};

/// Why a broker has not taken a message; nothing: it has confirmed it.
using Refusal = std::optional<BrokerError>;

/// Takes messages to a broker, for one thread at a time.
class Sender {
 public:
  Sender() = default;
  Sender(const Sender&) = delete;
  Sender& operator=(const Sender&) = delete;
  virtual ~Sender() = default;

  /// Sends all, and returns what the broker says of each. Throws BrokerError when it says nothing;
  /// then the connection is of no use.
  [[nodiscard]] virtual std::vector<Refusal> send(const std::vector<const Outgoing*>& messages) = 0;
  /// As far as one can see without a question to the broker.
  [[nodiscard]] virtual bool is_usable() const = 0;
  /// Verifies what connecting has not, without an effect on the broker, as the last use of the
  /// connection. Throws BrokerError.
  virtual void check() = 0;
  /// Returns, once, the id of each message that the broker has confirmed after `send` returned.
  [[nodiscard]] virtual std::vector<std::string> take_late_confirmations() { return {}; }
};

/// More is no message of stepd's.
inline constexpr std::size_t body_bytes_max = 1'048'576;
/// What one call publishes, at most; the bytes are exceeded by the last message alone.
inline constexpr std::size_t received_max = 500;
inline constexpr std::size_t received_bytes_max = 2'097'152;

/// What a receiver knows about a message's place in its source's order.
enum class Order : std::uint8_t {
  kept,
  in_doubt,  // The order from this message on depends on what another connection has received.
  overtaken  // The message was redelivered behind a newer one.
};

/// A message that has come.
struct Incoming {
  /// Tells it from every other of its source, and is the same when it comes again, where the broker
  /// has such a thing.
  std::string mark{};
  std::string correlation{};
  std::string body{};
  Metadata metadata{};
  /// If not empty, published instead of `body`. The message's id is still made of `body`, as in
  /// earlier releases.
  std::string json{};
  Order order = Order::kept;
  /// If not empty, this is no message but the report of lost ones, and becomes a dead letter.
  std::string problem{};
  /// Dead letters hold so many parts of a message that cannot be published, under this id.
  std::size_t parts_stored = 0;
  std::string id{};
  bool is_large_text = false;  // Its parts stay readable.

  [[nodiscard]] std::string_view content() const { return json.empty() ? body : json; }
  [[nodiscard]] bool is_too_large() const { return content().size() > body_bytes_max; }
};

/// An operator's request to read a source again (M32).
struct Rewind {
  std::int64_t to_unix_ms = 0;  // Zero stands for the oldest message.
  std::string id{};             // It has no blank. If it is empty, the messages are only counted.
};

/// How far a receiver has read, for a broker at which other programs can move that place.
struct ReadPosition {
  std::int64_t offsets_sum = 0;
  bool is_set_by_others = false;  // The receiver has started at a place that stepd did not save.
};

/// Takes messages from one source, for one thread at a time. What is not confirmed when it ends
/// comes again. All throw BrokerError, and then it is of no use.
class Receiver {
 public:
  Receiver() = default;
  Receiver(const Receiver&) = delete;
  Receiver& operator=(const Receiver&) = delete;
  virtual ~Receiver() = default;

  /// Those that are there, in their order; where there are none, it waits for one so long, or until
  /// `stop` can be read (-1: nothing).
  [[nodiscard]] virtual std::vector<Incoming> take(std::chrono::milliseconds wait, int stop) = 0;
  /// All that was taken is on record.
  virtual void confirm() = 0;
  /// Gives back all that is not confirmed, and waits until the broker has processed that and the
  /// confirmations, but not beyond `until`. It is the last use of the receiver.
  virtual void close(std::chrono::steady_clock::time_point /*until*/) {}
  /// Gives back what the broker has sent ahead, and gets no more until the next `take`. What was
  /// taken can still be confirmed.
  virtual void pause() {}
  /// During a pause, says whether another host waits for this receiver to end.
  [[nodiscard]] virtual bool has_successor() { return false; }
  [[nodiscard]] virtual std::optional<ReadPosition> position() const { return std::nullopt; }
  /// Returns what is to be stored with the messages that were taken so far.
  [[nodiscard]] virtual std::optional<StoredPosition> position_to_store() const { return {}; }
  /// Saves the stored position where the previous release reads it.
  virtual void hand_back_position() {}
  /// Moves the saved place back, and returns how many messages will come again. Unless it only
  /// counts, it is the last use of the receiver.
  [[nodiscard]] virtual std::int64_t rewind(const Rewind& /*rewind*/, int /*stop*/) {
    throw BrokerError{Trouble::refused, "only a Kafka source can be rewound"};
  }
};

/// Whether the descriptor can be read; -1 never can.
[[nodiscard]] bool is_asked_to_stop(int stop);

struct Brokers;

enum class Kind : std::uint8_t { rabbitmq, redis, nats, mqtt, kafka };

/// What differs from one kind of broker to the next.
struct Driver {
  Kind kind;
  std::string_view plugin;
  std::string_view address;  // what one looks like
  /// Of the schemes that a URL may have the second one is that with TLS.
  std::vector<std::string_view> schemes;
  std::unique_ptr<Sender> (*open_sender)(const Broker& broker, const Patience& patience);
  std::unique_ptr<Receiver> (*open_receiver)(const Broker& broker, const std::string& source,
                                             const Patience& patience);
  /// X.publish: where to differs.
  void (*describe_publish)(stepd::Plugin& plugin, const std::shared_ptr<Brokers>& brokers);
  /// Replaces the check by Url::from, if set. Throws std::invalid_argument.
  void (*check_url)(std::string_view url) = nullptr;
};

extern const Driver rabbitmq;
extern const Driver redis;
extern const Driver nats;
extern const Driver mqtt;
extern const Driver kafka;

}  // namespace brokers
