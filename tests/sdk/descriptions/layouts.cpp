// A description is refused if and only if it leaves out a member. GCC and Clang find that out by
// different means, so both compile this program. A forgotten bool always fits into padding.
#include <array>
#include <cstdio>
#include <optional>
#include <stepd/members.hpp>
#include <string>

namespace layouts {

struct Base {
  std::string text;
  char letter = 0;
};
BOOST_DESCRIBE_STRUCT(Base, (), (text, letter))

struct Tag {};
struct Shape {
  virtual ~Shape() = default;
};
struct Named {
  virtual ~Named() = default;
};

struct Derived : Base {
  std::optional<int> count;
};
BOOST_DESCRIBE_STRUCT(Derived, (Base), (count))
struct ForgetsFlag : Base {
  bool one = false, forgotten = false;
};
BOOST_DESCRIBE_STRUCT(ForgetsFlag, (Base), (one))
struct ForgetsBase : Base {
  int count = 0;
};
BOOST_DESCRIBE_STRUCT(ForgetsBase, (), (count))
struct Flattened : Base {
  int count = 0;
};
BOOST_DESCRIBE_STRUCT(Flattened, (), (text, letter, count))
struct ForgetsInherited : Base {
  int count = 0;
};
BOOST_DESCRIBE_STRUCT(ForgetsInherited, (), (text, count))
struct Hides : Base {
  int letter = 0;
};
BOOST_DESCRIBE_STRUCT(Hides, (Base), (letter))
struct NamesTwice {
  int x = 0, y = 0;
};
BOOST_DESCRIBE_STRUCT(NamesTwice, (), (x, x))

struct Tagged : Tag, Base {
  bool one = false;
};
BOOST_DESCRIBE_STRUCT(Tagged, (Base), (one))
struct TaggedForgets : Tag, Base {
  bool one = false, forgotten = false;
};
BOOST_DESCRIBE_STRUCT(TaggedForgets, (Base), (one))

struct Aligned : Base {
  Aligned() : count(1) {}
  alignas(64) int count;
};
BOOST_DESCRIBE_STRUCT(Aligned, (Base), (count))
struct ForgetsInTail : Aligned {
  ForgetsInTail() : forgotten(true) {}
  bool forgotten;
};
BOOST_DESCRIBE_STRUCT(ForgetsInTail, (Aligned), ())

class Private : Tag, public Shape, public Named {
  bool first_ = false;
  int : 3;
  std::array<Base, 2> inner_;
  long double number_ = 0;
  BOOST_DESCRIBE_CLASS(Private, (), (), (), (first_, inner_, number_))
};
class ForgetsPrivate : public Shape, public Named {
  bool first_ = false;
  [[maybe_unused]] bool forgotten_ = false;
  BOOST_DESCRIBE_CLASS(ForgetsPrivate, (), (), (), (first_))
};
class ForgetsBit {
  bool first_ = false;
  [[maybe_unused]] bool forgotten_ : 1 = false;
  BOOST_DESCRIBE_CLASS(ForgetsBit, (), (), (), (first_))
};
struct Virtual : virtual Base {
  int count = 0;
};
BOOST_DESCRIBE_STRUCT(Virtual, (Base), (count))

using stepd::detail::Coverage;

/// Returns 1, and names the type, if the SDK's verdict is the wrong one.
template <class T>
int faults_of(bool is_whole) {
  bool is_accepted = stepd::detail::coverage_of<T>() != Coverage::partial;
  try {
    stepd::detail::require_whole_description(T());
  } catch (const std::logic_error&) {
    is_accepted = false;
  }
  if (is_accepted == is_whole) return 0;
  std::printf("%s is %s\n", typeid(T).name(), is_accepted ? "accepted" : "refused");
  return 1;
}

template <class... T>
int faults_among(bool are_whole) {
  return (faults_of<T>(are_whole) + ...);
}

static_assert(stepd::detail::coverage_of<ForgetsFlag>() == Coverage::partial);

}  // namespace layouts

int main() {
  using namespace layouts;
  return faults_among<Base, Derived, Flattened, Tagged, Aligned, Private, Virtual>(true) +
         faults_among<ForgetsFlag, ForgetsBase, ForgetsInherited, Hides, NamesTwice, TaggedForgets,
                      ForgetsInTail, ForgetsPrivate, ForgetsBit>(false);
}
