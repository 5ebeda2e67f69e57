#include "plugins/brokers/steps.hpp"

#include <poll.h>

#include <algorithm>
#include <stdexcept>
#include <stepd/once.hpp>

#include "plugins/brokers/addresses.hpp"
#include "plugins/brokers/receive.hpp"
#include "plugins/brokers/rewind.hpp"
#include "plugins/brokers/url.hpp"

namespace brokers {
namespace {

[[noreturn]] void throw_answer(const BrokerError& error, const std::string& broker) {
  const std::string said = error.what();
  switch (error.trouble()) {
    case Trouble::unreachable:
      throw stepd::Retry{"cannot_connect",
                         "the broker " + broker + " cannot be reached: " + said +
                             " (start it, or correct its entry in the configuration)",
                         {},
                         true};
    case Trouble::lost:
    case Trouble::suspected:
      throw stepd::Retry{
          "not_confirmed",
          "the broker " + broker + " may have the message, and has not confirmed it: " + said};
    case Trouble::busy:
      throw stepd::Retry{"not_taken",
                         "the broker " + broker + " does not take the message now: " + said};
    case Trouble::missing:
      throw stepd::Retry{"no_destination",
                         "the broker " + broker + " lacks the message's destination: " + said +
                             " (create it, or correct the step's arguments)",
                         {},
                         true};
    case Trouble::refused:
      break;
  }
  throw stepd::Refused{"message_refused",
                       "the broker " + broker + " does not take the message: " + said};
}

void check_address(const Driver& driver, const Broker& broker) {
  const auto refuse = [&](const std::string& fact) {
    throw stepd::Refused{"bad_configuration", "the address of the broker " + broker.name + " " +
                                                  fact + ": write it as " +
                                                  std::string{driver.address}};
  };
  try {
    if (driver.check_url != nullptr) return driver.check_url(broker.url);
    const Url url = Url::from(broker.url);
    if (std::ranges::count(driver.schemes, url.scheme) == 0) {
      refuse("does not begin with " + std::string{driver.schemes.front()} + "://");
    }
  } catch (const std::invalid_argument& error) {
    refuse(error.what());
  }
}

[[nodiscard]] const Broker& broker_of_tenant(const Brokers& brokers, stepd::Context& context,
                                             const std::string& name) {
  const std::string tenant{context.facts().tenant()};
  if (const Broker* const broker = find_broker(brokers.settings, name, tenant)) return *broker;
  throw stepd::Refused{"no_such_broker", "no broker " + name + " of the kind " +
                                             std::string{brokers.driver.plugin} +
                                             " is configured for the tenant " + tenant +
                                             ": see [broker.NAME] in the configuration"};
}

struct BrokerToCheck {
  std::string broker;
};
BOOST_DESCRIBE_STRUCT(BrokerToCheck, (), (broker))

/// X.check. It opens a connection of its own, so that it tests today's password and certificate.
class CheckBroker : public stepd::Step<BrokerToCheck> {
 public:
  explicit CheckBroker(SharedBrokers brokers) : brokers_{std::move(brokers)} {}

  void execute(stepd::Context& context, const BrokerToCheck& asked) {
    const Broker& broker = broker_of_tenant(*brokers_, context, asked.broker);
    constexpr std::chrono::milliseconds wait{3'000};
    try {
      open_in_turn(broker, 0, [&](const Broker& one) {
        brokers_->driver.open_sender(one, {.connect = wait, .answer = wait})->check();
      });
    } catch (const BrokerError& error) {
      throw stepd::Refused{"cannot_connect",
                           "the broker " + broker.name + " cannot be used: " + error.what() +
                               " (check that it runs, and the url and password in [broker." +
                               broker.name + "])"};
    }
  }

 private:
  SharedBrokers brokers_;
};

}  // namespace

bool is_asked_to_stop(int stop) {
  pollfd end{stop, POLLIN, 0};
  return ::poll(&end, 1, 0) != 0;
}

void Brokers::configure(const Settings& wanted) {
  settings = wanted;
  queues_.clear();
  for (const Broker& broker : settings.brokers) {
    for (const Broker& one : by_address(broker)) check_address(driver, one);
  }
}

std::shared_ptr<SendQueue> Brokers::queue(const Broker& broker, std::chrono::milliseconds answer) {
  constexpr std::size_t timeouts_kept = 8;
  const std::scoped_lock lock{mutex_};
  const std::pair key{broker.name, answer};
  if (const auto found = queues_.find(key); found != queues_.end()) return found->second;
  Patience own = patience;
  own.answer = answer;
  auto made = std::make_shared<SendQueue>(driver, broker, own);
  // Jobs may compute their timeouts, and must not leave a connection open for each.
  if (answer == patience.answer || queues_.size() < timeouts_kept * settings.brokers.size()) {
    queues_.emplace(key, made);
  }
  return made;
}

Outgoing outgoing(const stepd::JsonText& body, std::optional<BodyEncoding> encoding,
                  const std::optional<std::string>& correlation,
                  const std::optional<OutgoingHeaders>& headers) {
  const std::string& json = body.text();
  const bool is_text = json.starts_with('"');
  Outgoing message{.body = is_text ? std::string{body.value().get_string()} : json,
                   .correlation = correlation.value_or(""),
                   .headers = headers.value_or(OutgoingHeaders{}),
                   .content_type = is_text ? "text/plain" : "application/json"};
  if (!encoding) return message;
  auto bytes = message.body.empty() ? message.body : stepd::once_output(message.body);
  if (!is_text || !bytes) {
    throw stepd::Refused{"bad_body",
                         "/body: is not a string in base64 with its padding: encode it, or remove "
                         "body_encoding"};
  }
  message.body = *std::move(bytes);
  message.content_type = "application/octet-stream";
  return message;
}

void refuse_header(const std::string& name, std::string_view rule) {
  throw stepd::Refused{"bad_header",
                       "the header \"" + name + "\" cannot be sent: " + std::string{rule}};
}

void publish(Brokers& brokers, stepd::Context& context, const std::string& broker,
             Outgoing message) {
  constexpr std::chrono::milliseconds longest = std::chrono::days{20};  // It must fit an int.
  const auto answer = std::min(context.facts().request_timeout(brokers.patience.answer), longest);
  const auto queue = brokers.queue(broker_of_tenant(brokers, context, broker), answer);
  message.id = context.idempotency_key();
  try {
    queue->send(message);
  } catch (const BrokerError& error) {
    throw_answer(error, broker);
  }
}

void describe(stepd::Plugin& plugin, const SharedBrokers& brokers) {
  plugin.on_init<Settings>([brokers](const Settings& settings) { brokers->configure(settings); });
  brokers->driver.describe_publish(plugin, brokers);
  describe_receive(plugin, brokers);
  if (brokers->driver.kind == Kind::kafka) describe_rewind(plugin, brokers);
  plugin.step<CheckBroker>(std::string{brokers->driver.plugin} + ".check", brokers)
      .title("Check that a broker can be reached")
      .description("Connects and authenticates, and changes nothing at the broker.")
      .retry({.attempts_max = 1})
      .timeout(std::chrono::seconds{30});
}

}  // namespace brokers
