#include "base/http/tls_line.hpp"

#include <openssl/err.h>
#include <openssl/ssl.h>

#include <array>
#include <new>

namespace stepd::http {

TlsLine::TlsLine(ssl_ctx_st& context) : ssl_(SSL_new(&context), SSL_free) {
  if (!ssl_) throw std::bad_alloc();
  SSL_set_bio(ssl_.get(), BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
  SSL_set_accept_state(ssl_.get());
}

std::optional<std::string> TlsLine::opened(std::string_view bytes) {
  if (is_broken_) return std::nullopt;
  ERR_clear_error();
  BIO_write(SSL_get_rbio(ssl_.get()), bytes.data(), static_cast<int>(bytes.size()));
  std::string plain;
  std::array<char, SSL3_RT_MAX_PLAIN_LENGTH> record{};
  std::size_t length = 0;
  while (SSL_read_ex(ssl_.get(), record.data(), record.size(), &length) == 1) {
    plain.append(record.data(), length);
  }
  const int why = SSL_get_error(ssl_.get(), 0);
  is_broken_ = why != SSL_ERROR_WANT_READ && why != SSL_ERROR_ZERO_RETURN;
  if (is_broken_ || (why == SSL_ERROR_ZERO_RETURN && plain.empty())) return std::nullopt;
  return plain;
}

bool TlsLine::seal(std::string_view plain) {
  std::size_t taken = 0;
  return !is_broken_ && SSL_write_ex(ssl_.get(), plain.data(), plain.size(), &taken) == 1;
}

void TlsLine::say_goodbye() {
  if (!is_broken_ && SSL_is_init_finished(ssl_.get()) == 1) SSL_shutdown(ssl_.get());
}

std::string TlsLine::to_send() {
  BIO* const out = SSL_get_wbio(ssl_.get());
  std::string bytes(BIO_ctrl_pending(out), '\0');
  BIO_read(out, bytes.data(), static_cast<int>(bytes.size()));
  return bytes;
}

}  // namespace stepd::http
