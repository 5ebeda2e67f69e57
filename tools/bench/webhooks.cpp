#include "tools/bench/webhooks.hpp"

#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <array>
#include <atomic>
#include <fstream>
#include <future>
#include <stdexcept>

#include "base/encoding/hexadecimal.hpp"
#include "tools/bench/measured_daemon.hpp"
#include "tools/bench/socket_client.hpp"
#include "tools/bench/trial.hpp"

namespace stepd::bench {
namespace {

constexpr std::string_view webhook_secret = "the benchmark's secret";

/// GitHub signs only the body, so all requests share this end and differ in their delivery id.
std::string signed_request_end() {
  const std::string body =
      R"({"note":"about a hundred bytes of arguments, as jobs usually have them, so that the )"
      R"(record is real"})";
  std::array<unsigned char, 32> digest{};
  HMAC(EVP_sha256(), webhook_secret.data(), static_cast<int>(webhook_secret.size()),
       reinterpret_cast<const unsigned char*>(body.data()), body.size(), digest.data(), nullptr);
  return "\r\nX-Hub-Signature-256: sha256=" + text::hexadecimal(digest) +
         "\r\nContent-Length: " + std::to_string(body.size()) + "\r\n\r\n" + body;
}

void apply_webhook(const std::filesystem::path& socket, bool has_subscriber) {
  std::string documents =
      R"({"kind":"webhook","name":"bench","scheme":"github","secret":{"$secret":"bench"},)"
      R"("type":"bench.pushed","rate":"1000000/s"})";
  if (has_subscriber) {
    documents += R"(,{"kind":"subscription","name":"bench","type":"bench.pushed","job":{)";
    documents.append(job_body.substr(job_body.find("\"steps\""))).append("}");
  }
  const auto applied = SocketClient(socket).ask("POST", "/v1/definitions:apply",
                                                "{\"documents\":[" + documents + "]}");
  if (applied.status != 200) throw std::runtime_error("a webhook was refused: " + applied.body);
}

double webhooks_per_second(const Plan& plan, std::size_t requests, bool has_subscriber) {
  const auto folder = fresh_state(plan.folder, has_subscriber ? "hooked" : "unheard");
  const std::filesystem::path listener = folder / "hooks.sock";
  std::ofstream(folder / "secret") << webhook_secret;
  std::ofstream(folder / "stepd.toml") << "webhooks.listen = 'unix:" << listener.string()
                                       << "'\nsecret.bench = {file = 'secret', webhooks = true}\n";
  const MeasuredDaemon daemon({plan.stepd, fresh_state(folder, "state"), plan.plugins,
                               plan.in_process, folder / "stepd.toml"});
  apply_webhook(daemon.socket(), has_subscriber);
  const std::string end = signed_request_end();
  std::atomic<std::size_t> next = 0;
  const auto send = [&] {
    SocketClient client(listener);
    for (std::size_t number = next++; number < requests; number = next++) {
      std::string request =
          "POST /hooks/default/bench HTTP/1.1\r\nHost: localhost\r\nX-GitHub-Delivery: ";
      const auto answer = client.exchange(request.append(std::to_string(number)).append(end));
      if (answer.status != 200) throw std::runtime_error("a delivery was refused: " + answer.body);
    }
  };
  const auto begin = Clock::now();
  std::array<std::future<void>, submit_connections> senders;
  for (std::future<void>& sender : senders) sender = std::async(std::launch::async, send);
  for (std::future<void>& sender : senders) sender.get();
  return static_cast<double>(requests) / seconds_since(begin);
}

double submits_per_second(const Plan& plan, std::size_t requests) {
  const MeasuredDaemon daemon(
      {plan.stepd, fresh_state(plan.folder, "unhooked"), plan.plugins, plan.in_process});
  return static_cast<double>(requests) /
         submit_all(daemon.socket(), {.requests = requests, .together = 1});
}

}  // namespace

std::vector<Figure> measure_webhooks(const Plan& plan, void (*say)(const std::string&)) {
  if (!plan.wants("webhooks")) return {};
  say("webhooks: signed requests beside single submits");
  const std::size_t requests = (plan.jobs + 1) / 2;
  const double submits = submits_per_second(plan, requests);
  const auto figure = [&](const char* name, bool has_subscriber) -> Figure {
    const double rate = webhooks_per_second(plan, requests, has_subscriber);
    return {
        .name = name, .value = rate, .unit = "req/s", .floor = submits, .ratio = rate / submits};
  };
  return {figure("webhooks, each starting a job", true),
          figure("webhooks without a subscriber", false)};
}

}  // namespace stepd::bench
