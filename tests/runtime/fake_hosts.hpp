#pragma once

#include <map>
#include <utility>

#include "storage/hosts.hpp"
#include "tests/support/watched.hpp"

namespace stepd::tests {

/// Counts heartbeats and carries messages. Any thread.
class FakeHosts final : public storage::Hosts {
 public:
  struct Record {
    storage::HostList list;
    std::optional<storage::StoreError::Kind> failure;  // of heartbeats
    int beats = 0;
    std::map<engine::JobId, engine::Epoch> holders;
    std::map<engine::Epoch, std::vector<storage::HostMessage>> messages;
  };
  Watched<Record> record;

  storage::HostList beat(engine::Epoch, std::uint64_t) override {
    if (const auto kind = record.copy().failure) throw storage::StoreError(*kind, "planted");
    record.change([](Record& all) { ++all.beats; });
    return list();
  }
  storage::HostList list() override { return record.copy().list; }
  bool bury(engine::Epoch, std::int64_t) override { return false; }
  bool set_draining(engine::Epoch, bool) override { return false; }
  void announce(engine::Epoch, const std::string&) override {}
  std::optional<std::string> catalogue(engine::Epoch) override { return std::nullopt; }
  std::optional<engine::Epoch> holder(engine::JobId job) override {
    const auto holders = record.copy().holders;
    return holders.contains(job) ? std::optional(holders.at(job)) : std::nullopt;
  }
  void send(const std::vector<storage::HostMessage>& messages) override {
    record.change([&](Record& all) {
      for (const auto& message : messages) all.messages[message.to].push_back(message);
    });
  }
  std::vector<storage::HostMessage> receive(engine::Epoch epoch) override {
    std::vector<storage::HostMessage> messages;
    record.change([&](Record& all) { messages.swap(all.messages[epoch]); });
    return messages;
  }
};

}  // namespace stepd::tests
