#pragma once

#include "plugins/brokers/steps.hpp"

namespace brokers {

/// Describes X.rewind, which makes a source read its messages again (M32). It must run in the
/// process that reads the source, because that process would otherwise overwrite the new place.
void describe_rewind(stepd::Plugin& plugin, const SharedBrokers& brokers);

}  // namespace brokers
