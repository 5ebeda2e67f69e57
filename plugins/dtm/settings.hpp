#pragma once

#include <boost/describe.hpp>
#include <cstdint>
#include <string>

namespace dtm {

/// The table [plugin.dtm].
struct Settings {
  std::string server;         // "http://dtm:36789/api/dtmsvr"
  std::string steps_at;       // where that server reaches stepd: "http://stepd:36790/api/dtmsteps"
  std::string alert_webhook;  // a URL; empty: no alerts
  std::uint32_t alert_retry_limit = 3;  // the number of errors in a row from which each is posted
};
BOOST_DESCRIBE_STRUCT(Settings, (), (server, steps_at, alert_webhook, alert_retry_limit))

}  // namespace dtm
