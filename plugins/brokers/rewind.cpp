#include "plugins/brokers/rewind.hpp"

#include "plugins/brokers/receive.hpp"

namespace brokers {
namespace {

struct RewindArguments {
  std::string broker;
  std::string source;
  std::int64_t to_unix_ms = 0;
  bool execute = false;  // Otherwise the step only counts.
};
BOOST_DESCRIBE_STRUCT(RewindArguments, (), (broker, source, to_unix_ms, execute))

struct Rewound {
  std::int64_t records = 0;
};
BOOST_DESCRIBE_STRUCT(Rewound, (), (records))

class RewindSource : public stepd::Step<RewindArguments, Rewound> {
 public:
  explicit RewindSource(SharedBrokers brokers) : brokers_{std::move(brokers)} {}

  Rewound execute(stepd::Context& context, const RewindArguments& asked) {
    const Source source = find_source(brokers_->settings, asked.broker, asked.source,
                                      std::string{context.facts().tenant()});
    const std::string name = asked.source + " of the broker " + asked.broker;
    const Places::Claim claim{.source = place_of(asked.broker, asked.source)};
    auto borrowed = brokers_->places.borrow(claim.source, brokers_->patience.answer);
    if (!borrowed) {
      throw stepd::Refused{"source_busy", name + " waits for Kafka's answer: try again later"};
    }
    Stay stay{brokers_->places, claim, *std::move(borrowed)};
    // The source's own receiver knows which records are stored but not yet committed.
    Reception reception = std::exchange(stay.reception, {});
    const bool stays_open = reception.receiver && !asked.execute;
    try {
      if (!reception.receiver) {
        reception.receiver = open_source(*brokers_, context, source, asked.source);
      }
      const Rewind rewind{.to_unix_ms = asked.to_unix_ms,
                          .id = std::string{asked.execute ? context.job_id() : ""}};
      const Rewound result{reception.receiver->rewind(rewind, context.stop_fd())};
      if (stays_open) stay.reception = std::move(reception);
      return result;
    } catch (const BrokerError& error) {
      throw stepd::Refused{"not_rewound", name + " cannot be rewound: " + error.what()};
    }
  }

 private:
  SharedBrokers brokers_;
};

}  // namespace

void describe_rewind(stepd::Plugin& plugin, const SharedBrokers& brokers) {
  plugin.step<RewindSource>(std::string{brokers->driver.plugin} + ".rewind", brokers)
      .title("Make a source read its records again")
      .description("stepd starts one for each stepctl broker rewind.")
      .retry({.attempts_max = 1})
      .timeout(std::chrono::minutes{1});
}

}  // namespace brokers
