#pragma once

#include <stepd/described.hpp>
#include <stepd/separate_compilation.hpp>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace stepd::detail {

/// This table holds a text for some members of described structs.
class MemberTexts {
 public:
  MemberTexts();
  MemberTexts(const MemberTexts&);
  ~MemberTexts();

  /// Returns the last text that was added for the member, or null. `owner` is the type_key of the
  /// struct that declares it.
  [[nodiscard]] const std::string* find(const char* owner, std::string_view member) const;

 protected:
  template <DescribedStruct Owner, class Member>
  void add(Member Owner::*pointer, std::string_view text) {
    boost::mp11::mp_for_each<Members<Owner>>([&](auto member) {
      if constexpr (std::is_same_v<std::remove_cv_t<decltype(member.pointer)>, Member Owner::*>) {
        if (member.pointer == pointer) add({&type_key<Owner>, member.name, std::string(text)});
      }
    });
  }

  struct Row {
    const char* owner;
    std::string_view member;
    std::string text;
  };
  void add(Row row);

 private:
  std::vector<Row> rows_;
};

#if STEPD_DEFINITIONS

STEPD_INLINE MemberTexts::MemberTexts() = default;
STEPD_INLINE MemberTexts::MemberTexts(const MemberTexts&) = default;
STEPD_INLINE MemberTexts::~MemberTexts() = default;

STEPD_INLINE void MemberTexts::add(Row row) { rows_.push_back(std::move(row)); }

STEPD_INLINE const std::string* MemberTexts::find(const char* owner,
                                                  std::string_view member) const {
  const std::string* found = nullptr;
  for (const Row& row : rows_) {
    if (row.owner == owner && row.member == member) found = &row.text;
  }
  return found;
}

#endif

}  // namespace stepd::detail
