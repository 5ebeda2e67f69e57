// A step that records which host calls it, with which fencing token, and whether another call of
// the same step is running. witness_plugin.py reads the records.
#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <chrono>
#include <filesystem>
#include <fstream>
#include <stdexcept>
#include <stepd/plugin.hpp>
#include <string>

namespace json = boost::json;
using namespace std::chrono_literals;

struct Visit {
  bool stubborn = false;  // ignores requests to stop
};
BOOST_DESCRIBE_STRUCT(Visit, (), (stubborn))

struct Split {
  int subtasks = 0;
};
BOOST_DESCRIBE_STRUCT(Split, (), (subtasks))

namespace {

/// An open file to lock. The kernel unlocks it when the process ends, however it ends.
class LockFile {
 public:
  explicit LockFile(const std::filesystem::path& file)
      : descriptor_(::open(file.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600)) {
    if (descriptor_ < 0) throw std::runtime_error("cannot open " + file.string());
  }
  ~LockFile() { ::close(descriptor_); }
  LockFile(const LockFile&) = delete;
  LockFile& operator=(const LockFile&) = delete;

  /// Takes the operations of flock(2).
  [[nodiscard]] bool lock(int operation) const { return ::flock(descriptor_, operation) == 0; }

 private:
  int descriptor_;
};

/// Runs for as long as the test locks the file `hold-HOST`.
json::value visit(stepd::Context& context, const Visit& args) {
  const std::filesystem::path folder = context.configuration<std::string>("folder").value_or("");
  const std::string host = context.configuration<std::string>("host").value_or("");
  const std::string job(context.facts().job_id());
  const std::string step(context.facts().step_id());
  const LockFile running(folder / "locks" / (job + "-" + step));
  const bool overlaps = !running.lock(LOCK_EX | LOCK_NB);
  const LockFile hold(folder / ("hold-" + host));
  const bool held = !hold.lock(LOCK_SH | LOCK_NB);
  const json::object line{{"job", job},           {"step", step},
                          {"host", host},         {"token", context.facts().fencing_token()},
                          {"overlaps", overlaps}, {"stubborn", args.stubborn},
                          {"held", held}};
  std::ofstream(folder / "calls", std::ios::app) << json::serialize(line) + "\n";
  while (!hold.lock(args.stubborn ? LOCK_SH : LOCK_SH | LOCK_NB)) {
    if (!args.stubborn) context.sleep(20ms);
  }
  return json::value(host);
}

json::value split(stepd::Context& context, const Split& args) {
  if (!context.checkpoint<bool>()) {
    const json::object step{
        {"id", "it"}, {"step", "witness.visit"}, {"args", json::object{{"stubborn", false}}}};
    for (int number = 0; number < args.subtasks; ++number)
      context.spawn(std::to_string(number), {{"steps", json::array{step}}});
    context.checkpoint_with_answer(true);
  }
  context.wait_for_children();
  json::array hosts;
  for (const auto& child : context.settled_children<std::string>(0))
    hosts.emplace_back(child.output.value_or(""));
  return hosts;
}

}  // namespace

STEPD_PLUGIN("witness", "1.0.0", plugin) {
  plugin.step<visit>("witness.visit");
  plugin.step<split>("witness.split");
}
