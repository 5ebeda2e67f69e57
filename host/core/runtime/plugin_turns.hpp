#pragma once

#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <string_view>

#include "model/call_request.hpp"
#include "model/outcome.hpp"

namespace stepd::runtime {

/// Gives a plugin the turn of a function, in the daemon or in `stepd worker`. A plugin cannot ask
/// for anything during a turn, so it is called again with what it has lacked: the history if it no
/// longer keeps the function (H2), and each portion of the recorded arguments (H3). Any thread may
/// call this class.
class PluginTurns final {
 public:
  /// Returns the function's history, or the recorded arguments of a JSON list of operations. An
  /// empty text says that they cannot be read.
  using ReadHistory = std::function<std::string(std::string_view operations)>;
  using Call = std::function<engine::Outcome(const engine::CallRequest&)>;

  /// The request's turn has no history.
  [[nodiscard]] engine::Outcome run(engine::CallRequest request, const ReadHistory& read,
                                    const Call& call);

 private:
  [[nodiscard]] bool take_kept(std::string_view cache, const engine::ModuleHash& build);
  void note_kept(const engine::Outcome& answer, const engine::ModuleHash& build);

  std::mutex mutex_;
  /// These builds have kept a function under this `cache`. A lost entry only costs a history.
  std::map<std::string, engine::ModuleHash, std::less<>> kept_;
};

}  // namespace stepd::runtime
