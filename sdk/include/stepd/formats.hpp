#pragma once

#include <stepd/member_texts.hpp>
#include <string>

namespace stepd::detail {

/// The `format` of texts in a step type's arguments, for their schema alone.
class Formats : public MemberTexts {
 public:
  template <DescribedStruct Owner>
  void declare(std::string Owner::*pointer, std::string_view format) {
    add(pointer, format);
  }
};

}  // namespace stepd::detail
