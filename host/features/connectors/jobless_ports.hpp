#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "host/core/call/step_call.hpp"
#include "host/core/runtime/host.hpp"

namespace stepd::daemon {

/// The host of a call that belongs to no job.
class JoblessPorts final : public plugin::CallPorts {
 public:
  explicit JoblessPorts(const runtime::Host& host) : host_(host) {}

  plugin::HostAnswer answer(plugin::CallQuestion question) override {
    return plugin::answered_by(plugin::EmptyHost(), question);
  }
  void heartbeat() override {}
  void progress(std::uint32_t, std::string) override {}
  void log(std::int32_t, std::string_view, std::string_view) override {}
  engine::Now now() override { return host_.now(); }

 private:
  const runtime::Host& host_;
};

}  // namespace stepd::daemon
