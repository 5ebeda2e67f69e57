#include <catch2/catch.hpp>
#include <string>

#include "model/codec_bytes.hpp"

TEST_CASE("a writer keeps its bytes as it grows and is empty once they are taken") {
  stepd::engine::codec::Writer writer;
  for (std::size_t size = 0; size < 1000; ++size) {
    const std::string written(size, static_cast<char>(size));
    writer(written, size, written);
    const std::string bytes = writer.take();

    stepd::engine::codec::Reader reader("test", bytes);
    std::string first;
    std::size_t number = 0;
    std::string last;
    reader(first, number, last);
    reader.end();
    REQUIRE((first == written && number == size && last == written));
  }
}
