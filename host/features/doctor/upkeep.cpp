#include "host/features/doctor/upkeep.hpp"

#include <Poco/Crypto/DigestEngine.h>

#include <cstdlib>
#include <memory>

#include "base/system/thread_clock.hpp"
#include "base/time/span.hpp"
#include "host/features/audited.hpp"
#include "host/features/erasure/erasure_marks.hpp"
#include "host/features/routes.hpp"

namespace stepd::http {
namespace {

constexpr std::string_view damaged_records_detail = "damaged_records=";

/// Sends the file and then its SHA-256, and concludes the audit entry.
class BackupSource final : public Source {
 public:
  BackupSource(Upkeep::Backup backup, const Announced& announced)
      : backup_(std::move(backup)), announced_(announced), left_(backup_.bytes) {}

  Next produce(std::string& out, const Turn& turn) override {
    if (!turn.is_last && left_ != 0 && backup_.goes_on(worked_) && read_piece(out)) {
      return Next::more;
    }
    const bool is_whole = !turn.is_last && left_ == 0;
    // The digits go last: whoever has them may confirm.
    out = is_whole ? Poco::DigestEngine::digestToHex(hash_.digest()) : "";
    const std::string damage =
        std::string(damaged_records_detail) + std::to_string(backup_.damaged_records);
    announced_.conclude({.object = out,
                         .details = backup_.damaged_records != 0 ? damage : "",
                         .outcome = is_whole ? access::outcome_done : "cut_off"});
    return Next::end;
  }

 private:
  bool read_piece(std::string& piece) {
    const engine::Duration before = plugin::cpu_of_this_thread();
    piece.resize(std::min<std::uint64_t>(left_, 1U << 20U));
    if (!backup_.file.read(piece.data(), static_cast<std::streamsize>(piece.size()))) return false;
    hash_.update(piece);
    left_ -= piece.size();
    worked_ += plugin::cpu_of_this_thread() - before;
    return true;
  }

  Upkeep::Backup backup_;
  Announced announced_;
  Poco::Crypto::DigestEngine hash_{"SHA256"};
  std::uint64_t left_;
  engine::Duration worked_{};
};

api::FindingsFinding listed_finding(const Finding& finding) {
  return {.check = finding.check,
          .state = std::string(name_of(finding.state)),
          .fact = finding.fact,
          .remedy = unless_empty(finding.remedy),
          .code = finding.code,
          .values = {finding.values.begin(), finding.values.end()}};
}

}  // namespace

std::string_view name_of(Finding::State state) {
  if (state == Finding::State::ok) return "ok";
  return state == Finding::State::warning ? "warning" : "fault";
}

std::uint64_t damaged_records_in(const std::string& details) {
  const std::size_t at = details.rfind(damaged_records_detail);
  if (at == std::string::npos) return 0;
  return std::strtoull(details.c_str() + at + damaged_records_detail.size(), nullptr, 10);
}

Answer back_up(const Scope& scope, Request& request) {
  static_cast<void>(request.body.all(1024));
  Announced announced(scope, deed_of(scope, request));
  Upkeep::Backup backup = announced.unless_refused([&] {
    Upkeep::Backup made = scope.settings.upkeep->back_up();
    const auto room = request.query.number("room");
    if (!room || *room >= made.bytes + backup_digits) return made;
    refuse(507, "no_room_for_backup",
           "the backup has " + std::to_string(made.bytes + backup_digits) +
               " bytes, but its target has room for " + std::to_string(*room) +
               ": make room there, keep fewer backups, or choose another place");
  });
  const std::uint64_t bytes = backup.bytes + backup_digits;
  return Download{bytes, std::make_shared<BackupSource>(std::move(backup), announced)};
}

api::ConfirmBackupResponse confirm_backup(const Scope& scope,
                                          const api::ConfirmBackupRequest& request) {
  // The audit entry of this request keeps the interval.
  if (request.every && !text::parse_span(*request.every)) {
    refuse(400, "bad_parameter", "every must be a duration such as 1h");
  }
  const auto made = scope.access.store.deeds({.verb = "back_up", .object = request.subject}, 1);
  if (made.empty()) {
    refuse(404, "no_such_backup",
           "no backup of this stepd ends with these digits (see: POST /v1/backup)");
  }
  api::ConfirmBackupResponse report{.damaged_records =
                                        damaged_records_in(made.front().deed.details)};
  auto& erasures = report.erasures.emplace();
  if (ErasureMarks* marks = scope.settings.erasure_marks) {
    const std::string file = request.file.value_or("");
    if (file.starts_with('/') && !file.contains('\n')) marks->note_backup(file);
    for (const std::string& mark : marks->all()) erasures.push_back(mark);
  }
  return report;
}

api::Findings examine_host(const Scope& scope, const api::ExamineHostRequest& request) {
  return {list_of(scope.settings.upkeep->examine(request.deep.value_or(false)), listed_finding)};
}

}  // namespace stepd::http
