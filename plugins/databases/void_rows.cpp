#include "plugins/databases/void_rows.hpp"

#include <chrono>

#include "plugins/databases/once_table.hpp"

namespace databases {
namespace {

constexpr std::chrono::milliseconds patience{500};  // with those that write before

}  // namespace

void VoidRows::write_all(Pool& pool, const Address& address, Group& group) {
  try {
    Session session = pool.session(address);
    session.begin();
    for (const std::string& insert : group.inserts) {
      if (session->run(insert).changed != 1) return;
    }
    require_key(session);
    session->commit();
    group.is_written = true;
  } catch (const SqlError& error) {
    if (error.trouble() != Trouble::duplicate) group.trouble = error;
  } catch (...) {  // there is no place: each call says so
    return;
  }
}

bool VoidRows::write(Pool& pool, const Address& address, const std::string& insert) {
  std::unique_lock lock{mutex_};
  auto& next = next_[address];
  if (!next) next = std::make_shared<Group>();
  const std::shared_ptr<Group> group = next;
  group->inserts.push_back(insert);
  const auto is_free = [&] { return group->is_over || !writing_.contains(address); };
  if (!is_over_.wait_for(lock, patience, is_free)) {
    const auto open = next_.find(address);  // what is being written has no place there any more
    if (open != next_.end() && open->second == group) std::erase(group->inserts, insert);
    return false;
  }
  if (!group->is_over) {
    next_.erase(address);
    writing_.insert(address);
    lock.unlock();
    write_all(pool, address, *group);
    lock.lock();
    group->is_over = true;
    writing_.erase(address);
    is_over_.notify_all();
  }
  if (group->trouble) throw SqlError{*group->trouble};
  return group->is_written;
}

}  // namespace databases
