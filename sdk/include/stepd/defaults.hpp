#pragma once

#include <stepd/member_texts.hpp>
#include <string>

namespace stepd::detail {

// json_writer.hpp defines this function, and includes this file through the reader.
template <class T>
[[nodiscard]] std::string json_text_of(const T& value);

/// What absent members of a step type's arguments are taken to be.
class Defaults : public MemberTexts {
 public:
  template <DescribedStruct Owner, class Member>
  void declare(Member Owner::*pointer, const Member& value) {
    add(pointer, json_text_of(value));
  }

  /// Declares the initial value of each member as its default.
  template <class T, class... Member>
  void declare_initial(boost::mp11::mp_list<Member...>) {
    [[maybe_unused]] const T initial{};
    (add({&type_key<OwnerOf<Member>>, Member::name, json_text_of(initial.*Member::pointer)}), ...);
  }
};

}  // namespace stepd::detail
