#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "host/config/config.hpp"
#include "host/core/definition/computed_value.hpp"
#include "host/core/runtime/step_caller.hpp"
#include "host/features/connectors/broker_config.hpp"
#include "host/features/connectors/sources/unheard_messages.hpp"
#include "host/features/doctor/upkeep.hpp"
#include "storage/store.hpp"

namespace stepd::daemon {

/// Applies the routes of the brokers' sources to what their plugins publish (M23, M24, M30, M35),
/// and has another caller run the calls. Any thread may call it.
class SourceRouter final : public runtime::StepCaller {
 public:
  /// All but `config` are borrowed and outlive the router. The routes have been checked.
  SourceRouter(runtime::StepCaller& caller, runtime::Host& host, storage::Survey& survey,
               const Config& config);

  [[nodiscard]] engine::Outcome run(const engine::CallRequest& request, plugin::CallPorts& ports,
                                    std::stop_token stop) override;
  /// A call that may need routing is never sent ahead.
  [[nodiscard]] Share send_ahead(std::span<const engine::CallRequest* const> calls,
                                 engine::TimePoint now) override;
  [[nodiscard]] bool runs_here(const engine::CallRequest& request) const override {
    return caller_.runs_here(request);
  }
  void timed_out(const engine::CallRequest& request) override { caller_.timed_out(request); }

  /// Returns the counts since the start, for each source that has a condition.
  [[nodiscard]] http::IgnoredMessages ignored_messages() const;

 private:
  /// An empty string stands for a value that the configuration does not give.
  struct Route {
    std::string broker;
    std::string source;
    std::string unreadable_type;
    bool sends_events = false;
    engine::ComputedValue type;
    engine::ComputedValue id;
    engine::ComputedValue correlation;
    engine::ComputedValue key;
    std::optional<expression::Expression> condition;
    std::atomic<std::uint64_t>* ignored = nullptr;  // With a condition, it points into `ignored_`.
    std::string awaited_type;  // The source is read only while this type has a subscription.
    std::string position_name;
  };
  using TenantBrokerSource = std::tuple<std::string, std::string, std::string>;

  void add_route(const BrokerConfig& broker, const TenantSource& source);
  [[nodiscard]] const Route* route_of(const engine::CallRequest& request) const;
  /// Throws StoreError.
  [[nodiscard]] bool must_wait(const Route& route, const std::string& tenant);
  /// Returns the types whose new messages may be delivered, or nothing if the source has to wait.
  [[nodiscard]] std::optional<MessageTypes> deliver_unheard(const Route& route,
                                                            const engine::CallRequest& call,
                                                            const std::stop_token& stop);
  /// Returns the messages to store, from those that the source's plugin has published.
  [[nodiscard]] std::vector<engine::Publish> route_all(const Route& route,
                                                       std::vector<engine::Publish> received) const;
  [[nodiscard]] engine::Outcome receive(const Route& route, const engine::CallRequest& request,
                                        plugin::CallPorts& ports, const std::stop_token& stop);
  /// Returns nothing for a message that the route ignores. Throws BadComputedValue.
  [[nodiscard]] std::optional<engine::Publish> routed(const Route& route,
                                                      const engine::Publish& received) const;
  [[nodiscard]] bool ignores_unreadable(const Route& route, const engine::Publish& report) const;
  [[nodiscard]] std::optional<engine::Publish> routed_or_kept(const Route& route,
                                                              engine::Publish received) const;
  [[nodiscard]] engine::Outcome reroute(const Route& route,
                                        const engine::CallRequest& request) const;

  runtime::StepCaller& caller_;
  storage::Reader& reader_;
  UnheardMessages unheard_;
  const engine::Limits limits_;
  std::set<std::string> step_types_;  // The router looks at the calls of these types.
  std::map<TenantBrokerSource, Route> routes_;
  std::map<std::pair<std::string, std::string>, std::atomic<std::uint64_t>> ignored_;
};

}  // namespace stepd::daemon
