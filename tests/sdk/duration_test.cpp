#include <catch2/catch.hpp>
#include <chrono>
#include <stepd/plugin.hpp>

namespace {

using namespace std::chrono_literals;
using Seconds = std::chrono::duration<double>;

template <class T>
T read(const std::string& json, stepd::detail::ReadRules rules = {}) {
  return stepd::detail::JsonReader(rules).from_text<T>(json);
}

template <class T>
bool keeps(T value) {
  return read<T>(stepd::json_text(value)) == value;
}

}  // namespace

TEST_CASE("a duration has the shortest form that keeps its value") {
  CHECK(stepd::json_text(120s) == R"("2m")");
  CHECK(stepd::json_text(Seconds(0.1)) == R"("100ms")");
  CHECK(stepd::json_text(-40ms) == R"("-40ms")");
  CHECK(stepd::json_text(500ns) == R"("500ns")");
  CHECK(stepd::json_text(Seconds(1.0 / 48000)) == R"("0.000020833333333333333s")");
}

TEST_CASE("durations of any period read back as they were") {
  for (int number = -499; number < 500; number += 2) {
    CAPTURE(number);
    CHECK(keeps(Seconds(1.0 / number)));
    CHECK(keeps(std::chrono::duration<float, std::milli>(1.0F / static_cast<float>(number))));
    CHECK(keeps(std::chrono::duration<int, std::ratio<1, 44100>>(number)));
    CHECK(keeps(number * 1'000'000'000'000'001ns));
  }
  CHECK(keeps(std::chrono::nanoseconds::max()));
  CHECK(keeps(std::chrono::milliseconds::max()));
}

TEST_CASE("a duration that its type cannot hold is refused") {
  using Small = std::chrono::duration<std::uint8_t>;
  CHECK(read<std::chrono::milliseconds>(R"("1.1s")") == 1100ms);
  CHECK_THROWS_WITH(read<Small>(R"("1.5s")"), Catch::Contains("is finer"));
  CHECK_THROWS_WITH(read<Small>(R"("5m")"), Catch::Contains("outside the range"));
  CHECK_THROWS_WITH(read<Small>(R"("-1s")"), Catch::Contains("outside the range"));
  CHECK_THROWS_WITH(read<Seconds>(R"("-1s")", stepd::detail::rules_of_configuration),
                    Catch::Contains("must be a duration"));
  CHECK_THROWS_WITH(stepd::json_text(Seconds(HUGE_VAL)), Catch::Contains("finite"));
}
