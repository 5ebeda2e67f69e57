#pragma once

#include <boost/json/object.hpp>
#include <string>

#include "plugins/http/request.hpp"

namespace http {

/// The step's output for an accepted response. Throws stepd::Failed if it is too large. `request`
/// names the request in messages.
[[nodiscard]] Response output_of(stepd::Context& context, const Incoming& incoming,
                                 const std::string& request);

/// The same for a response whose body went into `download`, which this commits as the file `name`.
[[nodiscard]] Response output_of(stepd::Context& context, const Incoming& incoming,
                                 const std::string& request, files::Download& download,
                                 const std::string& name);

/// The details of an error: the status, the headers, the beginning of the body, and its JSON.
[[nodiscard]] boost::json::object details_of(const Incoming& incoming);

/// A header is UTF-8 or, by old habit, ISO 8859-1 (RFC 9110, 5.5).
[[nodiscard]] std::string header_text(const std::string& value);

}  // namespace http
