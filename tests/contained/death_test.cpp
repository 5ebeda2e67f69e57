#include "host/executors/plugin_process/death.hpp"

#include <signal.h>
#include <sys/wait.h>

#include <catch2/catch.hpp>

using namespace stepd::contained;
using Catch::Contains;
using ByHost = Death::ByHost;

TEST_CASE("A7: a crash that a process has told of is what ended it whatever its line said then") {
  LastWords words;
  words.signal = SIGILL;
  words.line = 3;
  words.whole = 1;
  const auto killed = GENERATE(ByHost::no, ByHost::nonsense, ByHost::line_closed);

  Death death = read_last_words(words, SIGKILL, killed);
  death.in_flight = {1, 2};

  CHECK_THAT(in_words(death, "it"), Contains("crashed: signal 4"));
  CHECK(blamed(death, false) == 2);
}

TEST_CASE("A7: the call that reaches its process's limit of processor time is only a suspect") {
  LastWords words;
  words.signal = SIGXCPU;
  words.line = 3;
  words.whole = 1;

  Death death = read_last_words(words, SIGXCPU, ByHost::no);
  death.in_flight = {2};

  CHECK_FALSE(blamed(death, false));
  CHECK(has_suspects(death));
  CHECK(blamed(death, true) == 2);
}

TEST_CASE("a process that has told nothing ended by what the host killed it for") {
  const Death death = read_last_words(LastWords(), SIGKILL, ByHost::nonsense);

  CHECK_THAT(in_words(death, "it"), Contains("messages that are none"));
}

TEST_CASE("a process that was slow to exit is reported with its own exit status") {
  const Death death = read_last_words(LastWords(), W_EXITCODE(6, 0), ByHost::line_closed);

  CHECK(in_words(death, "it") == "it ended itself: exit status 6");
}

TEST_CASE("a call that did not stop is not excused by a crash beside it") {
  LastWords words;
  words.signal = SIGILL;
  words.whole = 1;

  CHECK(read_last_words(words, SIGKILL, ByHost::overran).by_host == ByHost::overran);
}

TEST_CASE("a death is what the process has told although something else ended it meanwhile") {
  LastWords words;
  words.whole = 1;
  CHECK_THAT(in_words(read_last_words(words, SIGSEGV, ByHost::no), "it"), Contains("ended itself"));

  words.signal = SIGSEGV;
  CHECK_THAT(in_words(read_last_words(words, 0, ByHost::no), "it"), Contains("signal 11"));
}
