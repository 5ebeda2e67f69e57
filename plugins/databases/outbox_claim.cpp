#include "plugins/databases/outbox_claim.hpp"

#include <optional>
#include <utility>

#include "plugins/databases/once_table.hpp"

namespace databases {
namespace {

struct Claiming {
  std::string database;
  std::string installation;
  std::optional<std::string> unread_row{};  // The host has seen this row lie first for a while.
};
BOOST_DESCRIBE_STRUCT(Claiming, (), (database, installation, unread_row))

struct Claim {
  bool is_ours = false;
  bool is_taken = false;    // Another installation has claimed the outbox.
  std::string first_row{};  // It is empty if the outbox is empty, missing or ours.
};
BOOST_DESCRIBE_STRUCT(Claim, (), (is_ours, is_taken, first_row))

/// Claims are numbered and only added, because stepd's user may lack the right to update a row.
/// Each is two rows: its number, which only one installation can take, and that with the name.
[[nodiscard]] std::string key_of_claim(int number) { return "outbox/" + std::to_string(number); }

[[nodiscard]] int claim_count(const Backend& backend, Session& session) try {
  int count = 0;
  while (backend.find(session, key_of_claim(count + 1))) ++count;
  return count;
} catch (const SqlError& error) {
  if (error.trouble() != Trouble::no_table) throw;
  session->roll_back();
  return 0;  // The attempt to claim reports the missing table.
}

void add_claim(const Backend& backend, Session& session, const stepd::Context& context,
               const std::string& installation) {
  const std::string key = key_of_claim(claim_count(backend, session) + 1);
  const std::string named_key = key + "/" + installation;
  stepd::OnceRow row = row_of(context, "done");
  session.begin();
  for (const std::string& each : {key, named_key}) {
    row.execute_key = each;
    if (backend.insert(session, row)) continue;
    session->roll_back();
    throw Complaint{"table_not_ready",
                    problem_of(backend.inspect(session), session.address().name)};
  }
  session->commit();
}

[[nodiscard]] Claim claim(Databases& databases, stepd::Context& context, const Claiming& asked) {
  const Backend& backend = *databases.backend;
  const Address address = address_of(databases.settings, context, asked.database);
  if (!address.outbox && !address.may_claim) throw no_outbox(address);
  Session session = databases.pool.session(address);
  if (!backend.has_outbox(session)) return {};
  // An outbox that is stated needs no table `stepd_once`.
  if (address.outbox && backend.inspect(session).standing != Standing::ready) return {};
  if (has_claimed(backend, session, asked.installation)) return {.is_ours = true};
  if (!address.outbox) {
    session.begin_reading();
    const auto rows = backend.first_rows(*session, address, std::string{context.facts().tenant()});
    session->roll_back();
    const Claim found{.is_taken = claim_count(backend, session) != 0,
                      .first_row = rows.empty() ? "" : rows[0].label + " " + rows[0].message_id};
    if (found.is_taken || rows.empty() || found.first_row != asked.unread_row) return found;
  }
  add_claim(backend, session, context, asked.installation);
  return {.is_ours = true};
}

class ClaimOutbox : public stepd::Step<Claiming, Claim> {
 public:
  explicit ClaimOutbox(SharedDatabases databases) : databases_{std::move(databases)} {}

  Claim execute(stepd::Context& context, const Claiming& asked) try {
    return claim(*databases_, context, asked);
  } catch (const SqlError& error) {
    const Complaint complaint = complaint_of(error, asked.database);
    throw stepd::Refused{complaint.code, complaint.message};
  } catch (const Complaint& complaint) {
    throw stepd::Refused{complaint.code, complaint.message};
  }

 private:
  SharedDatabases databases_;
};

}  // namespace

Complaint no_outbox(const Address& address) {
  return {"no_outbox",
          "the configuration says of the database " + address.name + " that it has no outbox"};
}

bool has_claimed(const Backend& backend, Session& session, const std::string& installation) {
  const int last = claim_count(backend, session);
  return last != 0 && backend.find(session, key_of_claim(last) + "/" + installation);
}

void describe_claim(stepd::Plugin& plugin, const SharedDatabases& databases) {
  plugin.step<ClaimOutbox>(std::string{databases->pool.driver().plugin} + ".claim", databases)
      .title("Claim an outbox that nobody reads")
      .description("stepd calls it by itself, and records no job.")
      .retry({.attempts_max = 1})
      .timeout(std::chrono::minutes{1});
}

}  // namespace databases
