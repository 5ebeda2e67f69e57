#include <spawn.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cstdlib>
#include <iostream>
#include <map>
#include <thread>
#include <vector>

#include "tools/bench/connectors/bare.hpp"

namespace stepd::bench {
namespace {

using Clock = std::chrono::steady_clock;

void run_programs(Load& load) {
  side_by_side([&] {
    const std::array<char*, 2> command{load.address.data(), nullptr};
    while (load.begin_call()) {
      pid_t child = 0;
      int status = 0;
      demand(::posix_spawn(&child, command[0], nullptr, nullptr, command.data(), environ) == 0,
             "the program does not start");
      demand(::waitpid(child, &status, 0) == child && status == 0, "the program has failed");
    }
  });
}

[[nodiscard]] double cpu_seconds() {
  std::chrono::duration<double> sum{};
  for (const auto whose : {RUSAGE_SELF, RUSAGE_CHILDREN}) {
    rusage used{};
    ::getrusage(whose, &used);
    sum += std::chrono::seconds{used.ru_utime.tv_sec + used.ru_stime.tv_sec} +
           std::chrono::microseconds{used.ru_utime.tv_usec + used.ru_stime.tv_usec};
  }
  return sum.count();
}

void run(const std::vector<std::string>& words) {
  if (words.size() == 2 && words[0] == "serve-http") return serve_http(words[1]);
  if (words.size() == 2 && words[0] == "serve-grpc") return serve_grpc(words[1]);
  const std::map<std::string, void (*)(Load&)> clients{
      {"http", post_http},    {"mail", send_mails},           {"program", run_programs},
      {"grpc", call_grpc},    {"rabbitmq", publish_rabbitmq}, {"redis", publish_redis},
      {"nats", publish_nats}, {"mqtt", publish_mqtt},         {"dtm-grpc", submit_sagas_by_grpc}};
  demand(words.size() == 4 && clients.contains(words[0]),
         "tools/bench/connectors/run.py starts this: CLIENT ADDRESS BODY MILLISECONDS");
  const double cpu_before = cpu_seconds();
  const auto start = Clock::now();
  Load load{.address = words[1],
            .body = words[2],
            .end = start + std::chrono::milliseconds{std::stoi(words[3])}};
  clients.at(words[0])(load);
  const std::chrono::duration<double> taken = Clock::now() - start;
  std::cout << load.begun << ' ' << taken.count() << ' ' << cpu_seconds() - cpu_before << '\n';
}

}  // namespace

bool Load::begin_call() {
  if (Clock::now() >= end) return false;
  ++begun;
  return true;
}

std::string fresh_key() {
  thread_local const std::string thread = std::to_string(::gettid());
  return std::to_string(Clock::now().time_since_epoch().count()) + "-" + thread + "-bench";
}

void demand(bool holds, std::string_view what) {
  if (holds) return;
  std::cerr << what << '\n';
  std::_Exit(1);
}

void side_by_side(const std::function<void()>& calls) {
  std::array<std::jthread, in_flight> threads;
  for (auto& thread : threads) thread = std::jthread{calls};
}

}  // namespace stepd::bench

int main(int count, char** arguments) { stepd::bench::run({arguments + 1, arguments + count}); }
