#pragma once

#include <memory>
#include <string>

#include "plugins/brokers/connection.hpp"

namespace brokers {

/// Reads all partitions of a topic, and commits offsets for the consumer group `broker.client`.
/// The receiver never joins that group: one job owns a source, so nothing needs rebalancing.
[[nodiscard]] std::unique_ptr<Receiver> open_kafka_receiver(const Broker& broker,
                                                            const std::string& topic,
                                                            const Patience& patience);

}  // namespace brokers
