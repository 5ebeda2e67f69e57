#pragma once

#include <nats/nats.h>

#include <memory>

/// These types own the objects of the NATS library.
namespace brokers::nats_objects {

struct Free {
  void operator()(natsOptions* options) const { natsOptions_Destroy(options); }
  void operator()(natsConnection* connection) const { natsConnection_Destroy(connection); }
  void operator()(natsSubscription* subscription) const { natsSubscription_Destroy(subscription); }
  void operator()(natsMsg* message) const { natsMsg_Destroy(message); }
  void operator()(natsInbox* inbox) const { natsInbox_Destroy(inbox); }
  void operator()(jsCtx* context) const { jsCtx_Destroy(context); }
  void operator()(jsConsumerInfo* info) const { jsConsumerInfo_Destroy(info); }
  void operator()(jsMsgMetaData* facts) const { jsMsgMetaData_Destroy(facts); }
};
template <class T>
using Owned = std::unique_ptr<T, Free>;

}  // namespace brokers::nats_objects
