#include "host/daemon/doctor.hpp"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <unistd.h>

#include "host/access/audit.hpp"
#include "host/daemon/standing_jobs.hpp"
#include "host/daemon/store_doctor.hpp"
#include "host/model/codec.hpp"
#include "host/rules/job_state.hpp"
#include "host/system/file_descriptor.hpp"
#include "host/text/blotter.hpp"
#include "host/text/instant.hpp"
#include "storage/postgres/postgres_access.hpp"
#include "storage/postgres/postgres_reader.hpp"
#include "storage/sqlite/sqlite_access.hpp"
#include "storage/sqlite/sqlite_reader.hpp"
#include "storage/sqlite/sqlite_store.hpp"

namespace stepd::daemon {
namespace {

namespace fs = std::filesystem;
using State = http::Finding::State;

constexpr const char* restore_it =
    "stop stepd, keep the state folder, and put a backup into another: stepd --restore FILE";

std::string to_the_minute(engine::TimePoint time) {
  return text::to_text(time).substr(0, 16).replace(10, 1, " ") + " UTC";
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

/// Each check notes what is wrong, and answers with what is to be said where nothing is.
class Doctor {
 public:
  explicit Doctor(const Patient& patient) : patient_(patient), folder_(patient.config.state_dir) {}

  std::vector<http::Finding> findings() && {
    if (is_shared()) {
      shared_store();
    } else {
      run("store", &Doctor::store, restore_it);
      run("audit", &Doctor::audit,
          "stop stepd and move access.db away: it begins another, without tokens");
      run("disk", &Doctor::disk, "make room, or look at the disk (dmesg)");
      run("clock", &Doctor::clock);
    }
    run("folders", &Doctor::folders);
    run("plugins", &Doctor::plugins);
    run("databases", &Doctor::databases);
    run("brokers", &Doctor::brokers);
    run("secrets", &Doctor::secrets);
    run("certificate", &Doctor::certificate);
    run("traces", &Doctor::traces);
    run("backup", &Doctor::backup);
    return std::move(findings_);
  }

 private:
  /// `remedy` is for a check that breaks off.
  void run(const char* name, std::string (Doctor::*check)(), const char* remedy = "") {
    check_ = name;
    const std::size_t before = findings_.size();
    try {
      std::string well = (this->*check)();
      if (findings_.size() == before && !well.empty()) note(State::ok, std::move(well), {});
    } catch (const storage::StoreError& error) {
      // What is not damage says itself what to do.
      note(State::fault, error.what(),
           error.kind == storage::StoreError::Kind::damaged ? remedy : "");
    } catch (const std::runtime_error& error) {
      note(State::fault, error.what(), remedy);
    }
  }
  void note(State state, std::string fact, std::string remedy) {
    if (std::ranges::count(findings_, fact, &http::Finding::fact) != 0) return;
    findings_.push_back({check_, state, std::move(fact), std::move(remedy)});
  }

  [[nodiscard]] bool is_shared() const { return !patient_.config.store.url.empty(); }
  [[nodiscard]] std::unique_ptr<storage::Reader> open_reader() const {
    if (is_shared()) return std::make_unique<storage::PostgresReader>(patient_.config.store.url);
    return std::make_unique<storage::SqliteReader>(folder_, 1);
  }

  void shared_store() {
    SharedStoreReport report = examine_shared_store(patient_.config);
    findings_ = std::move(report.findings);
    is_readable_ = report.is_readable;
    run("store", &Doctor::shared_jobs, "restore the database from a backup");
    if (is_readable_) run("audit", &Doctor::shared_audit);
  }

  std::string shared_jobs() {
    if (!patient_.storage_trouble.empty()) note(State::fault, patient_.storage_trouble, {});
    if (!is_readable_) return {};
    const std::size_t count = read_unsettled();
    constexpr std::size_t types_named_max = 20;
    for (const auto& [type, jobs] : needed_) {
      if (examined_.awaited_types.size() < types_named_max) examined_.awaited_types.push_back(type);
    }
    return "the journals of " + std::to_string(count) + " unsettled jobs can be read";
  }

  std::string shared_audit() {
    storage::PostgresAccess kept(patient_.config.store.url);
    return audit_chain(kept, "the database");
  }

  std::string store() {
    if (!patient_.storage_trouble.empty()) note(State::fault, patient_.storage_trouble, {});
    examined_ = storage::examine_jobs(folder_, patient_.goes_on);
    for (const std::string& damage : examined_.damage) note(State::fault, damage, restore_it);
    return "whole; the journals of " + std::to_string(read_unsettled()) +
           " unsettled jobs can be read";
  }

  std::size_t read_unsettled() {
    const auto opened = open_reader();
    storage::Reader& reader = *opened;
    storage::JobFilter unsettled;
    for (std::uint8_t word = 0; !engine::is_settled(engine::JobWord{word}); ++word) {
      unsettled.words.push_back(engine::JobWord{word});
    }
    std::size_t count = 0;
    for (auto lines = reader.page(unsettled, {}, 1000); !lines.empty();
         lines = reader.page(unsettled, lines.back().id, 1000)) {
      if (!patient_.goes_on())
        throw storage::StoreError(storage::StoreError::Kind::broken, "stepd is ending");
      for (const storage::JobLine& line : lines) read_job(reader, line);
      count += lines.size();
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
      if (!line.head.needs.empty()) remember_need(line, state);
    } catch (const engine::UnreadableRecord& error) {
      throw std::runtime_error("job " + engine::to_text(id) + " cannot be read: " + error.what());
    }
  }

  void remember_need(const storage::JobLine& line, const engine::JobState& state) {
    constexpr std::size_t tenants_named_max = 10;
    bool has_crashed = false;
    for (std::size_t at = 0; at < state.steps.size(); ++at) {
      const auto* parked = std::get_if<engine::Parked>(&state.steps[at].condition);
      if (parked == nullptr || parked->reason != engine::ParkReason::crashes) continue;
      has_crashed = has_crashed || state.definition->steps[at].type == line.head.needs;
    }
    TypeNeeded& needed = needed_[line.head.needs];
    auto& tenants = has_crashed ? needed.crashed : needed.missing;
    if (tenants.size() < tenants_named_max) tenants.emplace(line.tenant, line.id);
  }

  std::string audit() {
    if (!fs::exists(storage::access_file(folder_))) return "there is none yet";
    storage::SqliteAccess kept(folder_, storage::sqlite::Database::Access::read);
    last_backup_ = last_backup(kept);
    return audit_chain(kept, storage::access_file(folder_).string());
  }

  std::string audit_chain(storage::AccessStore& kept, const std::string& place) {
    const access::ChainVerdict verdict = access::verify_chain(kept, {});
    if (!verdict.fault.empty()) {
      note(State::fault, verdict.fault,
           "find out who can write " + place + ", and compare it with that of a backup");
    }
    return "the chain of its " + std::to_string(verdict.rows) + " rows holds";
  }

  std::string disk() {
    const std::string move_it = "move the state folder to a local disk";
    struct statfs system {};
    ::statfs(folder_.c_str(), &system);
    if (system.f_type == TMPFS_MAGIC) {
      note(State::warning, "the state folder lies in memory: a reboot takes all jobs", move_it);
    }
    if (system.f_type == NFS_SUPER_MAGIC) {
      note(State::fault, "the state folder lies on NFS, whose locks SQLite cannot trust", move_it);
    }
    const std::uint64_t room = fs::space(folder_).available;
    const std::uint64_t wanted = 2 * fs::file_size(storage::sqlite_file(folder_)) + 100'000'000;
    if (room < wanted) {
      note(State::warning, "only " + in_megabytes(room) + " are free",
           "make room for " + in_megabytes(wanted) + ", or shorten [retention]");
    }
    const auto took =
        std::min({time_of_a_sync(folder_), time_of_a_sync(folder_), time_of_a_sync(folder_)});
    const std::string sync = "a sync takes " + std::to_string(took.count()) + " us";
    if (took > std::chrono::milliseconds(100)) {
      note(State::warning, sync + ", and each step waits for one", "see what else uses the disk");
    }
    return in_megabytes(room) + " are free; " + sync;
  }

  std::string clock() {
    const std::string now = "it is " + to_the_minute(patient_.now);
    if (examined_.newest_job >
        patient_.now + (std::chrono::steady_clock::now() - began_) + std::chrono::minutes(1)) {
      note(State::fault, now + ", and the newest job is of " + to_the_minute(*examined_.newest_job),
           "the clock is behind, or was ahead: have it set by NTP (timedatectl)");
    }
    return now + ", and no job is dated in the future";
  }

  std::string folders() {
    struct stat state {};
    ::stat(folder_.c_str(), &state);
    look_at(folder_, S_IWGRP | S_IWOTH, "write to");
    for (const auto& file : {storage::sqlite_file(folder_), storage::access_file(folder_)}) {
      if ((state.st_mode & (S_IXGRP | S_IXOTH)) != 0) look_at(file, S_IRWXG | S_IRWXO, "open");
    }
    for (const fs::path& each : patient_.config.plugins) {
      look_at(each, S_IWGRP | S_IWOTH, "write to");
      if (fs::is_directory(each) || each == folder_ / "plugins") continue;
      note(State::warning, "the plugins folder " + each.string() + " is not there",
           "make it, or name another");
    }
    look_at(patient_.config.tls.key, S_IRWXO, "open");
    look_at(patient_.config.store.url_file, S_IRWXO, "open");
    for (const auto& [name, place] : patient_.config.secrets) look_at(place.file, S_IRWXO, "open");
    return "no other user can read the jobs or put a plugin there";
  }

  void look_at(const fs::path& path, mode_t unwanted, const std::string& verb) {
    struct stat found {};
    if (::stat(path.c_str(), &found) != 0 || (found.st_mode & unwanted) == 0) return;
    const std::string whose = (unwanted & S_IWGRP) != 0 ? "go-" : "o-";
    note(State::warning, "other users may " + verb + " " + path.string(),
         "chmod " + whose + ((unwanted & S_IROTH) != 0 ? "rwx " : "w ") + path.string());
  }

  void note_crashed(const std::string& type, const TenantsJob& job) {
    note(State::warning,
         "jobs are parked because the step type " + type + " crashed (tenant " + job.tenant + ")",
         "install a corrected build of its plugin, or retry or cancel them; for example, see: "
         "stepctl --tenant " +
             job.tenant + " job why " + engine::to_text(job.id));
  }

  void note_missing(const std::string& type, const TenantsJob& job) {
    const bool is_loaded = patient_.catalogue && patient_.catalogue->find(type) != nullptr;
    const std::string install =
        is_loaded ? "the loaded build cannot run them: install one that can"
                  : "put a plugin that offers it into the plugins folder, start its step server";
    note(State::warning, "jobs wait for the step type " + type + " (tenant " + job.tenant + ")",
         install + ", or cancel them; for example, see: stepctl --tenant " + job.tenant +
             " job why " + engine::to_text(job.id));
  }

  std::string plugins() {
    for (const std::string& type : examined_.awaited_types) {
      for (const auto& [tenant, job] : needed_[type].crashed) note_crashed(type, {tenant, job});
      for (const auto& [tenant, job] : needed_[type].missing) note_missing(type, {tenant, job});
    }
    if (!patient_.plugins) return {};
    const std::string see = "see: stepctl plugin list";
    std::size_t loaded = 0;
    for (const plugin::PluginLine& line : *patient_.plugins) {
      if (line.standing == plugin::Standing::refused) note(State::fault, line.refused, see);
      if (line.standing == plugin::Standing::withdrawn) {
        note(State::warning,
             line.id + " " + line.version + " is withdrawn: it only undoes what it did", see);
      }
      if (line.standing != plugin::Standing::loaded) continue;
      ++loaded;
      if (!line.warning.empty()) note(State::warning, line.warning, see);
    }
    for (const std::string& table : unclaimed(patient_.config, *patient_.plugins)) {
      note(State::warning, "no plugin is there for [" + table + "]",
           "mend its name, or put the plugin there");
    }
    if (loaded == 0) note(State::warning, "none is loaded", "put one into the plugins folder");
    return std::to_string(loaded) + " loaded, none refused";
  }

  std::string databases() { return patient_.config.databases.empty() ? "" : connections(); }
  std::string brokers() { return patient_.config.brokers.empty() ? "" : connections(); }

  /// Adds the findings that belong to the current check.
  std::string connections() {
    if (!patient_.plugins) return "not checked: only a running stepd connects to them";
    const auto add = [this](const std::vector<http::Finding>& all) {
      for (const http::Finding& each : all) {
        if (each.check == check_) findings_.push_back(each);
      }
    };
    add(patient_.connections);
    if (is_readable_) add(stalled_standing_jobs(patient_.config, *open_reader(), patient_.now));
    return {};
  }

  void note_lacking_secret(const std::string& fact, const TenantsJob& job) {
    note(State::warning,
         "job " + engine::to_text(job.id) + " waits (tenant " + job.tenant + "): " + fact,
         "provide the secret, or cancel the job; to list such jobs: "
         "stepctl job list --attention --all-tenants");
  }

  std::string secrets() {
    for (const auto& [fact, job] : lacking_secrets_) note_lacking_secret(fact, job);
    std::string unseen;
    for (const auto& [name, place] : patient_.config.secrets) {
      if (place.file.empty() && !patient_.plugins) {
        unseen += " " + name;
        continue;
      }
      const auto secret = plugin::read_secret(name, place);
      if (const auto* missing = std::get_if<plugin::MissingSecret>(&secret)) {
        note(State::fault, "stepd " + missing->fact, "put it there, or mend [secret." + name + "]");
      } else if (std::get<std::string>(secret).size() < text::Blotter::shortest) {
        note(State::warning,
             "the secret " + name + " is too short to be kept out of outputs and logs",
             "choose one of 8 bytes or more");
      }
    }
    if (!unseen.empty()) {
      return "those in files can be read; only a running stepd can look at:" + unseen;
    }
    return patient_.config.secrets.empty() ? "" : "all can be read";
  }

  std::string certificate() {
    if (patient_.config.tls.key.empty()) return {};
    const auto [context, ends_at, fault] =
        patient_.certificate
            ? *patient_.certificate
            : http::Certificate(patient_.config.tls, [](const auto&) {}).in_force();
    if (!fault.empty())
      note(State::fault, fault,
           "mend it before the next start; until then the one before is shown");
    std::string end = (ends_at < patient_.now ? "it has expired at " : "it is good until ") +
                      to_the_minute(ends_at);
    if (ends_at < patient_.now + std::chrono::days(14)) {
      note(ends_at < patient_.now ? State::fault : State::warning, end,
           "write another to " + patient_.config.tls.certificate.string());
    }
    return end;
  }

  std::string traces() {
    if (!patient_.traces_trouble.empty()) {
      note(State::warning,
           patient_.config.traces.endpoint + " takes no spans: " + patient_.traces_trouble,
           "start the collector, or mend [traces]");
    }
    return {};
  }

  std::string backup() {
    if (is_shared()) return "not checked: back up PostgreSQL with pg_dump or continuous archiving";
    std::string last =
        last_backup_ ? "the last one is of " + to_the_minute(*last_backup_) : "none has been made";
    if (last_backup_ < patient_.now - std::chrono::days(2))
      note(State::warning, last, "stepctl backup FILE");
    return last;
  }

  const Patient& patient_;
  const fs::path& folder_;
  const std::chrono::steady_clock::time_point began_ = std::chrono::steady_clock::now();
  std::string check_;
  bool is_readable_ = true;  // the store
  storage::Examined examined_;
  std::map<std::string, TenantsJob> lacking_secrets_;  // a job for each complaint
  std::map<std::string, TypeNeeded> needed_;           // by step type
  std::optional<engine::TimePoint> last_backup_;
  std::vector<http::Finding> findings_;
};

}  // namespace

std::vector<http::Finding> examine(const Patient& patient) { return Doctor(patient).findings(); }

std::optional<engine::TimePoint> last_backup(storage::AccessStore& audit) {
  const auto rows = audit.deeds({.verb = "confirm_backup", .outcome = access::outcome_done}, 1);
  return rows.empty() ? std::nullopt : std::optional(rows.front().at);
}

}  // namespace stepd::daemon
