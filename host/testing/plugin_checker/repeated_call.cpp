#include "host/testing/plugin_checker/repeated_call.hpp"

#include "host/core/runtime/call_secrets.hpp"

namespace stepd::workshop {

plugin::SecretPlaces given_secrets(const RunStep& work) {
  plugin::SecretPlaces places;
  for (const auto& [name, file] : work.secret_files) {
    places[name].file = file;
    const auto secret = plugin::read_secret(name, places[name]);
    if (const auto* missing = std::get_if<plugin::MissingSecret>(&secret)) {
      throw BadOrder("the call " + missing->fact);
    }
  }
  return places;
}

std::optional<rehearsal::RecordedCall> repeated_call(const RunStep& work,
                                                     plugin::SecretPlaces secrets) {
  if (work.recorded.words.empty()) return std::nullopt;
  auto call = rehearsal::read_recorded_call(object_text(work.recorded, "the recorded call"));
  for (auto& [name, place] : secrets) {
    place.grant.steps = {call.request.type};
    place.grant.tenants = {call.request.tenant};
  }
  runtime::CallSecrets filler(std::move(secrets), [](const auto&, const std::string& name) {
    throw BadOrder("the call needs the secret " + name +
                   ", which the daemon never hands out; add --secret " + name + "=FILE");
  });
  call.request.args = std::get<runtime::CallSecrets::Filled>(filler.fill(call.request)).args;
  call.request.secrets.clear();
  return call;
}

}  // namespace stepd::workshop
