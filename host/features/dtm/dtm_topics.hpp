#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "host/features/scope.hpp"

/// DTM's topics. Each is a message type of the tenant `default`, and its URLs are subscribers of
/// that type. The functions that change a topic need the role `operate`, write to the audit, and
/// throw Refusal.
namespace stepd::http {

struct DtmSubscriber {
  std::string url{};
  std::string remark{};
};
struct DtmTopic {
  std::vector<DtmSubscriber> subscribers{};  // in the order in which they subscribed
  std::uint64_t version = 0;                 // grows with each change
};

/// All topics, by name.
[[nodiscard]] std::map<std::string, DtmTopic> dtm_topics(const Scope& scope);

void dtm_subscribe(const Scope& scope, const std::string& topic, const DtmSubscriber& subscriber);
void dtm_unsubscribe(const Scope& scope, const std::string& topic, const std::string& url);
void dtm_delete_topic(const Scope& scope, const std::string& topic);

}  // namespace stepd::http
