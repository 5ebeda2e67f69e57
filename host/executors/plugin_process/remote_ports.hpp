#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "host/executors/plugin_process/line_messages.hpp"
#include "host/executors/plugin_process/packet_line.hpp"

namespace stepd::contained {

/// In the process of a plugin: what a call may ask of its host, asked over its line. Any thread. It
/// throws when the host does not answer.
class RemotePorts final : public plugin::CallPorts {
 public:
  /// The line is borrowed; nobody else uses it until the call ends. `wake_host` follows what is to
  /// be answered, where the host may not be listening; empty: it is.
  RemotePorts(PacketLine& line, engine::TimePoint host_time, std::function<void()> wake_host = {});

  plugin::HostAnswer answer(plugin::CallQuestion question) override;
  void heartbeat() override;
  void progress(std::uint32_t permille, std::string note) override;
  void log(std::int32_t level, std::string_view message, std::string_view fields_json) override;
  void stream(std::string_view chunk) override;
  engine::Now now() override;
  /// What the call prints, as it comes.
  void print(std::string_view text);

  /// The call has said or asked something.
  [[nodiscard]] bool has_spoken() const { return has_spoken_; }
  /// Where the host keeps what the spawns stand for.
  [[nodiscard]] std::vector<std::uint32_t> kept(const std::vector<engine::Spawn>& spawns) const;

 private:
  [[nodiscard]] ToCall reply_to(const FromCall& question);
  void tell(const FromCall& message);
  template <class Answer>
  [[nodiscard]] Answer ask_for(const FromCall& question);

  PacketLine& line_;
  const bool host_plays_;  // time: it is asked for it
  const std::function<void()> wake_host_;
  std::atomic<bool> has_spoken_ = false;
  mutable std::mutex mutex_;         // one question at a time; guards what follows
  std::vector<engine::Spawn> kept_;  // by the host, in its order; here they are empty
  engine::SteadyPoint last_sign_ = engine::SteadyPoint::min();
};

}  // namespace stepd::contained
