#pragma once

#include <boost/json/value.hpp>
#include <string>
#include <string_view>

namespace stepd::text {

/// JSON as it was written, and behind it the members that its value has been given since, as a
/// schema's defaults are: no number is read and printed again on the way.
[[nodiscard]] std::string completed(std::string_view json, const boost::json::value& value);

}  // namespace stepd::text
