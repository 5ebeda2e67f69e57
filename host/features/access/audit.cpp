#include "host/features/access/audit.hpp"

#include <boost/pfr/core.hpp>

#include "base/encoding/utf8.hpp"
#include "base/json/json_cursor.hpp"
#include "base/time/instant.hpp"
#include "host/features/access/secret_text.hpp"
#include "storage/store.hpp"

namespace stepd::access {
namespace {

/// Of the row's columns in their order, each as a netstring.
std::string hash_of_row(const storage::AuditRow& row) {
  std::string all;
  const auto add = [&all](const std::string& text) {
    all += std::to_string(text.size()) + ':' + text + ',';
  };
  add(std::to_string(row.number));
  add(std::to_string(row.at.time_since_epoch().count()));
  boost::pfr::for_each_field(row.deed, add);
  add(std::to_string(row.answers));
  add(row.previous);
  return hash_of(all);
}

void cut_short(Deed& deed, std::size_t bytes_max) {
  boost::pfr::for_each_field(deed,
                             [=](std::string& said) { said = text::readable(said, bytes_max); });
}

}  // namespace

Audit::Audit(storage::AccessStore& store, const runtime::Clock& clock, Report report)
    : store_(store), clock_(clock), report_(std::move(report)) {}

std::int64_t Audit::append(std::int64_t answers, Deed deed) {
  cut_short(deed, 4096);
  const std::scoped_lock lock(mutex_);
  storage::SharedAccess* const shared = store_.shared();
  storage::AuditRow row{.deed = std::move(deed), .answers = answers};
  // A try fails only because another host's has succeeded.
  constexpr int tries_max = 1000;
  for (int tries = 0; tries < tries_max; ++tries) {
    storage::AuditRow last = store_.last().value_or(storage::AuditRow{});
    row.number = last.number + 1;
    row.at = clock_.now().wall;
    row.previous = std::move(last.hash);
    row.hash = hash_of_row(row);
    if (shared == nullptr) store_.append(row);
    if (shared == nullptr || shared->try_append(row)) return row.number;
  }
  throw storage::StoreError(storage::StoreError::Kind::away,
                            "other hosts keep the audit log busy; try again");
}

std::int64_t Audit::announce(Deed deed) { return append(0, std::move(deed)); }

void Audit::conclude(std::int64_t announced, Deed result) {
  const std::string fields =
      " actor=" + text::in_quotes(result.actor) + " verb=" + text::in_quotes(result.verb) +
      " object=" + text::in_quotes(result.object) + " outcome=" + text::in_quotes(result.outcome);
  try {
    append(announced, std::move(result));
  } catch (const storage::StoreError& error) {
    report_("not in the audit" + fields + " reason=" + text::in_quotes(error.what()));
  }
}

void Audit::note_refusal(Deed deed) {
  constexpr std::size_t a_minute_max = 100;
  ++refused_;
  cut_short(deed, 200);
  const std::size_t count = refusals_.add(deed.actor, clock_.steady());
  if (count == a_minute_max + 1) {
    report_("further refusals of this minute are not in the audit actor=" +
            text::in_quotes(deed.actor));
  }
  if (count <= a_minute_max) note(std::move(deed));
}

ChainVerdict verify_chain(storage::AccessStore& store, std::string_view known_head) {
  ChainVerdict verdict;
  bool has_head = known_head.empty();
  for (auto rows = store.rows(0, 1000); !rows.empty();
       rows = store.rows(rows.back().number, 1000)) {
    for (const storage::AuditRow& row : rows) {
      const bool follows = verdict.rows == 0 || row.previous == verdict.head;
      if (!follows || row.hash != hash_of_row(row)) {
        verdict.fault = "row " + std::to_string(row.number) + " of " + text::to_text(row.at) +
                        (follows ? " has been changed" : " does not follow the row before it");
        return verdict;
      }
      if (verdict.rows++ == 0) verdict.since = row.at;
      verdict.head = row.hash;
      has_head = has_head || row.hash == known_head;
    }
  }
  if (!has_head) {
    verdict.fault = "no row has the hash " + std::string(known_head) +
                    ": the audit was cut off, written anew or restored from a backup, or that row "
                    "has outlived its retention";
  }
  return verdict;
}

}  // namespace stepd::access
