#include "host/features/access/door_config.hpp"

#include <algorithm>

#include "base/http/listener.hpp"
#include "base/time/span.hpp"
#include "host/config/toml_reader.hpp"
#include "host/features/access/sso_config.hpp"
#include "host/features/access/token_file.hpp"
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

void read_webhooks(TomlReader& table, WebhooksConfig& webhooks) {
  webhooks.listen = table.text("listen").value_or(webhooks.listen);
  const auto url = table.text("url");
  if (!url) return;
  webhooks.url = url->substr(0, url->find_last_not_of('/') + 1);
  const bool is_http = webhooks.url.starts_with("http://") || webhooks.url.starts_with("https://");
  if (is_http && webhooks.url.find_first_of("@?# ") == std::string::npos) return;
  table.note("url",
             "must be the URL under which senders reach the listener, without a password or a "
             "query: \"https://hooks.example.com\"");
}

}  // namespace

void read_doors(TomlReader& at, Config& config, const std::filesystem::path& base) {
  if (const auto connections = at.number("connections_max", {1, 1'000'000})) {
    config.connections_max = static_cast<std::size_t>(*connections);
  }
  at.table("tls", [&](TomlReader& table) {
    if (const auto file = table.text("certificate")) config.tls.certificate = base / *file;
    if (const auto file = table.text("key")) config.tls.key = base / *file;
  });
  at.table("audit", [&](TomlReader& table) {
    if (const auto kept = table.span("kept", std::chrono::seconds(1))) {
      config.retention["audit"] = std::chrono::floor<std::chrono::seconds>(*kept);
    }
    config.audit.submits = table.truth("submits").value_or(config.audit.submits);
  });
  at.table("webhooks", [&](TomlReader& table) { read_webhooks(table, config.webhooks); });
  at.table("proxy", [&](TomlReader& table) { read_proxy(table, config.proxy); });
  at.table("sso", [&](TomlReader& table) { read_sso(table, config, base); });
  at.table("dtm", [&](TomlReader& table) {
    config.listen_dtm = table.text("listen_without_token").value_or(config.listen_dtm);
    config.listen_dtm_grpc = table.text("grpc_without_token").value_or(config.listen_dtm_grpc);
    for (std::string& type : table.texts("steps").value_or(std::vector<std::string>{})) {
      config.dtm_steps.insert(std::move(type));
    }
  });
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

std::string door_tables(const Config& config) {
  std::string said;
  if (!config.tls.key.empty()) {
    said += "\n[tls]\ncertificate = " + in_quotes(config.tls.certificate.string()) +
            "\nkey = " + in_quotes(config.tls.key.string()) + "\n";
  }
  said += proxy_table(config.proxy) + sso_tables(config.sso);
  const WebhooksConfig& webhooks = config.webhooks;
  if (!webhooks.listen.empty() || !webhooks.url.empty()) said += "\n[webhooks]\n";
  if (!webhooks.listen.empty()) said += "listen = " + in_quotes(webhooks.listen) + "\n";
  if (!webhooks.url.empty()) said += "url = " + in_quotes(webhooks.url) + "\n";
  said += "\n[audit]\n";
  if (const auto kept = config.retention.find("audit"); kept != config.retention.end()) {
    said += "kept = " + in_quotes(text::to_text(kept->second)) + "\n";
  }
  said += std::string("submits = ") + (config.audit.submits ? "true" : "false") + "\n\n[dtm]\n";
  if (!config.listen_dtm_grpc.empty()) {
    said += "grpc_without_token = " + in_quotes(config.listen_dtm_grpc) + "\n";
  }
  if (!config.listen_dtm.empty())
    said += "listen_without_token = " + in_quotes(config.listen_dtm) + "\n";
  return said + "steps = " + text_list({config.dtm_steps.begin(), config.dtm_steps.end()}) + "\n";
}

}  // namespace stepd::daemon
