#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <clocale>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <iostream>

#include "base/network/certificate_authorities.hpp"
#include "tools/stepctl/commands/commands.hpp"
#include "tools/stepctl/commands/completion.hpp"
#include "tools/stepctl/commands/job_input.hpp"
#include "tools/stepctl/commands/plugin_new.hpp"
#include "tools/stepctl/commands/workshop.hpp"
#include "tools/stepctl/dev/dev.hpp"
#include "tools/stepctl/dev/discovery.hpp"
#include "tools/stepctl/terminal/problem.hpp"

namespace {

using namespace stepd::stepctl;

std::string variable(const char* name) {
  const char* value = std::getenv(name);
  return value == nullptr ? std::string() : std::string(value);
}

std::variant<Address, std::string> server(const Global& global) {
  Surroundings surroundings;
  surroundings.server_flag = global.server;
  surroundings.server_variable = variable("STEPD_SERVER");
  surroundings.state_home = variable("XDG_STATE_HOME");
  surroundings.home = variable("HOME");
  surroundings.root = geteuid() == 0;
  surroundings.exists = [](const std::filesystem::path& path) {
    std::error_code trouble;
    return std::filesystem::exists(path, trouble);
  };
  auto found = find_server(surroundings);
  const bool is_named = !global.server.empty() || !surroundings.server_variable.empty();
  if (is_named || !std::holds_alternative<Address>(found)) return found;
  return or_project_daemon(std::get<Address>(std::move(found)));
}

/// The token, or a sentence about what is wrong with its file.
std::variant<Client::Credentials, std::string> credentials(const Global& global) {
  Client::Credentials result;
  result.tenant = global.tenant;
  result.ca_file = global.ca_file.empty() ? variable("STEPD_CA_FILE") : global.ca_file;
  const std::string file =
      global.token_file.empty() ? variable("STEPD_TOKEN_FILE") : global.token_file;
  if (file.empty()) return result;
  result.token = std::make_shared<stepd::CredentialFile>(file);
  const std::string fault = result.token->read().fault;
  if (fault.empty()) return result;
  if (file.starts_with("stepd_") && file.size() > 64) {
    return "--token-file was given a token: give the path of a file that contains the token";
  }
  return "the token file " + file + " " + fault + " (see: stepctl token add)";
}

void say_unreachable(Output& output, const Address& address, const std::string& why) {
  std::string text =
      error_line("no stepd answers at " + to_text(address) + " (" + address.origin + "): " + why,
                 output.err());
  if (address.prefix.empty()) {
    text += "  start it:         " + command_that_starts(address) + "\n";
    text += "  use the same --state-dir and --config as before: its jobs are in that folder\n";
  } else {
    text += "  check that the proxy at this address is running\n";
  }
  text += "  or name another:  --server ADDR or $STEPD_SERVER\n";
  output.say(text);
}

ExitCode ask_daemon(const Invocation& invocation, Output& output) {
  const auto found = server(invocation.global);
  if (const auto* wrong = std::get_if<std::string>(&found)) {
    output.say(error_line(*wrong, output.err()));
    return ExitCode::usage;
  }
  const auto known = credentials(invocation.global);
  if (const auto* wrong = std::get_if<std::string>(&known)) {
    output.say(error_line(*wrong, output.err()));
    return ExitCode::usage;
  }
  const Client client(std::get<Address>(found), std::get<Client::Credentials>(known));
  const Session session{client, output, invocation.global.json};
  try {
    return std::visit([&](const auto& command) { return run(session, command); },
                      invocation.command);
  } catch (const CannotRead& trouble) {
    output.say(error_line(trouble.what(), output.err()));
    return ExitCode::usage;
  } catch (const Untrusted& stranger) {
    output.say(error_line(stranger.what(), output.err()));
    return ExitCode::unreachable;
  } catch (const Unreachable& gone) {
    output.clear_status();
    say_unreachable(output, client.address(), gone.what());
    return ExitCode::unreachable;
  } catch (const ConnectionLost& lost) {
    output.clear_status();
    output.say(error_line(
        "the connection to stepd at " + to_text(client.address()) + " broke: " + lost.what(),
        output.err()));
    const Address& address = client.address();
    if (address.kind == Address::Kind::tcp && !address.has_tls && address.prefix.empty()) {
      output.say("  if it listens with tls: there, --server has to say so\n");
    }
    return ExitCode::unreachable;
  }
}

ExitCode run_command(const Invocation& invocation, Output& output) {
  const bool json = invocation.global.json;
  if (const auto* work = std::get_if<WorkHere>(&invocation.command)) {
    return do_here(*work, json, output);
  }
  if (const auto* plugin = std::get_if<NewPlugin>(&invocation.command)) {
    return write_project(*plugin, json, output);
  }
  if (const auto* application = std::get_if<NewApplication>(&invocation.command)) {
    return write_project(*application, json, output);
  }
  if (const auto* dev = std::get_if<RunDev>(&invocation.command)) return develop(*dev, output);
  return ask_daemon(invocation, output);
}

/// One that was closed (`>&-`) would be the number of the next file or connection that is opened,
/// and that would get what is printed.
void open_standard_streams() {
  for (const int stream : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) {
    if (::fcntl(stream, F_GETFD) >= 0 || errno != EBADF) continue;
    // The lowest number that is free is this one.
    if (::open("/dev/null", O_RDWR) != stream) std::_Exit(static_cast<int>(ExitCode::refused));
  }
}

int run_main(int argc, char** argv);

/// Prints what can stand in the place of the line's last word; completion scripts ask for it.
int complete_line(const char* line) {
  Offer offer = offer_for(command_tree(), line);
  Output(look_at(STDOUT_FILENO), look_at(STDERR_FILENO), true).print(offer.words);
  if (offer.ask.empty()) return 0;
  offer.ask.insert(offer.ask.begin(), "stepctl");
  std::vector<char*> words;
  for (std::string& word : offer.ask) words.push_back(word.data());
  return run_main(static_cast<int>(words.size()), words.data());
}

int run_main(int argc, char** argv) {
  const std::variant<Invocation, Finished> parsed = parse_command_line(argc, argv);
  const bool quiet =
      std::holds_alternative<Invocation>(parsed) && std::get<Invocation>(parsed).global.quiet;
  Output output(look_at(STDOUT_FILENO), look_at(STDERR_FILENO), quiet);
  try {
    if (const auto* finished = std::get_if<Finished>(&parsed)) {
      output.say(finished->err);
      output.print(finished->out);
      return finished->exit_code;
    }
    return static_cast<int>(run_command(std::get<Invocation>(parsed), output));
  } catch (const BrokenPipe&) {
    return 0;  // the reader has seen what it wanted
  } catch (const std::exception& trouble) {
    output.clear_status();
    output.say(error_line(trouble.what(), output.err()));
    return static_cast<int>(ExitCode::refused);
  }
}

}  // namespace

int main(int argc, char** argv) {
  open_standard_streams();
  stepd::network::fall_back_to_system_authorities();
  std::setlocale(LC_ALL, "");
  std::signal(SIGPIPE, SIG_IGN);
  std::ios::sync_with_stdio(false);
  const bool completes = argc == 3 && std::string_view(argv[1]) == "complete";
  return completes ? complete_line(argv[2]) : run_main(argc, argv);
}
