#include "tests/fuzz/fuzz_target.hpp"

// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer prescribes the name
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  stepd::fuzz::check_input({reinterpret_cast<const char*>(data), size});
  return 0;
}
