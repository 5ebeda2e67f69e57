// The steps of cpp_steps_test.py, which use what ABI 1.7 offers.
#include <atomic>
#include <filesystem>
#include <fstream>
#include <optional>
#include <stepd/workflow.hpp>
#include <string>

using namespace std::chrono_literals;

struct Image {
  std::string name;
};
BOOST_DESCRIBE_STRUCT(Image, (), (name))

namespace {

/// It stands for a library's callback, which gets no context.
std::filesystem::path folder() { return stepd::current_call()->files(); }

Image thumbnail(stepd::Context&, const Image& image) { return image; }

/// Its undo submits a job only if it finds the file.
struct Write : stepd::SagaStep<Image, std::string> {
  static std::string execute(stepd::Context& call, const Image& image) {
    std::filesystem::create_directory(call.scratch() + "/private");
    std::filesystem::rename(call.scratch() + "/private", folder() / "private");
    std::ofstream(folder() / "private" / image.name) << "pixels";
    std::filesystem::permissions(folder() / "private", std::filesystem::perms::owner_all);
    return folder();
  }
  static void compensate(stepd::Context& call, const Image& image,
                         const std::optional<std::string>&) {
    if (std::filesystem::remove(call.files() + "/private/" + image.name))
      call.submit<thumbnail>({"removed " + image.name});
  }
};

/// It returns its first job and its folder.
std::string study(stepd::Flow& flow, const Image& image) {
  flow.run<thumbnail>(image);
  if (stepd::current_call() != nullptr) throw std::logic_error("a function has a call");
  flow.run("imaging.gate", image);
  return std::string(flow.first_job_id()) + " " + flow.run<Write>(image);
}

/// It refuses as long as the job's folder lacks the file.
void gate(stepd::Context& call, const Image& image) {
  if (image.name == "gated" && !std::filesystem::exists(call.files() + "/open"))
    throw stepd::Refused{"closed", "the gate is closed"};
}

/// Its first call suspends and its second fails, so only the third submits.
int fan_out(stepd::Context& call) {
  const int first = call.remember("attempt", [&call] { return static_cast<int>(call.attempt()); });
  call.submit<thumbnail>({"$ref"}, {{"priority", 0}});
  call.submit<study>({"submitted"});
  if (!call.checkpoint<bool>()) {
    call.save_checkpoint(true);
    call.suspend_for(1ms);
  }
  if (call.attempt() == 1) throw stepd::Retry{"busy", "try again"};
  return first;
}

std::size_t measure(stepd::Context&, const Image& image) { return image.name.size(); }

/// Returns a sum that needs its argument in every turn, and how often it has been started.
std::pair<std::size_t, int> series(stepd::Flow& flow, const Image& image) {
  static std::atomic<int> starts = 0;
  ++starts;
  std::size_t sum = 0;
  for (int frame = 0; frame < 100; ++frame) sum += flow.run<measure>(image);
  flow.info("the series is measured");
  return {sum, starts};
}

}  // namespace

STEPD_PLUGIN("imaging", "1.0.0", plugin) {
  plugin.retry({.attempts_max = 1000, .initial = 20ms, .max = 20ms});
  plugin.timeout(7min);
  plugin.step<thumbnail>("imaging.thumbnail")
      .limit({{"concurrency", 4}})
      .queue({{"per_key", {{"key", "args.name"}, {"concurrency", 1}}}})
      .priority(5)
      .tags({{"team", "imaging"}})
      .runs_on("gpu");
  plugin.saga<Write>("imaging.write");
  plugin.step<gate>("imaging.gate").timeout(0ms);
  plugin.step<fan_out>("imaging.fan_out").retry({.attempts_max = 3});
  plugin.step<measure>("imaging.measure");
  plugin.workflow<series>("imaging.series");
  plugin.workflow<study>("imaging.study").priority(7).tags({{"kind", "study"}});
}
