#include "base/http/certificate.hpp"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <ctime>
#include <stdexcept>
#include <system_error>
#include <utility>

namespace stepd::http {
namespace {

/// Another one once either file is written, replaced or given other rights.
std::string stamp_of(const CertificateFiles& files) {
  std::string stamp;
  for (const auto& file : {files.certificate, files.key}) {
    struct stat facts {};
    ::stat(file.c_str(), &facts);
    stamp += std::to_string(facts.st_ino) + ' ' + std::to_string(facts.st_size) + ' ' +
             std::to_string(facts.st_ctim.tv_sec) + ' ' + std::to_string(facts.st_ctim.tv_nsec);
  }
  return stamp;
}

[[noreturn]] void unusable(const std::filesystem::path& file, const std::string& fact) {
  ERR_clear_error();
  if (::access(file.c_str(), R_OK) == 0) throw std::runtime_error(file.string() + " " + fact);
  throw std::runtime_error(file.string() +
                           " cannot be read: " + std::generic_category().message(errno) +
                           "; name a file that the user of stepd may read");
}

text::Instant not_after(const X509& certificate) {
  std::tm end{};
  ASN1_TIME_to_tm(X509_get0_notAfter(&certificate), &end);
  return text::Instant(std::chrono::seconds(::timegm(&end)));
}

Certificate::InForce read_pair(const CertificateFiles& files) {
  const std::shared_ptr<SSL_CTX> context(SSL_CTX_new(TLS_server_method()), SSL_CTX_free);
  if (!context) throw std::runtime_error("OpenSSL does not offer TLS");
  SSL_CTX_set_min_proto_version(context.get(), TLS1_2_VERSION);
  SSL_CTX_set_cipher_list(context.get(), "ECDHE+AESGCM:ECDHE+CHACHA20");
  SSL_CTX_set_options(context.get(), SSL_OP_NO_RENEGOTIATION);
  SSL_CTX_set_mode(context.get(), SSL_MODE_RELEASE_BUFFERS);  // of idle connections
  // OpenSSL would ask at the terminal.
  SSL_CTX_set_default_passwd_cb(context.get(), [](char*, int, int, void*) { return -1; });
  if (SSL_CTX_use_PrivateKey_file(context.get(), files.key.c_str(), SSL_FILETYPE_PEM) != 1) {
    unusable(files.key, "holds no key in PEM that is without a password (see: openssl pkey)");
  }
  if (SSL_CTX_use_certificate_chain_file(context.get(), files.certificate.c_str()) != 1) {
    unusable(files.certificate, "holds no certificate in PEM, or one too weak (see: openssl x509)");
  }
  if (SSL_CTX_check_private_key(context.get()) != 1) {
    unusable(files.certificate,
             "does not fit the key " + files.key.string() + ": name the key that it was made for");
  }
  return {.context = context, .ends_at = not_after(*SSL_CTX_get0_certificate(context.get()))};
}

}  // namespace

std::optional<text::Instant> certificate_end(const std::filesystem::path& file) {
  const std::unique_ptr<BIO, decltype(&BIO_free)> pem(BIO_new_file(file.c_str(), "re"), BIO_free);
  const std::unique_ptr<X509, decltype(&X509_free)> certificate(
      pem ? PEM_read_bio_X509(pem.get(), nullptr, nullptr, nullptr) : nullptr, X509_free);
  ERR_clear_error();
  return certificate ? std::optional(not_after(*certificate)) : std::nullopt;
}

Certificate::Certificate(CertificateFiles files, OnChange on_change)
    : files_(std::move(files)),
      on_change_(std::move(on_change)),
      stamp_(stamp_of(files_)),
      in_force_(read_pair(files_)) {}

Certificate::InForce Certificate::in_force() {
  std::unique_lock lock(mutex_);
  const std::string stamp = stamp_of(files_);
  if (std::exchange(stamp_, stamp) == stamp) return in_force_;
  try {
    InForce next = read_pair(files_);
    if (X509_cmp_current_time(X509_get0_notAfter(SSL_CTX_get0_certificate(next.context.get()))) <
        0) {
      unusable(files_.certificate, "has expired: put a newer one there");
    }
    in_force_ = std::move(next);
  } catch (const std::runtime_error& error) {
    in_force_.fault = error.what();
  }
  InForce now = in_force_;
  lock.unlock();
  on_change_(now.fault);
  return now;
}

}  // namespace stepd::http
