#pragma once

#include <filesystem>
#include <functional>
#include <memory>
#include <stepd/credential_file.hpp>
#include <string>

namespace stepd::daemon {

/// The secret that clients over TCP must know: the first line of a file that is its owner's alone,
/// or that root lets stepd's group read. Throws std::runtime_error that says what is wrong with it
/// and how to mend it.
[[nodiscard]] std::shared_ptr<CredentialFile> open_token_file(const std::filesystem::path& file);

/// The function returns the file's credential, or an empty text for a null file. It logs when the
/// file becomes unusable (X11). Any thread may call it.
[[nodiscard]] std::function<std::string()> logged_source(std::shared_ptr<CredentialFile> file);

}  // namespace stepd::daemon
