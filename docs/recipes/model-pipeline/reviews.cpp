// These steps download a review to a local file, and score it with a model.
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <filesystem>
#include <fstream>
#include <map>
#include <stepd/plugin.hpp>
#include <string>
#include <thread>

namespace reviews {

struct Settings {
  std::chrono::milliseconds load_time{};
};
BOOST_DESCRIBE_STRUCT(Settings, (), (load_time))

struct Source {
  std::string url;
};
BOOST_DESCRIBE_STRUCT(Source, (), (url))

std::map<std::string, int> model;

// Each process runs this once, before its first call. The sleep stands in for real weights.
void load_model(const Settings& settings) {
  std::this_thread::sleep_for(settings.load_time);
  model = {{"great", 2}, {"good", 1}, {"slow", -1}, {"broken", -2}};
}

// The name has the machine's label in it, so that two workers on one computer share no file.
std::string local_file(stepd::Context& call) {
  return std::filesystem::temp_directory_path() /
         (call.labels().at(0) + "-" + std::string(call.facts().outermost_job_id()));
}

void discard(stepd::Context& call, const stepd::Nothing& /*args*/) {
  std::filesystem::remove(local_file(call));
}

struct Fetch : stepd::SagaStep<Source> {
  void execute(stepd::Context& call, const Source& source) {
    std::array<std::string, 8> words{"curl", "-fsSm60",        "--proto", "=http,https",
                                     "-o",   local_file(call), "--url",   source.url};
    std::array<char*, 9> argv{};
    for (std::size_t at = 0; at < words.size(); ++at) argv.at(at) = words.at(at).data();
    pid_t curl = 0;
    int status = -1;
    if (posix_spawnp(&curl, "curl", nullptr, nullptr, argv.data(), environ) == 0) {
      waitpid(curl, &status, 0);
    }
    if (status != 0) throw stepd::Retry{"not_fetched", "curl could not fetch " + source.url};
  }
  void compensate(stepd::Context& call, const Source& /*source*/,
                  const std::optional<stepd::Nothing>& /*output*/) {
    discard(call, {});
  }
};

int score(stepd::Context& call, const stepd::Nothing& /*args*/) {
  std::ifstream review(local_file(call));
  if (!review) throw stepd::Refused{"file_lost", "this machine lacks the review; rerun the job"};
  int sum = 0;
  for (std::string word; review >> word;) sum += model.contains(word) ? model.at(word) : 0;
  return sum;
}

}  // namespace reviews

STEPD_PLUGIN("reviews", "1.0.0", plugin) {
  using namespace reviews;
  plugin.on_init<Settings>(load_model);
  plugin.saga<Fetch>("reviews.fetch");
  plugin.step<score>("reviews.score").read_only();
  plugin.step<discard>("reviews.discard");
}
