#include "plugins/dtm/content_coding.hpp"

#include <Poco/String.h>
#include <zlib.h>

#include <array>
#include <memory>

namespace dtm {

std::optional<std::string> decompressed(std::string body, const std::string& coding,
                                        std::size_t bytes_max) {
  const std::string name = Poco::toLower(coding);
  if (body.empty()) return body;
  // DTM ignores a value that names no compression, such as "identity" or a misplaced "utf-8".
  const auto names = [&name](const char* each) { return name.find(each) != std::string::npos; };
  if (names("br") || names("zstd") || names("compress")) return std::nullopt;
  if (!names("gzip") && !names("deflate")) return body;
  constexpr int gzip_or_zlib_header = MAX_WBITS + 32;
  z_stream stream{};
  if (inflateInit2(&stream, gzip_or_zlib_header) != Z_OK) return std::nullopt;
  const std::unique_ptr<z_stream, decltype(&inflateEnd)> cleanup(&stream, inflateEnd);
  stream.next_in = reinterpret_cast<Bytef*>(body.data());
  stream.avail_in = static_cast<uInt>(body.size());
  std::string plain;
  std::array<char, 16384> chunk{};
  while (plain.size() <= bytes_max) {
    stream.next_out = reinterpret_cast<Bytef*>(chunk.data());
    stream.avail_out = static_cast<uInt>(chunk.size());
    const int status = inflate(&stream, Z_NO_FLUSH);
    if (status != Z_OK && status != Z_STREAM_END) break;
    plain.append(chunk.data(), chunk.size() - stream.avail_out);
    if (status != Z_STREAM_END) continue;
    if (stream.avail_in == 0 && plain.size() <= bytes_max) return plain;
    inflateReset(&stream);  // A gzip body may have several members (RFC 1952, 2.2).
  }
  return std::nullopt;
}

}  // namespace dtm
