#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <stepd/plugin.hpp>
#include <string>
#include <utility>

#include "plugins/brokers/connection.hpp"
#include "plugins/brokers/places.hpp"
#include "plugins/brokers/send_queue.hpp"

/// The step types of all plugins: what goes to a broker and what comes from one.
namespace brokers {

/// What the calls of a plugin share.
struct Brokers {
  explicit Brokers(const Driver& kind, const Patience& how_long = {})
      : driver{kind}, patience{how_long} {}
  /// Once, before any call. Throws stepd::Refused for what cannot be.
  void configure(const Settings& wanted);

  const Driver& driver;
  const Patience patience;
  // Not changed once the plugin has been configured.
  Settings settings{};
  Places places{};
  std::atomic<int> waiting = 0;  // calls that hold a thread until a message comes

  /// Returns the queue whose connection waits so long for the broker's answers. Any thread.
  [[nodiscard]] std::shared_ptr<SendQueue> queue(const Broker& broker,
                                                 std::chrono::milliseconds answer);

 private:
  std::mutex mutex_;
  // A queue is owned by this map and by the calls that are in it.
  std::map<std::pair<std::string, std::chrono::milliseconds>, std::shared_ptr<SendQueue>> queues_;
};
/// Owned by the plugin's description and by the object of each call.
using SharedBrokers = std::shared_ptr<Brokers>;

/// Sends the message under the step's idempotency key; returns once the broker has confirmed it.
void publish(Brokers& brokers, stepd::Context& context, const std::string& broker,
             Outgoing message);

enum class BodyEncoding : std::uint8_t { base64 };
BOOST_DESCRIBE_ENUM(BodyEncoding, base64)

/// The body as it is sent: a text bare, or decoded if it has an encoding, and all else as JSON.
/// Throws stepd::Refused if it does not have that encoding.
[[nodiscard]] Outgoing outgoing(const stepd::JsonText& body, std::optional<BodyEncoding> encoding,
                                const std::optional<std::string>& correlation = {},
                                const std::optional<OutgoingHeaders>& headers = {});

/// Throws stepd::Refused for a header that the broker would not receive as it is.
[[noreturn]] void refuse_header(const std::string& name, std::string_view rule);

/// X.publish. `Target` says where to, and `outgoing_of` makes the message of it.
template <class Target>
class Publish : public stepd::Step<Target> {
 public:
  explicit Publish(SharedBrokers brokers) : brokers_{std::move(brokers)} {}
  void execute(stepd::Context& context, const Target& target) {
    publish(*brokers_, context, target.broker, outgoing_of(target));
  }

 private:
  SharedBrokers brokers_;
};

template <class Target>
auto describe_publish_to(stepd::Plugin& plugin, const SharedBrokers& brokers) {
  using namespace std::chrono_literals;
  return plugin.step<Publish<Target>>(std::string{brokers->driver.plugin} + ".publish", brokers)
      .title("Send a message to a broker")
      .description("Succeeds once the broker has confirmed it.")
      .retry({.attempts_max = 60, .initial = 500ms, .max = 1min})  // an outage is no refusal
      .sends_requests({.timeout = brokers->patience.answer})
      .timeout(1min);
}

/// All step types of the plugin.
void describe(stepd::Plugin& plugin, const SharedBrokers& brokers);

}  // namespace brokers
