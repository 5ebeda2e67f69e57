#pragma once

#include <stepd/zoned_time.hpp>

/// The host reads times with the SDK's parser, so that a plugin accepts what its schema accepted.
namespace stepd::text {

using stepd::detail::parse_zoned_time;
using stepd::detail::ParsedTime;
using stepd::detail::ZonedTime;

}  // namespace stepd::text
