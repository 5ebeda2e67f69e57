#pragma once

#include <string>

#include "plugins/databases/answers.hpp"
#include "plugins/databases/steps.hpp"

/// The table `stepd_once` records which installation of stepd reads a database's outbox (P19).
namespace databases {

[[nodiscard]] Complaint no_outbox(const Address& address);

/// Whether the installation was the last one to claim the outbox. Throws SqlError.
[[nodiscard]] bool has_claimed(const Backend& backend, Session& session,
                               const std::string& installation);

/// Describes X.claim, which the host calls without a job.
void describe_claim(stepd::Plugin& plugin, const SharedDatabases& databases);

}  // namespace databases
