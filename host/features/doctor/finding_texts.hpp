#pragma once

#include <map>
#include <string>
#include <string_view>

#include "host/features/doctor/upkeep.hpp"

namespace stepd::daemon {

/// A kind of finding of the doctor (X39). Each `{name}` in its texts stands for a value. The
/// dashboard translates them by code, in words_zh_doctor.js.
struct FindingText {
  std::string_view code;
  http::Finding::State state;
  std::string_view fact;
  std::string_view remedy{};
};

using FindingValues = std::map<std::string, std::string>;

[[nodiscard]] http::Finding finding_of(std::string check, const FindingText& text,
                                       FindingValues values = {});

/// Formats a time for a finding, such as "2030-12-31 08:00 UTC".
[[nodiscard]] std::string to_the_minute(engine::TimePoint time);

namespace found {

using enum http::Finding::State;

inline constexpr FindingText check_failed{"check_failed", fault, "{error}"};

inline constexpr FindingText store_intact{
    "store_intact", ok, "the store is intact; the journals of {jobs} unsettled jobs are readable"};
inline constexpr FindingText journals_readable{
    "journals_readable", ok, "the journals of {jobs} unsettled jobs are readable"};
inline constexpr FindingText records_intact{"records_intact", ok,
                                            "no record fails its checksum; {jobs} jobs were read"};
inline constexpr FindingText record_damaged{"record_damaged", fault, "{error}", "{remedy}"};
inline constexpr FindingText more_records_damaged{"more_records_damaged", fault,
                                                  "{count} more records are damaged",
                                                  "check the disk, and restore a backup"};
inline constexpr FindingText commits_missing{
    "commits_missing", fault,
    "the last {count} acknowledged commits are missing from the store, noticed at {time}",
    "check the disk, and submit the jobs of that time again with their keys; this finding ends "
    "after 7 days"};
inline constexpr FindingText retention_known{"retention_known", ok, "the store keeps {periods}"};
inline constexpr FindingText retention_unknown{
    "retention_unknown", warning,
    "the upgrade found records older than the default of {keys}, so none of these kinds is deleted",
    "state these keys in the configuration and restart stepd"};
inline constexpr FindingText retention_overruled{
    "retention_overruled", warning,
    "this host states {key} = {stated}, but the store keeps {kept}, which another host has stated",
    "remove the key here, or restart this host once no running host states a longer time"};
inline constexpr FindingText files_shared{"files_shared", ok,
                                          "the files folder {folder} is shared with {hosts}"};
inline constexpr FindingText files_not_shared{
    "files_not_shared", warning,
    "the files folder {folder} is not shared with {hosts}, so a job that moves loses its files",
    "mount one folder on all hosts and set files to it; an erasure needs that too"};
inline constexpr FindingText store_restored{
    "store_restored", warning, "the store was restored, copied or failed over at {time}",
    "if that lost records, repeated work may have new idempotency keys, so compare the jobs of "
    "that time with the records of your services; this finding ends after 7 days"};
inline constexpr FindingText store_not_writable{"store_not_writable", fault, "{error}"};
inline constexpr FindingText store_damaged{
    "store_damaged", fault, "{error}",
    "stop stepd, keep the state folder, and restore a backup into a new one: stepd --restore FILE"};
inline constexpr FindingText shared_store_damaged{"shared_store_damaged", fault, "{error}",
                                                  "restore the database from a backup"};
inline constexpr FindingText audit_absent{"audit_absent", ok, "there is no audit log yet"};
inline constexpr FindingText audit_intact{"audit_intact", ok,
                                          "the hash chain of {rows} rows is intact"};
inline constexpr FindingText audit_altered{
    "audit_altered", fault, "{error}",
    "find out who can write to {place}, and compare it with a backup"};
inline constexpr FindingText audit_damaged{
    "audit_damaged", fault, "{error}",
    "stop stepd and move access.db away; stepd then creates a new one, without tokens"};

inline constexpr FindingText disk_ready{"disk_ready", ok, "{free} are free; a sync takes {sync}"};
inline constexpr FindingText disk_is_memory{
    "disk_is_memory", warning, "the state folder is in memory (tmpfs), so a reboot loses all jobs",
    "move the state folder to a local disk"};
inline constexpr FindingText disk_is_nfs{
    "disk_is_nfs", fault, "the state folder is on NFS, whose locks are unsafe for SQLite",
    "move the state folder to a local disk"};
inline constexpr FindingText disk_nearly_full{"disk_nearly_full", warning, "only {free} are free",
                                              "free at least {wanted}, or shorten [retention]"};
inline constexpr FindingText disk_reserve_used{
    "disk_reserve_used", warning, "the disk is full, and {left} of the reserve are left",
    "make room, delete settled jobs (stepctl job delete) or shorten [retention]"};
inline constexpr FindingText disk_space_kept{
    "disk_space_kept", warning,
    "{unused} of stepd.db are unused, and a file from an older stepd cannot shrink by itself",
    "new jobs reuse that space; to return it, stop stepd and run stepd --compact once"};
inline constexpr FindingText disk_slow{"disk_slow", warning,
                                       "a sync takes {sync}, and each step waits for one",
                                       "check what else uses the disk"};
inline constexpr FindingText disk_failed{"disk_failed", fault, "{error}",
                                         "free some space, or check the disk (dmesg)"};
inline constexpr FindingText clock_plausible{"clock_plausible", ok,
                                             "it is {now}, and no job is dated in the future"};
inline constexpr FindingText clock_before_jobs{
    "clock_before_jobs", fault, "it is {now}, but the newest job is dated {newest}",
    "the clock is slow, or was fast: synchronize it with NTP (timedatectl)"};
inline constexpr FindingText folders_private{"folders_private", ok,
                                             "no other user can read the jobs or add a plugin"};
inline constexpr FindingText path_writable{
    "path_writable", warning, "other users can write to {path}", "chmod {mode} {path}"};
inline constexpr FindingText path_readable{"path_readable", warning, "other users can open {path}",
                                           "chmod {mode} {path}"};
inline constexpr FindingText plugins_folder_missing{"plugins_folder_missing", warning,
                                                    "the plugins folder {path} does not exist",
                                                    "create it, or configure another"};

inline constexpr FindingText plugins_loaded{"plugins_loaded", ok, "{count} loaded, none refused"};
inline constexpr FindingText plugins_absent{"plugins_absent", warning, "no plugin is loaded",
                                            "copy one into the plugins folder"};
inline constexpr FindingText plugin_refused{"plugin_refused", fault, "{error}",
                                            "see: stepctl plugin list"};
inline constexpr FindingText plugin_warning{"plugin_warning", warning, "{warning}",
                                            "see: stepctl plugin list"};
inline constexpr FindingText plugin_withdrawn{
    "plugin_withdrawn", warning, "{plugin} {version} is withdrawn: it only undoes and cleans up",
    "see: stepctl plugin list"};
inline constexpr FindingText table_without_plugin{
    "table_without_plugin", warning, "no loaded plugin uses the configuration table [{table}]",
    "correct the table's name, or install the plugin"};
inline constexpr FindingText step_type_crashed{
    "step_type_crashed", warning,
    "jobs are parked because the step type {type} crashed (tenant {tenant})",
    "install a corrected build of its plugin, or retry or cancel them; for example, see: stepctl "
    "--tenant {tenant} job why {job}"};
inline constexpr FindingText step_type_missing{
    "step_type_missing", warning, "jobs wait for the step type {type} (tenant {tenant})",
    "install a plugin that offers it, start its worker or step server, or cancel them; for "
    "example, see: stepctl --tenant {tenant} job why {job}"};
inline constexpr FindingText definition_not_granted{
    "definition_not_granted", warning, "the {kind} {name} cannot run: {error}",
    "reload the configuration after that change; then retry the jobs that have parked"};
inline constexpr FindingText worker_missing{
    "worker_missing", warning,
    "jobs wait for a worker with the step type {needs} (tenant {tenant})",
    "start or resume a worker that can run them, or cancel them; see: stepctl worker list, and "
    "stepctl --tenant {tenant} job why {job}"};
inline constexpr FindingText slots_held{
    "slots_held", warning,
    "calls ({calls}) without a sign of life for {duration} hold every slot of this host, and other "
    "work waits; most are of {type}",
    "if they hang, cancel their jobs and give the step a timeout; if they work, let them send "
    "heartbeats, or raise call_slots; see: stepctl job list --with-bodies --state running --step "
    "{type}"};
inline constexpr FindingText worker_resting{
    "worker_resting", warning, "worker {worker} keeps failing {type}, and gets only trial calls",
    "repair or drain it; its next success ends this; its failed jobs are in: stepctl worker list"};
inline constexpr FindingText worker_awaited{
    "worker_awaited", warning,
    "worker {worker} is out of reach, and its calls ({calls}) wait until {until}",
    "if it is dead, end the wait: stepctl worker bury {worker}"};
inline constexpr FindingText unknown_workers_awaited{
    "unknown_workers_awaited", warning,
    "workers have not returned since their host ended, and their calls ({calls}) wait until "
    "{until}",
    "if all workers that stepctl worker list lacks are dead, end the wait: stepctl worker bury "
    "unknown"};
inline constexpr FindingText worker_refuses_plugin{
    "worker_refuses_plugin", warning, "worker {worker} refuses {file}: {reason}",
    "replace or remove the file; an earlier build of it keeps serving; see: stepctl worker list"};
inline constexpr FindingText step_type_incompatible{
    "step_type_incompatible", warning, "jobs wait for the step type {type} (tenant {tenant})",
    "the loaded build cannot run them: install one that can, or cancel them; for example, see: "
    "stepctl --tenant {tenant} job why {job}"};

inline constexpr FindingText connections_unchecked{
    "connections_unchecked", ok, "not checked: only a running stepd connects to them"};
inline constexpr FindingText broker_ready{"broker_ready", ok,
                                          "{name} (tenant {tenant}): connected as {client}"};
inline constexpr FindingText database_ready{"database_ready", ok,
                                            "{name} (tenant {tenant}): {server}, tables ready"};
inline constexpr FindingText database_read_only{"database_read_only", ok,
                                                "{name} (tenant {tenant}): {server}, read-only"};
inline constexpr FindingText database_without_tenants{
    "database_without_tenants", ok,
    "{name} (tenant {tenant}): not checked, because it lists no tenants"};
inline constexpr FindingText database_of_workers{
    "database_of_workers", ok,
    "{name}: not checked, because it has no address; the step {driver}.committed answers for it"};
inline constexpr FindingText driver_elsewhere{
    "driver_elsewhere", ok,
    "{name} (tenant {tenant}): not checked, because only other hosts have the plugin {driver}"};
inline constexpr FindingText driver_outdated{
    "driver_outdated", warning,
    "{name} (tenant {tenant}): not checked, because its plugin has no step {type}",
    "upgrade the plugin {driver}"};
inline constexpr FindingText driver_missing{
    "driver_missing", fault, "{name} (tenant {tenant}): the plugin {driver} is not loaded",
    "copy it into the plugins folder, or correct the driver in {section}"};
inline constexpr FindingText connection_silent{
    "connection_silent", fault, "{name} (tenant {tenant}): no answer within {seconds} s",
    "check the server and {section}"};
inline constexpr FindingText connection_busy{
    "connection_busy", warning, "{name} (tenant {tenant}): not checked: {error}",
    "run the doctor again; if that does not help, check the server and {section}"};
inline constexpr FindingText connection_not_reached{
    "connection_not_reached", warning, "{name} (tenant {tenant}): not checked in time",
    "fix the slow servers, and run the doctor again"};
inline constexpr FindingText connection_failed{"connection_failed", fault,
                                               "{name} (tenant {tenant}): {error}",
                                               "check the server and {section}"};
inline constexpr FindingText barrier_table_missing{
    "barrier_table_missing", warning, "{name} (tenant {tenant}): {error}",
    "create it before you use transactions; the outbox does not need it"};
inline constexpr FindingText reading_job_paused{
    "reading_job_paused", warning,
    "{name} (tenant {tenant}): job {job}, which reads {source}, is paused",
    "stepctl --tenant {tenant} job resume {job}"};
inline constexpr FindingText reading_job_fails{
    "reading_job_fails", fault,
    "{name} (tenant {tenant}): job {job}, which reads {source}, fails: {error}",
    "fix the cause, then see: stepctl --tenant {tenant} job why {job}"};
inline constexpr FindingText outbox_unread{
    "outbox_unread", warning,
    "{name} (tenant {tenant}): the rows of its outbox lie unread: {error}",
    "start the stepd that is to read them; state outbox = true only if this one is to take its "
    "place"};
inline constexpr FindingText source_waits{
    "source_waits", warning,
    "{name} (tenant {tenant}): {source} is not read until something subscribes to {type}",
    "apply its subscription, or see: stepctl --tenant {tenant} subscription list"};
inline constexpr FindingText records_lost{
    "records_lost", warning,
    "{name} (tenant {tenant}): records of {source} were lost before stepd read them",
    "recover them, then discard the dead letters that this lists: "
    "stepctl --tenant {tenant} message dead --error records_lost"};
inline constexpr FindingText webhook_refusing{
    "webhook_refusing", warning,
    "webhook {name} refused its last delivery: {outcome} (tenant {tenant})",
    "correct the sender or the webhook; see: stepctl --tenant {tenant} webhook show {name}"};

inline constexpr FindingText secrets_readable{"secrets_readable", ok, "all secrets are readable"};
inline constexpr FindingText secrets_partly_checked{
    "secrets_partly_checked", ok,
    "the secrets in files are readable; only a running stepd can check: {names}"};
inline constexpr FindingText secret_unreadable{"secret_unreadable", fault, "stepd {error}",
                                               "provide the secret, or correct [secret.{name}]"};
inline constexpr FindingText connection_secret_unreadable{
    "connection_secret_unreadable", fault, "stepd {error}", "provide the file, or correct {key}"};
inline constexpr FindingText secret_too_short{
    "secret_too_short", warning, "the secret {name} is too short to be masked in outputs and logs",
    "choose one of 8 bytes or more"};
inline constexpr FindingText secret_awaited{"secret_awaited", warning,
                                            "job {job} waits (tenant {tenant}): {error}",
                                            "provide the secret, or cancel the job; to list such "
                                            "jobs: stepctl job list --attention --all-tenants"};
inline constexpr FindingText credential_refused{
    "credential_refused", fault, "{file} {error}",
    "correct it before the next start; until then, stepd uses its previous value"};
inline constexpr FindingText token_expiring{
    "token_expiring", warning, "the token {name} ({id}) expires at {end}",
    "add a token of that name, write it to its users' files, and then: stepctl token revoke {id}"};
inline constexpr FindingText token_expired{
    "token_expired", warning, "the token {name} ({id}) expired at {end}",
    "add a token of that name, write it to its users' files, and then: stepctl token revoke {id}"};
inline constexpr FindingText client_certificate_expiring{
    "client_certificate_expiring", warning,
    "the client certificate {file} is not valid after {end}", "write a new certificate to {file}"};
inline constexpr FindingText certificate_valid{"certificate_valid", ok,
                                               "the certificate is valid until {end}"};
inline constexpr FindingText certificate_expiring{"certificate_expiring", warning,
                                                  "the certificate expires at {end}",
                                                  "write a new certificate to {file}"};
inline constexpr FindingText certificate_expired{"certificate_expired", fault,
                                                 "the certificate expired at {end}",
                                                 "write a new certificate to {file}"};
inline constexpr FindingText certificate_refused{
    "certificate_refused", fault, "{error}",
    "correct it before the next start; until then, stepd serves the previous certificate"};
inline constexpr FindingText sso_ready{"sso_ready", ok,
                                       "single sign-on maps {groups} groups and {users} users"};
inline constexpr FindingText sso_maps_nobody{"sso_maps_nobody", warning,
                                             "single sign-on gives nobody a role",
                                             "add [sso.groups] or [sso.users], and reload"};
inline constexpr FindingText traces_refused{"traces_refused", warning,
                                            "{endpoint} accepts no spans: {error}",
                                            "start the collector, or correct [traces]"};
inline constexpr FindingText backup_recent{"backup_recent", ok,
                                           "the last backup was made at {time}"};
inline constexpr FindingText backup_old{"backup_old", warning, "the last backup was made at {time}",
                                        "stepctl backup FILE"};
inline constexpr FindingText backup_overdue{
    "backup_overdue", warning, "a backup is due every {every}, but the last was made at {time}",
    "check the timer or the container that makes them; to stop expecting them, make one with "
    "stepctl backup --every 0s FILE"};
inline constexpr FindingText backup_damaged{
    "backup_damaged", warning, "the last backup has damaged records ({count})",
    "keep the earlier backups, repair what stepctl doctor --deep names, and make a new one"};
inline constexpr FindingText backup_absent{"backup_absent", warning, "no backup has been made",
                                           "stepctl backup FILE"};
inline constexpr FindingText backup_unchecked{
    "backup_unchecked", ok, "not checked: back up PostgreSQL with pg_dump or continuous archiving"};

inline constexpr FindingText postgresql_ready{
    "postgresql_ready", ok,
    "{server} syncs its commits; a round trip takes {round_trip}; no old snapshot blocks vacuum"};
inline constexpr FindingText postgresql_empty{"postgresql_empty", warning,
                                              "{server} holds no store yet", "start a host on it"};
inline constexpr FindingText postgresql_older{
    "postgresql_older", warning,
    "{server} holds a store of schema version {version}, whose jobs this stepd reads only after it "
    "has migrated them",
    "make a backup, stop all hosts of the older version, and start this one"};
inline constexpr FindingText postgresql_unreachable{
    "postgresql_unreachable", fault, "{error}",
    "check the server, and the URL in [store] or --store"};
inline constexpr FindingText snapshot_old{
    "snapshot_old", warning,
    "the snapshot of process {process} ({application}) is {transactions} transactions old and "
    "blocks vacuum",
    "let its transaction end, or call pg_terminate_backend({process})"};
inline constexpr FindingText replica_snapshot_old{
    "replica_snapshot_old", warning,
    "the snapshot of the replica or slot {name} is {transactions} transactions old and blocks "
    "vacuum",
    "end the long query on that replica or turn its hot_standby_feedback off; if the replica is "
    "gone, call pg_drop_replication_slot('{name}')"};
inline constexpr FindingText prepared_transaction_old{
    "prepared_transaction_old", warning,
    "the prepared transaction {name} is {transactions} transactions old and blocks vacuum",
    "have its coordinator commit it or roll it back (see pg_prepared_xacts)"};
inline constexpr FindingText clocks_agree{"clocks_agree", ok,
                                          "this machine's clock agrees with the database's"};
inline constexpr FindingText clock_ahead{
    "clock_ahead", warning,
    "this machine's clock is {span} ahead of the database's, by which jobs are timed",
    "synchronize both with NTP (timedatectl)"};
inline constexpr FindingText clock_behind{
    "clock_behind", warning,
    "this machine's clock is {span} behind the database's, by which jobs are timed",
    "synchronize both with NTP (timedatectl)"};
inline constexpr FindingText hosts_absent{"hosts_absent", ok, "no host is running"};
inline constexpr FindingText hosts_agree{"hosts_agree", ok,
                                         "{count} running; their shared settings agree"};
inline constexpr FindingText hosts_idle{"hosts_idle", warning,
                                        "no host takes jobs: all are draining or silent",
                                        "start one, or: stepctl host resume NAME"};
inline constexpr FindingText host_silent{
    "host_silent", warning, "host {host} has been silent for {span}",
    "its jobs continue when a running host has buried it; see: stepctl host list"};
inline constexpr FindingText host_cannot_write{
    "host_cannot_write", fault, "host {host} cannot use the database: {error}",
    "its jobs continue on another host if one can write; check its log and its store URL"};
inline constexpr FindingText host_version_differs{
    "host_version_differs", warning,
    "host {host} runs stepd {version}, and this is {own}; their settings are not compared",
    "finish the upgrade"};
inline constexpr FindingText host_settings_differ{
    "host_settings_differ", warning,
    "host {host} differs from this configuration in [limits], [retry], [audit], "
    "[database], [broker] or [secret]",
    "compare the output of `stepd --check-config`, and reload or restart the host that is wrong"};
inline constexpr FindingText host_types_unreadable{
    "host_types_unreadable", warning, "the step types of host {host} cannot be read: {error}",
    "finish the upgrade, or restart that host"};
inline constexpr FindingText step_type_clash{
    "step_type_clash", fault,
    "the step type {type} comes from plugin {plugin} on host {host} and from plugin {other_plugin} "
    "on host {other_host}",
    "remove one of the two plugins"};

}  // namespace found
}  // namespace stepd::daemon
