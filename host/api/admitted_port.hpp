#pragma once

#include <algorithm>
#include <chrono>

#include "host/access/access.hpp"
#include "host/http/reply.hpp"

namespace stepd::http {

/// A stream's client is gone, within a second, once its token or session has ended (X7).
class AdmittedPort final : public StreamPort {
 public:
  /// All are borrowed and outlive it.
  AdmittedPort(StreamPort& port, access::Access& access, const access::Caller& caller)
      : port_(port), access_(access), caller_(caller) {}

  bool send(std::string_view bytes) override {
    return access_.still_admits(caller_) && port_.send(bytes);
  }

  Wake wait(int descriptor, std::chrono::milliseconds at_most) override {
    if (caller_.token.empty() && caller_.session.empty()) return port_.wait(descriptor, at_most);
    const std::chrono::milliseconds between_looks = access_.recheck_interval();
    for (auto left = at_most; left.count() > 0; left -= between_looks) {
      if (!access_.still_admits(caller_)) return Wake::gone;
      const Wake wake = port_.wait(descriptor, std::min(left, between_looks));
      if (wake != Wake::time) return wake;
    }
    return Wake::time;
  }

 private:
  StreamPort& port_;
  access::Access& access_;
  const access::Caller& caller_;
};

}  // namespace stepd::http
