#pragma once

#include <cstddef>
#include <istream>
#include <string>

namespace stepd::text {

/// All that a stream holds. Throws std::runtime_error, naming it by `name`, when reading fails
/// before the end (half a file is never taken for a whole one) and when there are more bytes than
/// `bytes_max`, as soon as that shows.
[[nodiscard]] std::string whole_text(std::istream& in, const std::string& name,
                                     std::size_t bytes_max);

/// What the system says of the reading that has just failed: "cannot be read to its end: …".
[[nodiscard]] std::string reading_fault();

}  // namespace stepd::text
