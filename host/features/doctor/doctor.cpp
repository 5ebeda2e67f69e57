#include "host/features/doctor/doctor.hpp"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <unistd.h>

#include "base/system/file_descriptor.hpp"
#include "base/text/blotter.hpp"
#include "host/core/rules/job_state.hpp"
#include "host/executors/plugin_loader/connectors.hpp"
#include "host/features/access/audit.hpp"
#include "host/features/access/token_file.hpp"
#include "host/features/access/tokens.hpp"
#include "host/features/connectors/client_certificates.hpp"
#include "host/features/connectors/connection_config.hpp"
#include "host/features/doctor/finding_texts.hpp"
#include "host/features/doctor/integrity/damaged_records.hpp"
#include "host/features/doctor/integrity/ungranted_definitions.hpp"
#include "host/features/doctor/problems.hpp"
#include "host/features/doctor/store_doctor.hpp"
#include "host/features/plugins/plugin_config.hpp"
#include "model/codec.hpp"
#include "model/worker_label.hpp"
#include "model/worker_pool.hpp"
#include "storage/postgres/postgres_access.hpp"
#include "storage/postgres/postgres_reader.hpp"
#include "storage/sqlite/disk/file_space.hpp"
#include "storage/sqlite/sqlite_access.hpp"
#include "storage/sqlite/sqlite_reader.hpp"
#include "storage/sqlite/sqlite_store.hpp"

namespace stepd::daemon {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t damaged_named_max = 50;
/// A backlog may have any size, so only a deep examination reads all of its journals.
constexpr std::size_t backlog_read_max = 1000;

bool is_in_backlog(const engine::JobHead& head) {
  return head.word == engine::JobWord::waiting && !head.needs.empty() && !head.attention;
}

bool is_parked_by_crashes(const engine::JobState& state, std::string_view needs) {
  for (std::size_t at = 0; at < state.steps.size(); ++at) {
    const auto* parked = std::get_if<engine::Parked>(&state.steps[at].condition);
    if (parked == nullptr || parked->reason != engine::ParkReason::crashes) continue;
    if (state.definition->steps[at].type == engine::needed_type(needs)) return true;
  }
  return false;
}

std::string in_megabytes(std::uint64_t bytes) { return std::to_string(bytes / 1'000'000) + " MB"; }

/// How long a page takes to reach the disk. Throws std::system_error.
std::chrono::microseconds time_of_a_sync(const fs::path& folder) {
  std::string name = (folder / "doctor-XXXXXX").string();
  const plugin::FileDescriptor file(::mkostemp(name.data(), O_CLOEXEC));
  const std::string page(4096, 'x');
  const auto began = std::chrono::steady_clock::now();
  if (!file.is_open() || ::unlink(name.c_str()) != 0 ||
      ::write(file.number(), page.data(), page.size()) < 0 || ::fdatasync(file.number()) != 0) {
    throw std::system_error(errno, std::generic_category(),
                            "nothing can be written in " + folder.string());
  }
  return std::chrono::ceil<std::chrono::microseconds>(std::chrono::steady_clock::now() - began);
}

/// A job as an example of those of its tenant.
struct TenantsJob {
  std::string tenant;
  engine::JobId id;
};

/// Why jobs need another build of a step type, by tenant.
struct TypeNeeded {
  std::map<std::string, engine::JobId> crashed{};
  std::map<std::string, engine::JobId> missing{};
};

/// Each check notes what is wrong, and ends with what to say if nothing is.
class Doctor {
 public:
  explicit Doctor(const Patient& patient) : patient_(patient), folder_(patient.config.state_dir) {}

  std::vector<http::Finding> findings() && {
    if (is_shared()) {
      shared_store();
    } else {
      run("store", &Doctor::store, found::store_damaged);
      run("audit", &Doctor::audit, found::audit_damaged);
      run("disk", &Doctor::disk, found::disk_failed);
      run("clock", &Doctor::clock);
    }
    run("folders", &Doctor::folders);
    run("plugins", &Doctor::plugins);
    run("databases", &Doctor::databases);
    run("brokers", &Doctor::brokers);
    run("secrets", &Doctor::secrets);
    run("credentials", &Doctor::credentials);
    run("certificate", &Doctor::certificate);
    run("sso", &Doctor::sso);
    run("traces", &Doctor::traces);
    run("backup", &Doctor::backup);
    std::ranges::move(problems_, std::back_inserter(findings_));
    return std::move(findings_);
  }

 private:
  /// `failure` is for a check that throws.
  void run(const char* name, void (Doctor::*check)(),
           const FindingText& failure = found::check_failed) {
    check_ = name;
    earlier_ = findings_.size();
    const auto is_of_check = [this](const http::Finding& each) { return each.check == check_; };
    std::ranges::copy_if(problems_, std::back_inserter(findings_), is_of_check);
    std::erase_if(problems_, is_of_check);
    try {
      (this->*check)();
    } catch (const storage::StoreError& error) {
      // Other errors than damage name their own remedy.
      const bool is_damage = error.kind == storage::StoreError::Kind::damaged;
      note(is_damage ? failure : found::check_failed, {{"error", error.what()}});
    } catch (const std::runtime_error& error) {
      note(failure, {{"error", error.what()}});
    }
  }
  void note(const FindingText& text, FindingValues values = {}) {
    http::Finding finding = finding_of(check_, text, std::move(values));
    const bool is_repeat = std::ranges::count(findings_, finding.fact, &http::Finding::fact) != 0;
    if (is_repeat && finding.state != http::Finding::State::ok) return;
    findings_.push_back(std::move(finding));
  }
  void note_if_well(const FindingText& text, FindingValues values = {}) {
    if (findings_.size() == earlier_) note(text, std::move(values));
  }
  void note_storage_trouble() {
    if (patient_.storage_trouble.empty()) return;
    note(found::store_not_writable, {{"error", patient_.storage_trouble}});
  }

  [[nodiscard]] bool is_shared() const { return !patient_.config.store.url.empty(); }
  [[nodiscard]] std::unique_ptr<storage::Reader> open_reader() const {
    if (is_shared()) return std::make_unique<storage::PostgresReader>(patient_.config.store.url);
    return std::make_unique<storage::SqliteReader>(folder_, 1);
  }

  void shared_store() {
    SharedStoreReport report = examine_shared_store(patient_.config, patient_.settings_hash);
    findings_ = std::move(report.findings);
    is_readable_ = report.is_readable;
    run("store", &Doctor::shared_jobs, found::shared_store_damaged);
    if (is_readable_) run("audit", &Doctor::shared_audit);
  }

  void shared_jobs() {
    note_storage_trouble();
    if (!is_readable_) return;
    const std::size_t count = read_unsettled();
    verify_checksums();
    note_if_well(found::journals_readable, {{"jobs", std::to_string(count)}});
  }

  void shared_audit() {
    storage::PostgresAccess kept(patient_.config.store.url);
    audit_chain(kept, "PostgreSQL");
  }

  void store() {
    note_storage_trouble();
    examined_ = storage::examine_jobs(folder_, patient_.goes_on, patient_.is_deep);
    for (const std::string& damage : examined_.damage) {
      note(found::store_damaged, {{"error", damage}});
    }
    const storage::sqlite::MissingCommits& missing = examined_.missing;
    const engine::TimePoint noticed = missing.noticed_at.value_or(patient_.now);
    if (missing.count != 0 && patient_.now - noticed < std::chrono::days(7)) {
      note(found::commits_missing,
           {{"count", std::to_string(missing.count)}, {"time", to_the_minute(noticed)}});
    }
    const std::size_t count = read_unsettled();
    verify_checksums();
    note_if_well(found::store_intact, {{"jobs", std::to_string(count)}});
  }

  void verify_checksums() {
    const auto reader = open_reader();
    const auto on_damage = [this](const engine::DamagedRecord& damage) { note_damage(damage); };
    find_damaged_definitions(*reader, on_damage);
    const Config& config = patient_.config;
    const auto grants =
        plugin::grants_of({config.plugin.begin(), config.plugin.end()}, config.secrets);
    for (const auto& [key, refusal] : ungranted_definitions(*reader, grants)) {
      note(found::definition_not_granted,
           {{"kind", std::string(kind_name(key.kind))}, {"name", key.name}, {"error", refusal}});
    }
    if (patient_.is_deep) {
      const std::size_t jobs = find_damaged_records(*reader, on_damage, [this] { require_time(); });
      note_if_well(found::records_intact, {{"jobs", std::to_string(jobs)}});
    }
    if (damaged_.size() <= damaged_named_max) return;
    note(found::more_records_damaged,
         {{"count", std::to_string(damaged_.size() - damaged_named_max)}});
  }

  void note_damage(const engine::DamagedRecord& damage) {
    if (!damaged_.insert(damage.fact).second || damaged_.size() > damaged_named_max) return;
    note(found::record_damaged, {{"error", damage.fact}, {"remedy", damage.remedy}});
  }

  void require_time() const {
    if (patient_.goes_on()) return;
    throw storage::StoreError(storage::StoreError::Kind::broken, "stepd is ending");
  }

  std::size_t read_unsettled() {
    const auto opened = open_reader();
    storage::Reader& reader = *opened;
    storage::JobFilter unsettled;
    for (std::uint8_t word = 0; !engine::is_settled(engine::JobWord{word}); ++word) {
      unsettled.words.push_back(engine::JobWord{word});
    }
    std::size_t count = 0;
    std::size_t in_backlogs = 0;
    for (auto lines = reader.page(unsettled, {}, 1000); !lines.empty();
         lines = reader.page(unsettled, lines.back().id, 1000)) {
      require_time();
      std::vector<const storage::JobLine*> wanted;
      for (const storage::JobLine& line : lines) {
        if (is_in_backlog(line.head) && ++in_backlogs > backlog_read_max && !patient_.is_deep) {
          remember_need(line, false);
        } else {
          wanted.push_back(&line);
        }
      }
      count +=
          reader.read_each(wanted.size(), [&](std::size_t at) { read_job(reader, *wanted[at]); });
    }
    return count;
  }

  void read_job(storage::Reader& reader, const storage::JobLine& line) {
    const engine::JobId id = line.id;
    try {
      const auto job = reader.find(id);
      if (!job) return;
      const engine::JobState state = engine::fold(*job);
      for (const engine::StepState& step : state.steps) {
        if (step.attention && step.lacks_secret) {
          lacking_secrets_.emplace(step.last_error.message, TenantsJob{line.tenant, id});
        }
      }
      if (line.head.needs.empty()) return;
      remember_need(line, is_parked_by_crashes(state, line.head.needs));
    } catch (const engine::DamagedRecord& damage) {
      note_damage(damage);
    } catch (const engine::UnreadableRecord& error) {
      throw std::runtime_error("job " + engine::to_text(id) + " cannot be read: " + error.what());
    }
  }

  [[nodiscard]] const engine::StepType* find_type(std::string_view name) const {
    return patient_.catalogue == nullptr ? nullptr : patient_.catalogue->find(name);
  }

  /// A job that only waits for a slot of a busy worker lacks nothing (U3). What nobody offers is
  /// among the problems of a running daemon.
  void remember_need(const storage::JobLine& line, bool has_crashed) {
    constexpr std::size_t types_named_max = 20;
    constexpr std::size_t tenants_named_max = 10;
    if (line.head.needs == engine::quota_need) return;
    const engine::StepType* served = find_type(line.head.needs);
    if (!has_crashed && served != nullptr && served->pool == engine::PoolState::serving) return;
    const std::string type(engine::needed_type(line.head.needs));
    if (!has_crashed && patient_.catalogue != nullptr) {
      const bool has_label = !engine::needed_label(line.head.needs).empty();
      if (has_label || !is_offered(*patient_.catalogue, line.head.needs)) return;
    }
    if (needed_.size() == types_named_max && !needed_.contains(type)) return;
    TypeNeeded& needed = needed_[type];
    auto& tenants = has_crashed ? needed.crashed : needed.missing;
    if (tenants.size() < tenants_named_max) tenants.emplace(line.tenant, line.id);
  }

  void audit() {
    if (!fs::exists(storage::access_file(folder_))) return note(found::audit_absent);
    storage::SqliteAccess kept(folder_, storage::sqlite::Database::Access::read);
    last_backup_ = last_backup(kept);
    for (const auto& row : kept.deeds({.verb = "back_up", .outcome = access::outcome_done}, 1)) {
      damaged_in_backup_ = http::damaged_records_in(row.deed.details);
    }
    audit_chain(kept, storage::access_file(folder_).string());
  }

  void audit_chain(storage::AccessStore& kept, const std::string& place) {
    tokens_ = kept.tokens();
    const access::ChainVerdict verdict = access::verify_chain(kept, {});
    if (!verdict.fault.empty()) {
      note(found::audit_altered, {{"error", verdict.fault}, {"place", place}});
    }
    note_if_well(found::audit_intact, {{"rows", std::to_string(verdict.rows)}});
  }

  void disk() {
    struct statfs system {};
    ::statfs(folder_.c_str(), &system);
    if (system.f_type == TMPFS_MAGIC) note(found::disk_is_memory);
    if (system.f_type == NFS_SUPER_MAGIC) note(found::disk_is_nfs);
    const std::uint64_t room = fs::space(folder_).available;
    const std::uint64_t wanted = 2 * fs::file_size(storage::sqlite_file(folder_)) + 100'000'000;
    if (room < wanted) {
      note(found::disk_nearly_full,
           {{"free", in_megabytes(room)}, {"wanted", in_megabytes(wanted)}});
    }
    reserve_and_unused_space(room);
    const auto took =
        std::min({time_of_a_sync(folder_), time_of_a_sync(folder_), time_of_a_sync(folder_)});
    const std::string sync = std::to_string(took.count()) + " us";
    if (took > std::chrono::milliseconds(100)) note(found::disk_slow, {{"sync", sync}});
    note_if_well(found::disk_ready, {{"free", in_megabytes(room)}, {"sync", sync}});
  }

  void reserve_and_unused_space(std::uint64_t room) {
    const storage::sqlite::Reserve reserve(folder_);
    // A folder that this version has not yet run on has no reserve, but room for one.
    if (reserve.bytes() < reserve.bytes_wanted() && room < 2 * reserve.bytes_wanted()) {
      note(found::disk_reserve_used, {{"left", in_megabytes(reserve.bytes())}});
    }
    if (!examined_.space || examined_.space->can_shrink) return;
    if (!examined_.space->is_mostly_free() || examined_.space->is_quick_to_compact()) return;
    note(found::disk_space_kept, {{"unused", in_megabytes(examined_.space->free_bytes)}});
  }

  void clock() {
    const std::string now = to_the_minute(patient_.now);
    const engine::TimePoint newest = examined_.newest_job.value_or(engine::TimePoint{});
    const auto elapsed = std::chrono::steady_clock::now() - began_;
    if (newest > patient_.now + elapsed + std::chrono::minutes(1)) {
      note(found::clock_before_jobs, {{"now", now}, {"newest", to_the_minute(newest)}});
    }
    note_if_well(found::clock_plausible, {{"now", now}});
  }

  void folders() {
    struct stat state {};
    ::stat(folder_.c_str(), &state);
    look_at(folder_, S_IWGRP | S_IWOTH);
    for (const auto& file : {storage::sqlite_file(folder_), storage::access_file(folder_)}) {
      if ((state.st_mode & (S_IXGRP | S_IXOTH)) != 0) look_at(file, S_IRWXG | S_IRWXO);
    }
    for (const fs::path& each : patient_.config.plugins) {
      look_at(each, S_IWGRP | S_IWOTH);
      if (fs::is_directory(each) || each == folder_ / "plugins") continue;
      note(found::plugins_folder_missing, {{"path", each.string()}});
    }
    look_at(patient_.config.tls.key, S_IRWXO);
    look_at(patient_.config.store.url_file, S_IRWXO);
    for (const auto& [name, place] : patient_.config.secrets) look_at(place.file, S_IRWXO);
    for (const auto& [name, place] : connection_secrets(patient_.config)) {
      look_at(place.file, S_IRWXO);
    }
    note_if_well(found::folders_private);
  }

  void look_at(const fs::path& path, mode_t unwanted) {
    struct stat status {};
    if (::stat(path.c_str(), &status) != 0 || (status.st_mode & unwanted) == 0) return;
    const bool is_secret = (unwanted & S_IROTH) != 0;
    const std::string whose = (unwanted & S_IWGRP) != 0 ? "go-" : "o-";
    note(is_secret ? found::path_readable : found::path_writable,
         {{"path", path.string()}, {"mode", whose + (is_secret ? "rwx" : "w")}});
  }

  void awaited_type(const std::string& type, const TypeNeeded& needed) {
    const auto note_each = [&](const FindingText& text, const auto& jobs) {
      for (const auto& [tenant, job] : jobs) {
        note(text,
             {{"type", type}, {"needs", type}, {"tenant", tenant}, {"job", engine::to_text(job)}});
      }
    };
    note_each(found::step_type_crashed, needed.crashed);
    const engine::StepType* offered = find_type(type);
    if (offered == nullptr) return note_each(found::step_type_missing, needed.missing);
    note_each(offered->is_of_workers() ? found::worker_missing : found::step_type_incompatible,
              needed.missing);
  }

  [[nodiscard]] bool has_worker_types() const {
    const auto is_of_workers = [](const auto& type) { return type.second.is_of_workers(); };
    return patient_.catalogue && std::ranges::any_of(patient_.catalogue->types, is_of_workers);
  }

  void plugins() {
    for (const auto& [type, needed] : needed_) awaited_type(type, needed);
    if (!patient_.plugins) return;
    std::size_t loaded = 0;
    for (const plugin::PluginLine& line : *patient_.plugins) {
      if (line.standing == plugin::Standing::refused) {
        note(found::plugin_refused, {{"error", line.refused}});
      }
      if (line.standing == plugin::Standing::withdrawn) {
        note(found::plugin_withdrawn, {{"plugin", line.id}, {"version", line.version}});
      }
      if (line.standing != plugin::Standing::loaded) continue;
      ++loaded;
      if (!line.warning.empty()) note(found::plugin_warning, {{"warning", line.warning}});
    }
    for (const std::string& table : unclaimed(patient_.config, *patient_.plugins)) {
      note(found::table_without_plugin, {{"table", table}});
    }
    if (loaded == 0 && !has_worker_types()) note(found::plugins_absent);
    note_if_well(found::plugins_loaded, {{"count", std::to_string(loaded)}});
  }

  void databases() {
    if (!patient_.config.databases.empty()) connections();
  }
  void brokers() {
    if (!patient_.config.brokers.empty()) connections();
  }

  /// Adds the findings that belong to the current check.
  void connections() {
    if (!patient_.plugins) return note(found::connections_unchecked);
    for (const http::Finding& each : patient_.connections) {
      if (each.check == check_) findings_.push_back(each);
    }
  }

  void secrets() {
    for (const auto& [fact, job] : lacking_secrets_) {
      note(found::secret_awaited,
           {{"job", engine::to_text(job.id)}, {"tenant", job.tenant}, {"error", fact}});
    }
    for (const auto& [key, place] : connection_secrets(patient_.config)) {
      const auto secret = plugin::read_secret(key, place);
      if (const auto* missing = std::get_if<plugin::MissingSecret>(&secret)) {
        note(found::connection_secret_unreadable, {{"key", key}, {"error", missing->fact}});
      }
    }
    std::string unseen;
    for (const auto& [name, place] : patient_.config.secrets) {
      if (place.file.empty() && !patient_.plugins) {
        unseen.append(unseen.empty() ? "" : " ").append(name);
        continue;
      }
      const auto secret = plugin::read_secret(name, place);
      if (const auto* missing = std::get_if<plugin::MissingSecret>(&secret)) {
        note(found::secret_unreadable, {{"name", name}, {"error", missing->fact}});
      } else if (std::get<std::string>(secret).size() < text::Blotter::shortest) {
        note(found::secret_too_short, {{"name", name}});
      }
    }
    if (!unseen.empty()) return note_if_well(found::secrets_partly_checked, {{"names", unseen}});
    if (!patient_.config.secrets.empty()) note_if_well(found::secrets_readable);
  }

  void credentials() {
    const Config& config = patient_.config;
    for (const auto& file : {config.token_source, config.store.url_source, config.sso_source}) {
      const std::string fault = file ? file->read().fault : "";
      if (fault.empty()) continue;
      note(found::credential_refused, {{"file", file->path().string()}, {"error", fault}});
    }
    for (const storage::TokenRow& token : access::expiring_tokens(tokens_, patient_.now)) {
      const engine::TimePoint end = token.expires_at.value_or(patient_.now);
      note(end > patient_.now ? found::token_expiring : found::token_expired,
           {{"name", token.name}, {"id", token.id}, {"end", to_the_minute(end)}});
    }
    for (const auto& [file, end] : client_certificate_ends(config)) {
      if (end >= patient_.now + access::expiry_notice) continue;
      note(found::client_certificate_expiring, {{"file", file}, {"end", to_the_minute(end)}});
    }
  }

  void certificate() {
    if (patient_.config.tls.key.empty()) return;
    const auto [context, ends_at, fault] =
        patient_.certificate
            ? *patient_.certificate
            : http::Certificate(patient_.config.tls, [](const auto&) {}).in_force();
    if (!fault.empty()) note(found::certificate_refused, {{"error", fault}});
    const FindingValues values{{"end", to_the_minute(ends_at)},
                               {"file", patient_.config.tls.certificate.string()}};
    if (ends_at < patient_.now + access::expiry_notice) {
      note(ends_at < patient_.now ? found::certificate_expired : found::certificate_expiring,
           values);
    }
    note_if_well(found::certificate_valid, values);
  }

  void sso() {
    const access::SignOnSettings& settings = patient_.config.sso;
    if (settings.secret_file.empty()) return;
    // `stepd --doctor` also runs if the file could not be opened. This call then throws the reason.
    if (!patient_.config.sso_source) static_cast<void>(open_token_file(settings.secret_file));
    if (settings.groups.empty() && settings.users.empty()) return note(found::sso_maps_nobody);
    note(found::sso_ready, {{"groups", std::to_string(settings.groups.size())},
                            {"users", std::to_string(settings.users.size())}});
  }

  void traces() {
    if (patient_.traces_trouble.empty()) return;
    note(found::traces_refused,
         {{"endpoint", patient_.config.traces.endpoint}, {"error", patient_.traces_trouble}});
  }

  void backup() {
    if (http::is_recent_restore(patient_.restored_at, patient_.now)) {
      note(found::store_restored, {{"time", to_the_minute(patient_.restored_at)}});
    }
    if (is_shared()) return note(found::backup_unchecked);
    if (!last_backup_) return note(found::backup_absent);
    if (damaged_in_backup_ != 0) {
      return note(found::backup_damaged, {{"count", std::to_string(damaged_in_backup_)}});
    }
    const bool is_old = *last_backup_ < patient_.now - std::chrono::days(2);
    const auto is_overdue = [](const auto& each) {
      return each.code == found::backup_overdue.code;
    };
    if (std::ranges::any_of(findings_, is_overdue)) return;
    note(is_old ? found::backup_old : found::backup_recent,
         {{"time", to_the_minute(*last_backup_)}});
  }

  const Patient& patient_;
  std::vector<http::Finding> problems_ = patient_.problems;  // No check has listed these yet.
  std::set<std::string> damaged_;  // It holds the fact of each damaged record.
  const fs::path& folder_;
  const std::chrono::steady_clock::time_point began_ = std::chrono::steady_clock::now();
  std::string check_;
  std::size_t earlier_ = 0;  // findings before the current check
  bool is_readable_ = true;  // the store
  std::vector<storage::TokenRow> tokens_;
  storage::Examined examined_;
  std::map<std::string, TenantsJob> lacking_secrets_;  // a job for each complaint
  std::map<std::string, TypeNeeded> needed_;           // by step type
  std::optional<engine::TimePoint> last_backup_;
  std::uint64_t damaged_in_backup_ = 0;
  std::vector<http::Finding> findings_;
};

}  // namespace

std::vector<http::Finding> examine(const Patient& patient) { return Doctor(patient).findings(); }

std::optional<engine::TimePoint> last_backup(storage::AccessStore& audit) {
  const auto rows = audit.deeds({.verb = "confirm_backup", .outcome = access::outcome_done}, 1);
  return rows.empty() ? std::nullopt : std::optional(rows.front().at);
}

}  // namespace stepd::daemon
