#include "plugins/dtm/hand_over.hpp"

#include <Poco/SHA1Engine.h>

#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>
#include <stdexcept>
#include <string_view>
#include <utility>

#include "plugins/dtm/participant.hpp"

namespace dtm {
namespace {

using namespace std::chrono_literals;
namespace json = boost::json;

/// Short enough for DTM, and of no other step.
[[nodiscard]] std::string gid_of(const stepd::Context& context) {
  Poco::SHA1Engine hash;
  hash.update(std::string{context.facts().execute_key()});
  return "stepd-" + Poco::DigestEngine::digestToHex(hash.digest());
}

[[nodiscard]] std::string branch_id(std::size_t index) {
  const std::string number = std::to_string(index + 1);
  return number.size() < 2 ? "0" + number : number;
}

/// `steps_at` is stepd's token-free port, so a job must not choose another path or a query there.
[[nodiscard]] std::string url_of_step(const std::string& steps_at, const std::string& type) {
  constexpr std::string_view allowed = "abcdefghijklmnopqrstuvwxyz0123456789._-";
  if (type.starts_with('.') || type.find_first_not_of(allowed) != std::string::npos) {
    throw stepd::Refused{"bad_step", "/steps: \"" + type + "\" is not the name of a step type"};
  }
  return steps_at + "/" + type;
}

[[nodiscard]] std::string transaction_of(const HandedSaga& saga, const std::string& gid,
                                         const std::string& steps_at) {
  json::array steps;
  json::array payloads;
  for (const HandedStep& each : saga.steps) {
    const std::string url = url_of_step(steps_at, each.step);
    steps.push_back(json::object{{"action", url}, {"compensate", url}});
    payloads.emplace_back(each.args.text());
  }
  return json::serialize(json::object{{"gid", gid},
                                      {"trans_type", "saga"},
                                      {"steps", std::move(steps)},
                                      {"payloads", std::move(payloads)}});
}

[[nodiscard]] std::string status_in(const std::string& body) {
  json::error_code error;
  const json::value value = json::parse(body, error);
  const json::value* status = error ? nullptr : value.find_pointer("/transaction/status", error);
  return status != nullptr && status->is_string() ? std::string{status->get_string()} : "";
}

}  // namespace

HandedOver HandOver::execute(stepd::Context& context, const HandedSaga& saga) {
  if (settings_->server.empty() || settings_->steps_at.empty()) {
    throw stepd::Refused{"no_server",
                         "no DTM server is configured: say server and steps_at in [plugin.dtm]"};
  }
  const std::string gid = gid_of(context);
  // DTM calls the branches of a saga again that is submitted again.
  context.remember("submitted", [&] {
    const Heard heard = send(context, {.url = settings_->server + "/submit",
                                       .body = transaction_of(saga, gid, settings_->steps_at),
                                       .is_configured = true});
    // 409: an earlier call has submitted it, and it is over or being undone.
    if (heard.status != 200 && heard.status != 409)
      throw stepd::Retry{"not_submitted", heard.words};
  });
  const Heard heard =
      send(context, {.url = settings_->server + "/query?gid=" + gid, .is_configured = true});
  const std::string status = heard.status == 200 ? status_in(heard.body) : "";
  if (status == "succeed") return {gid};
  if (status == "failed") {
    throw stepd::Refused{"undone", "the DTM server has undone the transaction " + gid};
  }
  if (status.empty()) throw stepd::Retry{"no_status", heard.words};
  context.suspend_for(1s);
}

void HandOver::compensate(stepd::Context& context, const HandedSaga& saga,
                          const std::optional<HandedOver>& over) {
  // Without an output the server may still be at work: a branch that is taken back never begins.
  const std::string gid = over ? over->gid : gid_of(context);
  if (!over && settings_->steps_at.empty()) return;
  for (std::size_t index = saga.steps.size(); index-- > 0;) {
    const Reply reply =
        ask(context, {.url = url_of_step(settings_->steps_at, saga.steps[index].step),
                      .gid = gid,
                      .trans_type = "saga",
                      .branch_id = branch_id(index),
                      .op = "compensate",
                      .payload = saga.steps[index].args.text(),
                      .is_configured = true});
    if (reply.verdict == Verdict::ongoing) context.suspend_for(1s);
    if (reply.verdict != Verdict::success) throw stepd::Retry{"not_undone", reply.words};
  }
}

void describe_hand_over(stepd::Plugin& plugin) {
  const auto settings = std::make_shared<Settings>();
  plugin.on_init<Settings>([settings](const Settings& given) {
    const std::string& hook = given.alert_webhook;
    if (!hook.empty() && !hook.starts_with("http://") && !hook.starts_with("https://")) {
      throw std::invalid_argument{"alert_webhook must begin with http:// or https://"};
    }
    *settings = given;
  });
  plugin.saga<HandOver>("dtm.saga", settings)
      .title("Have a DTM server run a saga of stepd's steps")
      .retry({.attempts_max = 100, .initial = 1s, .max = 1min})
      .compensate_retry({.initial = 1s, .max = 5min});
}

}  // namespace dtm
