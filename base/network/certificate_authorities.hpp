#pragma once

#include <unistd.h>

#include <array>
#include <cstdlib>

/// The libraries of a portable installation are Debian's, and look for certificate authorities only
/// where Debian keeps them. These functions find those of the machine.
namespace stepd::network {

/// The machine's file of certificate authorities, or Debian's name for it if there is none.
[[nodiscard]] inline const char* system_authorities_file() {
  constexpr std::array files{
      "/etc/ssl/certs/ca-certificates.crt", "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
      "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem", "/etc/ssl/cert.pem"};
  for (const char* file : files) {
    if (::access(file, R_OK) == 0) return file;
  }
  return files.front();
}

/// Points OpenSSL to that file, unless it has its own folder or the user has chosen authorities.
/// This changes the environment, so no other thread may run yet.
inline void fall_back_to_system_authorities() {
  if (::access("/usr/lib/ssl/certs", F_OK) == 0) return;
  if (std::getenv("SSL_CERT_DIR") != nullptr) return;  // NOLINT(concurrency-mt-unsafe)
  const char* const file = system_authorities_file();
  if (::access(file, R_OK) != 0) return;
  ::setenv("SSL_CERT_FILE", file, 0);  // NOLINT(concurrency-mt-unsafe)
}

}  // namespace stepd::network
