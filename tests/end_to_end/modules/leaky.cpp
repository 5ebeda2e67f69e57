// A plugin whose steps behave like a careless library.
#include <sys/inotify.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <new>
#include <stdexcept>
#include <stepd/plugin.hpp>
#include <string>
#include <vector>

namespace {

namespace fs = std::filesystem;

struct Work {
  std::string note{};  // The call writes its scratch folder into this file, unless it only waits.
  std::string then{};
};
BOOST_DESCRIBE_STRUCT(Work, (), (note, then))

/// It ignores a request to stop. A user may have only 128 such watches, so a backlog uses "wait".
void block_until_deleted(const std::string& file) {
  const int events = ::inotify_init1(IN_CLOEXEC);
  if (events < 0) throw std::runtime_error("inotify has no room");
  if (::inotify_add_watch(events, file.c_str(), IN_DELETE_SELF) >= 0) {
    inotify_event event{};
    while (::read(events, &event, sizeof event) < 0 && errno == EINTR) continue;
  }
  ::close(events);
}

int work(stepd::Context& call, const Work& wanted) {
  static std::vector<std::string> leaked;
  if (!wanted.note.empty() && wanted.then != "wait") {
    const fs::path folder = call.scratch();
    fs::create_directory(folder / "unpacked");
    std::ofstream(folder / "unpacked/image") << "pixels";
    fs::permissions(folder / "unpacked", fs::perms::owner_read | fs::perms::owner_exec);
    std::ofstream(wanted.note) << call.scratch() + "\n";
  }
  if (wanted.then == "leak") leaked.emplace_back(std::size_t{150} << 20U, 'x');
  if (wanted.then == "lack" && call.attempt() == 1) throw std::bad_alloc();
  if (wanted.then == "crash") std::abort();
  if (wanted.then == "hang") block_until_deleted(wanted.note);
  while (wanted.then == "wait" && fs::exists(wanted.note))
    call.sleep(std::chrono::milliseconds(10));
  return ::getpid();
}

/// It keeps a core busy until the note is deleted.
void compute(stepd::Context& call, const Work& wanted) {
  while (fs::exists(wanted.note)) call.throw_if_stop_requested();
}

}  // namespace

STEPD_PLUGIN("leaky", "1.0.0", plugin) {
  plugin.step<work>("leaky.work");
  plugin.step<compute>("leaky.compute");
}
