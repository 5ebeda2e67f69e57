#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "model/catalogue.hpp"
#include "model/definition.hpp"
#include "model/message.hpp"
#include "model/record.hpp"

namespace stepd::engine {

struct Subscriber {
  Subscription as{};
  std::optional<JobDefinition> workflow{};
  bool is_damaged = false;  // Its job cannot be read, so its messages become dead letters (D10).
};

[[nodiscard]] Subscriber subscriber_of(const Subscription& subscription);

/// Who hears of which type of messages, as it is on record or on its way there (M3, M17).
class Subscribers {
 public:
  void put(const Subscription& subscription);
  void end(const Subscription& subscription);

  /// Those that get a message of this type; `only`: none but this one.
  [[nodiscard]] std::vector<const Subscriber*> of(std::string_view type, std::string_view tenant,
                                                  std::string_view only) const;
  [[nodiscard]] const Subscriber* find(const Subscription& subscription) const;
  /// What the saga observes.
  [[nodiscard]] std::vector<const Hears*> observing(std::string_view saga) const;
  /// The saga begins another instance where one has ended (M15).
  [[nodiscard]] bool restarts(std::string_view saga) const;

  /// What the loaded plugins hear of and is not on record so, and what they have stopped to hear
  /// of. Those of which another host has a higher version are left to that host (N8).
  [[nodiscard]] std::vector<SubscriptionEdit> edits_for(const Catalogue& catalogue) const;

 private:
  std::map<std::string, std::vector<Subscriber>, std::less<>> by_type_;
};

}  // namespace stepd::engine
