#pragma once

#include <string>
#include <utility>

#include "tests/storage/permit_builders.hpp"

/// The states of the class `shop.wallet`, and requests to its instances.
namespace stepd::storage::testing {

/// An empty state deletes.
inline engine::StateWrite state_write(std::string name, std::uint64_t version, std::string state) {
  return {.tenant = "default",
          .saga = "shop.wallet",
          .correlation = std::move(name),
          .version = version,
          .state = text::JsonText(std::move(state)),
          .at = noon};
}

/// The request is the job `number`, which waits for the instance's permit.
inline SentMessage send_to_method(std::int64_t number, const std::string& instance) {
  engine::Permit permit = permit_of(number, instance);
  permit.slot = engine::order_slot;
  permit.owner = {"default", engine::DefinitionKind::subscription, "shop.wallet"};
  return {.tenant = "default",
          .id = std::to_string(number),
          .type = "buy",
          .correlation = instance,
          .body = text::JsonText("{}"),
          .at = noon,
          .deliveries = {{.subscriber = "shop.wallet.buy",
                          .name = instance,
                          .hears = {.starts = true},
                          .job = job_asking({permit}),
                          .to_method = true}}};
}

/// The request succeeds, writes the state and returns its permit.
inline Change request_end(std::int64_t number, engine::StateWrite state) {
  Change change = row(number, 2, settled(JobWord::succeeded));
  change.permits = engine::PermitChanges{
      noon, {{engine::PermitUpdate::Kind::release, engine::order_slot, number}}};
  change.state = std::move(state);
  return change;
}

}  // namespace stepd::storage::testing
