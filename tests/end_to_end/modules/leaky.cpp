// A plugin whose steps behave like a careless library.
#include <unistd.h>

#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <new>
#include <stepd/plugin.hpp>
#include <string>
#include <thread>
#include <vector>

namespace {

namespace fs = std::filesystem;

struct Work {
  std::string note{};  // The call writes its scratch folder into this file, unless it only waits.
  std::string then{};
};
BOOST_DESCRIBE_STRUCT(Work, (), (note, then))

int work(stepd::Context& call, const Work& wanted) {
  static std::vector<std::string> leaked;
  if (!wanted.note.empty() && wanted.then != "wait") {
    const fs::path folder = call.scratch();
    fs::create_directory(folder / "unpacked");
    std::ofstream(folder / "unpacked/image") << "pixels";
    fs::permissions(folder / "unpacked", fs::perms::owner_read | fs::perms::owner_exec);
    std::ofstream(wanted.note) << call.scratch().string() + "\n";
  }
  if (wanted.then == "leak") leaked.emplace_back(std::size_t{150} << 20U, 'x');
  if (wanted.then == "lack" && call.attempt() == 1) throw std::bad_alloc();
  if (wanted.then == "crash") std::abort();
  while ((wanted.then == "hang" || wanted.then == "wait") && fs::exists(wanted.note)) {
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
  }
  return ::getpid();
}

}  // namespace

STEPD_PLUGIN("leaky", "1.0.0", plugin) { plugin.step<work>("leaky.work"); }
