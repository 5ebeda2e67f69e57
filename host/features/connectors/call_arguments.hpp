#pragma once

#include <string>
#include <string_view>

#include "base/json/json_cursor.hpp"
#include "model/call_request.hpp"

namespace stepd::daemon {

/// Gives the call an argument that its job does not store, unless it has one of this name. The
/// arguments are an object that is not empty.
inline void add_argument(engine::CallRequest& call, std::string_view name, std::string_view json) {
  if (!text::child(call.args.view(), name).empty()) return;
  call.args = text::JsonText("{" + text::in_quotes(name) + ":" + std::string(json) + "," +
                             call.args.text().substr(1));
}

}  // namespace stepd::daemon
