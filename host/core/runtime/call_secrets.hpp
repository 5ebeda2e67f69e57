#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <string_view>
#include <variant>

#include "base/text/blotter.hpp"
#include "host/core/call/secrets.hpp"
#include "host/core/call/step_call.hpp"
#include "host/core/engine/engine.hpp"

namespace stepd::runtime {

/// The outcome that parks a step which has put a secret into `place`, such as "its checkpoint".
[[nodiscard]] engine::Outcome secret_handed_back(std::string_view place, const engine::Usage& used);

/// The outcome as it may be recorded, apart from its error (X35).
[[nodiscard]] engine::Outcome without_secrets(engine::Outcome outcome, const text::Blotter& given);

/// Puts secrets into the arguments of a call as it begins, and takes them out of all that it hands
/// back (X34, X35). Any thread.
class CallSecrets {
 public:
  /// Told of the first call that does not begin for want of a secret, until that is back.
  using OnMissing = std::function<void(const engine::CallRequest&, const std::string& name)>;
  CallSecrets(plugin::SecretPlaces places, OnMissing on_missing);

  /// For whoever else reads secrets while this lives, so that they are known here.
  [[nodiscard]] plugin::SecretPlaces places() const { return *current_places(); }
  /// Returns the places so that what is read from them is known here.
  [[nodiscard]] plugin::SecretPlaces watched(plugin::SecretPlaces places);
  /// Calls that begin from now on use these places. What has been read before stays hidden.
  void replace(plugin::SecretPlaces places);

  struct Filled {
    text::JsonText args;
    text::Blotter given;
  };
  /// Reads the call's secrets into its arguments. If one is missing, it returns the call's outcome.
  [[nodiscard]] std::variant<Filled, engine::Outcome> fill(const engine::CallRequest& request);

  using Call = std::function<engine::Outcome(const engine::CallRequest&, plugin::CallPorts&)>;
  [[nodiscard]] engine::Outcome run(const engine::CallRequest& request, plugin::CallPorts& ports,
                                    const Call& call);

  /// Without any secret that has been read. It is for words for people, of whatever call: a
  /// plugin has secrets from its configuration, too, and its calls share a process.
  [[nodiscard]] std::string blotted(std::string words);
  void blot(engine::Error& error);
  /// A program may also print the secrets that its configuration gives it.
  void blot(const engine::CallRequest& call, engine::Outcome& outcome);

 private:
  [[nodiscard]] std::shared_ptr<const plugin::SecretPlaces> current_places() const;
  /// True: it was not missed before.
  bool note_missed(const std::string& name, bool is_missing);

  const OnMissing on_missing_;
  std::atomic<bool> has_read_any_ = false;
  mutable std::mutex mutex_;                            // guards what follows
  std::shared_ptr<const plugin::SecretPlaces> places_;  // Calls that are being filled share them.
  text::Blotter known_;
  text::Blotter of_commands_;
  std::set<std::string> missed_;
};

}  // namespace stepd::runtime
