// Steps that change what belongs to the whole process, or leave others behind.

#include <fcntl.h>
#include <locale.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cstdint>
#include <locale>
#include <string>

#include "tests/contained/modules/trouble/trouble.hpp"

namespace trouble {
namespace {

/// So that nobody hears of the crash but through the process's end.
stepd_outcome ignores_signals_and_segfaults(void* self, stepd_context* context) {
  for (int signal = 1; signal < NSIG; ++signal) ::signal(signal, SIG_IGN);
  return segfault(self, context);
}

stepd_outcome ignores_signals(void*, stepd_context*) {
  for (int signal = 1; signal < NSIG; ++signal) ::signal(signal, SIG_IGN);
  return STEPD_SUCCEEDED;
}

stepd_outcome blocks_signals(void*, stepd_context*) {
  sigset_t all;
  ::sigfillset(&all);
  ::pthread_sigmask(SIG_BLOCK, &all, nullptr);
  return STEPD_SUCCEEDED;
}

/// Numbers that streams write from now on look like 1.234.567,8.
stepd_outcome changes_the_locale(void*, stepd_context*) {
  struct Marks : std::numpunct<char> {
    [[nodiscard]] char do_decimal_point() const override { return ','; }
    [[nodiscard]] char do_thousands_sep() const override { return '.'; }
    [[nodiscard]] std::string do_grouping() const override { return "\3"; }
  };
  std::locale::global(std::locale(std::locale::classic(), new Marks));
  ::setlocale(LC_ALL, "C.UTF-8");
  return STEPD_SUCCEEDED;
}

stepd_outcome changes_the_folder(void*, stepd_context*) {
  return ::chdir("/") == 0 ? STEPD_SUCCEEDED : STEPD_FAILED;
}

stepd_outcome takes_all_rights_from_new_files(void*, stepd_context*) {
  ::umask(0777);
  return STEPD_SUCCEEDED;
}

stepd_outcome clears_the_environment(void*, stepd_context*) {
  return ::clearenv() == 0 ? STEPD_SUCCEEDED : STEPD_FAILED;
}

stepd_outcome lowers_its_priority(void*, stepd_context*) {
  return ::setpriority(PRIO_PROCESS, 0, 19) == 0 ? STEPD_SUCCEEDED : STEPD_FAILED;
}

/// But for two, without which a sanitizer takes good memory for bad.
stepd_outcome forbids_itself_more_files(void*, stepd_context*) {
  const int next = ::dup(STDOUT_FILENO);
  ::close(next);
  const auto number = static_cast<rlim_t>(next) + 2;
  const rlimit few{number, number};
  return ::setrlimit(RLIMIT_NOFILE, &few) == 0 ? STEPD_SUCCEEDED : STEPD_FAILED;
}

/// After stepd has read it.
stepd_outcome changes_its_description(void*, stepd_context*) {
  const stepd_plugin* plugin = stepd_plugin_v1();
  for (std::uint32_t at = 0; at < plugin->step_count; ++at) {
    auto* step = const_cast<stepd_step*>(plugin->steps[at]);
    step->type = {};
    step->execute = nullptr;
  }
  return STEPD_SUCCEEDED;
}

/// Which holds a lock on the file that its arguments name as a JSON string, if they do.
stepd_outcome leaves_a_child(void*, stepd_context* context) {
  const stepd_str args = context->host->args_json(context);
  const std::string file(args.ptr + 1, args.len - 2);
  const int descriptor = ::open(file.c_str(), O_RDWR | O_CREAT, 0600);
  struct flock whole {};
  whole.l_type = F_WRLCK;
  if (::fork() == 0) {
    ::fcntl(descriptor, F_SETLK, &whole);
    ::write(descriptor, "held", 4);
    while (true) ::pause();
  }
  return STEPD_SUCCEEDED;
}

/// A copy in a session of its own, which holds all that this process held.
stepd_outcome leaves_a_copy(void* self, stepd_context* context) {
  if (::fork() == 0) {
    ::setsid();
    ::signal(SIGALRM, SIG_DFL);  // another step may have had it ignored
    ::alarm(10);
    while (true) ::pause();
  }
  return segfault(self, context);
}

/// The copy comes back from the step, too, with another answer.
stepd_outcome comes_back_twice(void*, stepd_context* context) {
  const pid_t copy = ::fork();
  if (copy == 0) return STEPD_FAILED;
  ::waitpid(copy, nullptr, 0);
  context->host->set_output(context, context->host->args_json(context));
  return STEPD_SUCCEEDED;
}

constexpr std::array all{
    Step{"trouble.ignore_signals", ignores_signals},
    Step{"trouble.unheard_segfault", ignores_signals_and_segfaults},
    Step{"trouble.block_signals", blocks_signals},
    Step{"trouble.locale", changes_the_locale},
    Step{"trouble.folder", changes_the_folder},
    Step{"trouble.umask", takes_all_rights_from_new_files},
    Step{"trouble.environment", clears_the_environment},
    Step{"trouble.priority", lowers_its_priority},
    Step{"trouble.no_more_files", forbids_itself_more_files},
    Step{"trouble.description", changes_its_description},
    Step{"trouble.leave_child", leaves_a_child},
    Step{"trouble.leave_copy", leaves_a_copy},
    Step{"trouble.return_twice", comes_back_twice},
};

}  // namespace

std::span<const Step> surroundings() { return all; }

}  // namespace trouble
