#include <algorithm>

#include "base/http/listener.hpp"
#include "host/features/access/sso_config.hpp"
#include "host/features/access/token_file.hpp"
#include "host/features/config_keys.hpp"
#include "host/features/proxy/proxy_config.hpp"

namespace stepd::daemon {
namespace {

using http::ListenAddress;

bool is_same_place(const ListenAddress& one, const ListenAddress& other) {
  if (!one.is_unix() || !other.is_unix()) {
    return one.port != 0 && one.port == other.port && one.host == other.host;
  }
  return absolute(one.path).lexically_normal() == absolute(other.path).lexically_normal();
}

/// Throws ListenError.
ListenAddress another_address(const std::string& text, http::Carries carries,
                              const std::vector<ListenAddress>& before) {
  ListenAddress address = http::parse_listen_address(text, carries);
  if (std::ranges::any_of(before, [&](const auto& each) { return is_same_place(each, address); })) {
    throw http::ListenError(text + " is there twice: leave one of the two out");
  }
  return address;
}

/// Tokens are made at the unix socket; without one the first has to come from a file.
void check_token(LoadedConfig& loaded, const std::vector<ListenAddress>& addresses) {
  auto& file = loaded.config.token_file;
  if (std::ranges::all_of(addresses, &ListenAddress::is_unix)) return file.clear();
  const auto usual = loaded.config.state_dir / "token";
  std::error_code unseen;
  if (file.empty() &&
      (exists(usual, unseen) || std::ranges::none_of(addresses, &ListenAddress::is_unix))) {
    file = usual;
  }
  try {
    if (!file.empty()) loaded.config.token_source = open_token_file(file);
  } catch (const std::runtime_error& error) {
    loaded.problems.push_back(
        {.place = "listen",
         .key = "token_file",
         .message = std::string("a tcp address needs a token: ") + error.what()});
  }
}

void check_certificate(LoadedConfig& loaded, bool is_needed) {
  const http::CertificateFiles& files = loaded.config.tls;
  if (!is_needed && files.certificate.empty() && files.key.empty()) return;
  const auto note = [&loaded](const std::string& message) {
    loaded.problems.push_back({.place = "tls", .key = {}, .message = message});
  };
  if (files.certificate.empty() || files.key.empty()) {
    return note("a tls address needs the table [tls] with both certificate and key, files in PEM");
  }
  try {
    const http::Certificate tried(files, {});
  } catch (const std::runtime_error& error) {
    note(error.what());
  }
}

}  // namespace

Keys<Config> door_keys() {
  return {{"listen", &Config::listen, list_of_texts()},
          {"token_file", &Config::token_file, file_path()},
          {"connections_max", &Config::connections_max, between(1, 1'000'000)},
          key_table("tls", &Config::tls,
                    {{"certificate", &http::CertificateFiles::certificate, literal_path()},
                     {"key", &http::CertificateFiles::key, literal_path()}})
              .shown_if([](const Config& config) { return !config.tls.key.empty(); }),
          key_table<Config>(
              "audit",
              {retention_period("kept", "audit"),
               keys_within(&Config::audit, {{"submits", &AuditConfig::submits, true_or_false()}})
                   .shared()})};
}

void check_doors(LoadedConfig& loaded) {
  std::vector<ListenAddress> addresses;
  for (const std::string& text : loaded.config.listen) {
    try {
      addresses.push_back(another_address(text, api_carries(loaded.config.proxy), addresses));
    } catch (const http::ListenError& error) {
      loaded.problems.push_back({.place = "listen", .key = {}, .message = error.what()});
    }
  }
  std::vector<ListenAddress> taken = addresses;
  const auto check_dtm = [&](const char* key, const std::string& text) {
    try {
      if (text.empty()) return;
      const ListenAddress address = another_address(text, http::Carries::no_tokens, taken);
      if (address.is_unix() || address.has_tls) {
        throw http::ListenError(text + " is no address for clients of DTM: they speak over tcp");
      }
      taken.push_back(address);
    } catch (const http::ListenError& error) {
      loaded.problems.push_back({.place = "dtm", .key = key, .message = error.what()});
    }
  };
  check_dtm("listen_without_token", loaded.config.listen_dtm);
  check_dtm("grpc_without_token", loaded.config.listen_dtm_grpc);
  try {
    const std::string& text = loaded.config.webhooks.listen;
    if (!text.empty()) taken.push_back(another_address(text, http::Carries::no_tokens, taken));
  } catch (const http::ListenError& error) {
    loaded.problems.push_back({.place = "webhooks", .key = "listen", .message = error.what()});
  }
  check_token(loaded, addresses);
  check_sso(loaded);
  check_certificate(loaded, std::ranges::any_of(taken, &ListenAddress::has_tls));
}

}  // namespace stepd::daemon
