// A step that logs numbered lines, and then ends as it is told.
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <stepd/plugin.hpp>
#include <string>
#include <thread>

struct Talk {
  std::string text;
  int lines = 0;
  std::string then;  // "print", "crash", "hang" or nothing
};
BOOST_DESCRIBE_STRUCT(Talk, (), (text, lines, then))

namespace {

void talk(stepd::Context& context, const Talk& args) {
  for (int number = 0; number < args.lines; ++number) {
    context.warning(args.text, {{"number", number}});
  }
  if (args.then == "print") std::puts("printed");
  if (args.then == "print") std::thread([] { std::fputs("of another thread\n", stderr); }).join();
  if (args.then == "crash") std::abort();
  if (args.then == "hang") context.sleep(std::chrono::hours(1));
}

}  // namespace

STEPD_PLUGIN("talker", "1.0.0", plugin) { plugin.step<talk>("talker.talk"); }
