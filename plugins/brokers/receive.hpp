#pragma once

#include <boost/describe.hpp>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "plugins/brokers/steps.hpp"

namespace brokers {

struct Receiving {
  std::string broker;
  std::string source;
  std::int64_t until_unix_ms = 0;  // another job goes on from there
  /// The host sets this for the call before it stops or hands the job over. That call takes nothing
  /// new, confirms what is stored and closes the connection.
  std::optional<bool> is_last{};
  /// The host gives each call what the source has last published as `stepd.position` (M36).
  std::optional<StoredPosition> position{};
  std::optional<bool> hands_back{};  // `stepd --downgrade` has the position saved at the broker.
};
BOOST_DESCRIBE_STRUCT(Receiving, (), (broker, source, until_unix_ms, is_last, position, hands_back))

/// Publishes what comes from one source, until its time is over. The messages of a call are on
/// record together with its end, and the next call confirms them to the broker, over the connection
/// that is still open. Without that the broker sends them again, under the ids that they had.
class Receive : public stepd::Step<Receiving> {
 public:
  explicit Receive(SharedBrokers brokers) : brokers_{std::move(brokers)} {}
  void execute(stepd::Context& context, const Receiving& asked);

 private:
  SharedBrokers brokers_;
};

/// Connects to the source of this name. Throws BrokerError.
[[nodiscard]] std::unique_ptr<Receiver> open_source(
    Brokers& brokers, stepd::Context& context, const Source& source, const std::string& name,
    const std::optional<StoredPosition>& position = {});

/// X.receive, and X.unreadable, which keeps what cannot be a message.
void describe_receive(stepd::Plugin& plugin, const SharedBrokers& brokers);

}  // namespace brokers
