#include "host/daemon/suspect_file.hpp"

#include <boost/json.hpp>
#include <fstream>
#include <optional>
#include <random>
#include <string>
#include <system_error>

#include "host/config/log.hpp"

namespace stepd::daemon {
namespace {

std::optional<engine::Suspect> suspect_in(const std::string& line) try {
  const boost::json::value fields = boost::json::parse(line);
  return engine::Suspect{.job = {fields.at("job").as_int64()},
                         .failure_id = std::string(fields.at("id").as_string()),
                         .message = std::string(fields.at("message").as_string())};
} catch (const std::exception&) {
  return std::nullopt;  // A full disk or a power cut has left an incomplete line.
}

}  // namespace

std::vector<engine::Suspect> SuspectFile::read() const {
  std::vector<engine::Suspect> suspects;
  std::ifstream lines(file_);
  for (std::string line; std::getline(lines, line);) {
    if (auto suspect = suspect_in(line)) suspects.push_back(*std::move(suspect));
  }
  return suspects;
}

void SuspectFile::add(const engine::FailedAssertion& failure) const {
  if (failure.job == engine::JobId{}) return;
  const boost::json::object fields{{"job", failure.job.value},
                                   {"id", "assertion-" + std::to_string(std::random_device()())},
                                   {"message", failure.what()}};
  std::ofstream lines(file_, std::ios::app);
  // The line break comes first, in case the last line is incomplete.
  lines << "\n" + boost::json::serialize(fields) << std::flush;
  if (!lines) log::error("cannot record a failed assertion file=" + log::quoted(file_.string()));
}

void SuspectFile::remove() const {
  std::error_code ignored;  // A line that stays quarantines no job a second time.
  std::filesystem::remove(file_, ignored);
}

}  // namespace stepd::daemon
