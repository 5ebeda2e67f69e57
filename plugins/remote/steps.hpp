#pragma once

#include <memory>
#include <stepd/plugin.hpp>

#include "plugins/http/client.hpp"

namespace remote {

/// The step types of the configuration, each served by another process, and the two by which the
/// daemon reaches servers that describe their own. The client is filled when the plugin starts.
void describe(stepd::Plugin& plugin, const http::SharedClient& client);

}  // namespace remote
