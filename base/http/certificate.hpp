#pragma once

#include <filesystem>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "base/time/instant.hpp"

struct ssl_ctx_st;

namespace stepd::http {

/// PEM: the chain, the server's own certificate first; and its key, without a password.
struct CertificateFiles {
  std::filesystem::path certificate{};
  std::filesystem::path key{};
};

/// Returns when the first certificate of a PEM file expires, if there is one.
[[nodiscard]] std::optional<text::Instant> certificate_end(const std::filesystem::path& file);

/// What the daemon shows over TLS. Whoever asks has the files read again if they have changed; a
/// pair that cannot be used leaves the one before in force (X11). Any thread.
class Certificate {
 public:
  /// Told of each change of the files, with what is wrong with them; empty: they are in force.
  using OnChange = std::function<void(const std::string& fault)>;
  /// Throws std::runtime_error, which names file, fact and remedy.
  Certificate(CertificateFiles files, OnChange on_change);

  struct InForce {
    std::shared_ptr<ssl_ctx_st> context{};  // with whoever has asked
    text::Instant ends_at{};
    std::string fault{};  // of the files as they are; empty: they are what is in force
  };
  [[nodiscard]] InForce in_force();

 private:
  const CertificateFiles files_;
  const OnChange on_change_;
  std::mutex mutex_;  // guards what follows
  std::string stamp_;
  InForce in_force_;
};

}  // namespace stepd::http
