#pragma once

#include "plugins/databases/backend.hpp"
#include "plugins/databases/void_rows.hpp"

namespace databases {

/// The tables of <stepd/once.hpp> and <stepd/outbox.hpp>, in any SQL dialect.
class SqlBackend final : public Backend {
 public:
  explicit SqlBackend(const Driver& driver) : driver_{driver} {}

  std::string definition(const Address& address) const override;
  void check_statement(const std::string& statement, const std::string& where) const override;

  bool insert(Session& session, const stepd::OnceRow& row) const override;
  void set_output(Session& session, const std::string& key, const std::string& json) const override;
  bool undo(Session& session, const std::string& key) const override;
  std::vector<OutboxRow> first_rows(Connection& connection, const Address& address,
                                    const std::string& tenant) const override;

  bool write_void(Pool& pool, const Address& address, const stepd::OnceRow& row) override;
  std::optional<StoredRow> find(Session& session, const std::string& key) const override;
  Inspection inspect(Session& session) const override;
  std::optional<std::string> end_of_batch(Session& session,
                                          const std::string& after) const override;
  std::int64_t delete_batch(Session& session, const TidyBatch& batch) const override;
  void remove_rows(Session& session, const std::vector<RowName>& rows) const override;
  [[nodiscard]] bool has_outbox(Session& session) const override;
  void require_outbox(Session& session) const override;

 private:
  const Driver& driver_;
  VoidRows void_rows_;
};

}  // namespace databases
