#pragma once

namespace CLI {  // NOLINT(readability-identifier-naming)
class App;
}

namespace stepd::stepctl {

/// Makes the help of `app` list its commands by task, and above its options. Call it once `app` has
/// all its commands, because later ones would inherit the layout.
void group_help(CLI::App& app);

}  // namespace stepd::stepctl
