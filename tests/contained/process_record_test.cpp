#include "host/executors/plugin_process/process_record.hpp"

#include <signal.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <catch2/catch.hpp>
#include <fstream>
#include <iterator>

#include "tests/support/temporary_folder.hpp"

using namespace stepd;
using namespace stepd::contained;

namespace {

/// A process, and one more that it has started and that has left its session, until somebody kills
/// them.
class Family {
 public:
  Family() {
    std::array<int, 2> marked{};
    std::array<int, 2> told{};
    REQUIRE(::pipe(marked.data()) == 0);
    REQUIRE(::pipe(told.data()) == 0);
    first_ = ::fork();
    if (first_ == 0) {
      char now = 0;
      static_cast<void>(::read(marked[0], &now, 1));
      const pid_t member = ::fork();
      if (member == 0) {
        ::setsid();
        while (true) ::pause();
      }
      static_cast<void>(::write(told[1], &member, sizeof member));
      while (true) ::pause();
    }
    mark_offspring_of(first());
    REQUIRE(::write(marked[1], "", 1) == 1);
    REQUIRE(::read(told[0], &member_, sizeof member_) == sizeof member_);
    for (const int end : {marked[0], marked[1], told[0], told[1]}) ::close(end);
  }
  ~Family() {
    ::kill(member_, SIGKILL);
    ::kill(first_, SIGKILL);
    ::waitpid(first_, nullptr, 0);
  }
  Family(const Family&) = delete;
  Family& operator=(const Family&) = delete;

  [[nodiscard]] OneProcess first() const { return one_process(first_); }
  [[nodiscard]] bool lives() const {
    siginfo_t end{};
    const auto first = static_cast<id_t>(first_);
    const int asked = ::waitid(P_PID, first, &end, WEXITED | WNOHANG | WNOWAIT);
    return asked == 0 && end.si_pid == 0 && member_lives();
  }
  [[nodiscard]] bool member_lives() const {
    std::ifstream file("/proc/" + std::to_string(member_) + "/stat");
    std::string words;
    return std::getline(file, words) && words.find(") Z ") == std::string::npos;
  }

 private:
  pid_t first_ = 0;
  pid_t member_ = 0;
};

}  // namespace

TEST_CASE("A8: a host ends what the processes of the host before have left") {
  const support::TemporaryFolder folder;
  const auto file = folder.path() / "processes";
  const Family family;
  {
    ProcessRecord before(file);
    before.add(family.first());
  }
  CHECK(family.lives());

  const ProcessRecord after(file);

  CHECK_FALSE(family.lives());
  CHECK_FALSE(family.member_lives());
}

TEST_CASE("A8: what has been struck off the record is left alone") {
  const support::TemporaryFolder folder;
  const auto file = folder.path() / "processes";
  const Family family;
  {
    ProcessRecord before(file);
    before.add(family.first());
    before.remove(family.first());
  }

  const ProcessRecord after(file);

  CHECK(family.lives());
}

TEST_CASE("A8: a process that only has the number of one on record is left alone") {
  const support::TemporaryFolder folder;
  const auto file = folder.path() / "processes";
  const Family family;
  {
    ProcessRecord before(file);
    before.add(family.first());
  }
  std::ifstream in(file);
  std::string record((std::istreambuf_iterator<char>(in)), {});
  const std::string first = std::to_string(family.first().number);
  const bool other_boot = GENERATE(true, false);
  if (other_boot) {
    record = "another boot\n" + record.substr(record.find('\n') + 1);
  } else {
    record = record.substr(0, record.find('\n') + 1) + first + " 12\n";
  }
  std::ofstream(file) << record;

  const ProcessRecord after(file);

  CHECK(family.lives());
}

TEST_CASE("D4: a record that was there is written though the disk is full") {
  const support::TemporaryFolder folder;
  const auto file = folder.path() / "processes";
  const Family family;
  { const ProcessRecord before(file); }
  rlimit limit{};
  ::getrlimit(RLIMIT_FSIZE, &limit);
  const auto usual = ::signal(SIGXFSZ, SIG_IGN);
  const rlimit no_more{std::filesystem::file_size(file), limit.rlim_max};
  ::setrlimit(RLIMIT_FSIZE, &no_more);  // what a full disk does, to files of this size

  {
    ProcessRecord full(file);
    CHECK_NOTHROW(full.add(family.first()));
  }

  ::setrlimit(RLIMIT_FSIZE, &limit);
  ::signal(SIGXFSZ, usual);
  const ProcessRecord after(file);
  CHECK_FALSE(family.lives());
}

TEST_CASE("A8: more processes than the record had lines for are ended as well") {
  const support::TemporaryFolder folder;
  const auto file = folder.path() / "processes";
  const Family family;
  {
    ProcessRecord before(file);
    // None of these has ever been there.
    for (pid_t number = 4'000'000; number < 4'000'200; ++number) before.add({number, 1});
    before.add(family.first());
  }

  const ProcessRecord after(file);

  CHECK_FALSE(family.lives());
}
