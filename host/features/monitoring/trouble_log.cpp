#include "host/features/monitoring/trouble_log.hpp"

#include "host/config/log.hpp"

namespace stepd::daemon {
namespace {

using Kind = engine::StepTrouble::Kind;

constexpr std::chrono::seconds window{10};

/// A person has to see to each that is parked, and to failures only where they do not end.
std::size_t lines_max(Kind kind) { return kind == Kind::failed ? 5 : 20; }

std::string line_of(const engine::StepTrouble& trouble) {
  std::string line = trouble.kind == Kind::attention ? "job needs a person" : "step failed";
  if (trouble.kind == Kind::notice) line = "job has a notice";
  line += " job=" + engine::to_text(trouble.job);
  if (!trouble.step.empty()) line += " step=" + log::quoted(trouble.step);
  if (!trouble.type.empty()) line += " type=" + log::quoted(trouble.type);
  if (trouble.call != 0) line += " call=" + std::to_string(trouble.call);
  line += " reason=" + std::string(trouble.reason);
  if (!trouble.error.code.empty()) line += " error=" + log::quoted(trouble.error.code);
  // An error's message may quote the job's data, which no erasure could remove from the log (D15).
  if (trouble.kind == Kind::notice) line += " message=" + log::quoted(trouble.error.message);
  line += " tenant=" + log::quoted(trouble.tenant);
  return line;
}

}  // namespace

void TroubleLog::tell(const engine::StepTrouble& trouble, engine::SteadyPoint now) {
  Window& told = windows_[{trouble.kind, trouble.type}];
  if (now - told.since >= window) told = {.since = now, .passed_over = told.passed_over};
  if (told.lines == lines_max(trouble.kind)) {
    ++told.passed_over;
    return;
  }
  ++told.lines;
  std::string line = line_of(trouble);
  if (told.passed_over != 0) line += " not_logged=" + std::to_string(told.passed_over);
  told.passed_over = 0;
  if (trouble.kind != Kind::failed) return log::warn(line);
  log::info(line);
}

}  // namespace stepd::daemon
