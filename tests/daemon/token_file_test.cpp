#include "host/features/access/token_file.hpp"

#include <catch2/catch.hpp>
#include <fstream>

#include "tests/support/temporary_folder.hpp"

namespace stepd::daemon {
namespace {

namespace fs = std::filesystem;

std::string read_token(const fs::path& file) { return open_token_file(file)->read().value; }

fs::path token_in(const support::TemporaryFolder& folder, const std::string& text,
                  fs::perms mode = fs::perms::owner_read) {
  const auto file = folder.path() / "token";
  std::ofstream(file) << text;
  fs::permissions(file, mode);
  return file;
}

TEST_CASE("the token is the first line of a file that is its owner's alone") {
  const support::TemporaryFolder folder;
  CHECK(read_token(token_in(folder, "0123456789abcdef\nnot this\n")) == "0123456789abcdef");
  fs::remove(folder.path() / "token");
  CHECK(read_token(token_in(folder,
                            "\xef\xbb\xbf"
                            "0123456789abcdef \r\n")) == "0123456789abcdef");
}

TEST_CASE("a token file that others could read or that can be guessed is refused by name") {
  const support::TemporaryFolder folder;
  const std::string good = "0123456789abcdef";
  const auto owner = fs::perms::owner_read;

  CHECK_THROWS_WITH(read_token(folder.path() / "none"), Catch::Contains("openssl rand"));
  CHECK_THROWS_WITH(read_token(folder.path()), Catch::Contains("no regular file"));
  CHECK_THROWS_WITH(read_token(token_in(folder, good, owner | fs::perms::group_read)),
                    Catch::Contains("others than its owner"));
  fs::remove(folder.path() / "token");
  CHECK_THROWS_WITH(read_token(token_in(folder, "short\n")), Catch::Contains("fewer than 16"));
  fs::remove(folder.path() / "token");
  CHECK_THROWS_WITH(read_token(token_in(folder, "")), Catch::Contains("empty"));
}

TEST_CASE("a token is the text of its line alone") {
  CHECK(CredentialFile::first_line("\xef\xbb\xbfsecret of 1 \r") == "secret of 1");
  CHECK_THROWS(CredentialFile::first_line(" \r"));
  CHECK_THROWS(CredentialFile::first_line(std::string("\xff\xfes\0e\0", 6)));
}

}  // namespace
}  // namespace stepd::daemon
