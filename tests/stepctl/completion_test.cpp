#include "tools/stepctl/commands/completion.hpp"

#include <catch2/catch.hpp>

#include "tests/stepctl/canned/canned_daemon.hpp"
#include "tests/stepctl/child.hpp"
#include "tools/stepctl/commands/command_line.hpp"

using namespace stepd::test;
using namespace stepd::stepctl;

namespace {

/// What bash offers for the last word of `line`; readline's own cutting of words is left out, so
/// the line may hold no ':' or '=' that matters.
std::string offered(const std::string& line, const std::string& words = "") {
  std::string script = "source <(stepctl completion bash)\nCOMP_LINE='" + line + "'\n";
  if (words.empty()) {
    script +=
        "read -ra COMP_WORDS <<<\"$COMP_LINE\"\n"
        "[[ $COMP_LINE == *' ' ]] && COMP_WORDS+=('')\n";
  } else {
    script += "COMP_WORDS=(" + words + ")\n";
  }
  script += "COMP_CWORD=$((${#COMP_WORDS[@]} - 1))\n_stepctl\necho \"${COMPREPLY[*]}\"\n";
  const ChildEnd end = run_child({"bash", "--norc", "-c", script});
  CHECK(end.err.empty());
  return end.out;
}

/// Every command's path, "job submit" and so on, leaves only.
void add_leaves(const CommandTree& node, const std::string& path,
                std::vector<std::pair<std::string, const CommandTree*>>& leaves) {
  for (const CommandTree& child : node.children) {
    add_leaves(child, path.empty() ? child.name : path + " " + child.name, leaves);
  }
  if (node.children.empty()) leaves.emplace_back(path, &node);
}

}  // namespace

TEST_CASE("the command tree holds every command of the command line") {
  std::vector<std::pair<std::string, const CommandTree*>> leaves;
  const CommandTree tree = command_tree();
  add_leaves(tree, "", leaves);

  std::string paths;
  for (const auto& [path, node] : leaves) paths += path + "\n";
  CHECK(
      paths ==
      "job submit\njob plan\njob test\njob list\njob show\njob watch\njob logs\njob debug\n"
      "job children\n"
      "job operations\njob why\njob cancel\njob pause\njob resume\njob retry\njob abandon\njob "
      "skip\n"
      "job resolve\njob rerun\njob undo\njob write-off\n"
      "job priority\njob reschedule\njob committed\njob check\n"
      "job delete\njob export\njob import\njob count\njob history\njob failures\n"
      "job message\njob value\njob part\n"
      "event send\nevent list\nmessage publish\nmessage list\nmessage show\nmessage reply\n"
      "message dead\nmessage replay\nmessage replay-all\nmessage discard-all\n"
      "message discard\ninstance list\ninstance show\ninstance set\ninstance delete\n"
      "instance reset\ninstance send\nsaga list\nsaga show\nsaga set\nsaga delete\nsaga reset\n"
      "saga send\ntenant list\nquota list\ndatabase list\n"
      "database test\ndatabase tidy\ndatabase table\nbroker list\nbroker rewind\nconnection list\n"
      "subscription list\nsubscription add\n"
      "subscription delete\napply\nworkflow list\nworkflow show\nworkflow delete\n"
      "queue list\nqueue show\nqueue delete\nqueue pause\nqueue resume\n"
      "limit list\nlimit show\nlimit delete\nlimit pause\nlimit resume\nlimit try\n"
      "schedule list\nschedule show\nschedule delete\nschedule pause\nschedule resume\n"
      "schedule run\nschedule backfill\nwebhook list\nwebhook show\nwebhook delete\n"
      "plugin list\nplugin reinstate\nplugin restart\n"
      "plugin show\nplugin deploy\nplugin keygen\nplugin sign\n"
      "plugin lock\nplugin new\nplugin validate\nstep list\nstep show\nstep run\n"
      "step bench\nstatus\nhost list\nhost show\nhost drain\nhost resume\nhost bury\n"
      "worker list\nworker drain\nworker resume\nworker bury\nworker wait\ntop\ndashboard\ntoken "
      "add\ntoken "
      "list\ntoken revoke\naudit "
      "list\naudit verify\nerase\nbackup\nconfig reload\ndoctor\nhealth live\nhealth "
      "ready\ninit\ndev\ncompletion\n");
}

TEST_CASE("bash completes commands and flags and values") {
  CHECK(
      offered("stepctl ") ==
      "job event message instance saga tenant quota database broker connection subscription apply "
      "workflow "
      "queue limit schedule webhook plugin step status host worker top dashboard token audit erase "
      "backup config doctor health init dev completion\n");
  CHECK(offered("stepctl plugin s") == "show sign\n");
  CHECK(offered("stepctl plugin sign a.so --k") == "--key\n");
  CHECK(offered("stepctl job re") == "resume retry resolve rerun reschedule\n");
  CHECK(offered("stepctl instance set a b --st") == "--state\n");
  CHECK(offered("stepctl job o") == "operations\n");
  CHECK(offered("stepctl job operations a --st") == "--step\n");
  CHECK(offered("stepctl job cancel --sta") == "--state\n");
  CHECK(offered("stepctl job rerun --fr") == "--from\n");
  CHECK(offered("stepctl completion ") == "bash zsh fish\n");
  CHECK(offered("stepctl --output ") == "table json\n");
  CHECK(offered("stepctl job list --state par") == "parked\n");
  CHECK(offered("stepctl job list --att") == "--attention\n");
  CHECK(offered("stepctl job list --ten") == "--tenant\n");
  CHECK(offered("stepctl job resolve a b --und") == "--undone\n");
}

TEST_CASE("bash knows that a flag before the command takes its value with it") {
  CHECK(offered("stepctl --tenant job pl") == "plugin\n");
  CHECK(offered("stepctl --output json job sub") == "submit\n");
  CHECK(offered("stepctl --server unix:/x job sub", "stepctl --server unix : /x job sub") ==
        "submit\n");
  CHECK(offered("stepctl --output=js", "stepctl --output = js") == "json\n");
}

TEST_CASE("the output of resolve is not offered print formats") {
  CHECK(offered("stepctl job resolve a b --output ") == "\n");
}

TEST_CASE("bash completes file names for submit") {
  const ScratchFile file("transfer.json", "{}");

  CHECK(offered("stepctl job submit " + file.path().substr(0, file.path().size() - 4)) ==
        file.path() + "\n");
}

TEST_CASE("bash asks the daemon named on the line for ids") {
  CannedDaemon daemon([](const CannedRequest& request) {
    if (request.target == "/v1/step-types") {
      return CannedReply{200, R"({"step_types":[{"type":"demo.greet"},{"type":"bank.out"}]})"};
    }
    return CannedReply{200, R"({"jobs":[{"id":"0193a"},{"id":"0193b"}],"next":null})"};
  });
  const std::string server = "stepctl --server " + daemon.address();

  CHECK(offered(server + " job show ") == "0193a 0193b\n");
  CHECK(offered(server + " job operations ") == "0193a 0193b\n");
  CHECK(offered(server + " step show de") == "demo.greet\n");
  CHECK(offered(server + " subscription add a.b --step de") == "demo.greet\n");
  CHECK(offered(server + " subscription add ") == "\n");  // a type of messages
  CHECK(offered(server + " message show ") == "\n");
  CHECK(daemon.requests().at(0).target == "/v1/jobs?limit=50&body=false");
}

TEST_CASE("a daemon that is away leaves nothing to offer and no noise") {
  CHECK(offered("stepctl --server unix:/nonexistent/s job show ") == "\n");
}

TEST_CASE("every command is offered with each of its flags and what they mean") {
  std::vector<std::pair<std::string, const CommandTree*>> leaves;
  const CommandTree tree = command_tree();
  add_leaves(tree, "", leaves);

  for (const auto& [path, node] : leaves) {
    const std::string offered_flags = offer_for(tree, "stepctl " + path + " -").words;
    const std::string above = path.substr(0, path.rfind(' ') + 1);
    CAPTURE(path);
    CHECK(offer_for(tree, "stepctl " + above).words.find("\t" + node->description + "\n") !=
          std::string::npos);
    for (const FlagNode& flag : node->flags) {
      for (const std::string& name : flag.names) {
        CAPTURE(name);
        CHECK(("\n" + offered_flags).find("\n" + name + "\t" + flag.description) !=
              std::string::npos);
      }
    }
  }
}

TEST_CASE("fish offers commands and values") {
  const auto offered_by_fish = [](const std::string& line) {
    return run_child({"fish", "--no-config", "-c",
                      "stepctl completion fish | source; complete -C '" + line + "'"})
        .out;
  };

  CHECK(offered_by_fish("stepctl plugin si") ==
        "sign\tSign a plugin; the signature goes into FILE.sig\n");
  CHECK(offered_by_fish("stepctl job list --state par") == "parked\n");
  CHECK(offered_by_fish("stepctl job cancel --req").starts_with("--request-id\t"));
}

TEST_CASE("zsh offers words and keeps apart what they mean") {
  // In the place of zsh's own functions, which need a terminal: _describe is told an array's name.
  const auto offered_by_zsh = [](const std::string& words) {
    return run_child(
               {"zsh", "-f", "-c",
                "compdef() { : }; compset() { : }; _describe() { print -rl -- \"${(P@)2}\" }\n"
                "source <(stepctl completion zsh)\n"
                "words=(" +
                    words + "); CURRENT=$#words; _stepctl"})
        .out;
  };

  CHECK(offered_by_zsh("stepctl plugin ''")
            .find("\nsign:Sign a plugin; the signature goes into FILE.sig\n") != std::string::npos);
  CHECK(offered_by_zsh("stepctl job list --state ''").starts_with("prepared\nqueued\n"));
}

TEST_CASE("zsh and fish scripts pass their own shell") {
  const ChildEnd zsh = run_child({"bash", "-c", "stepctl completion zsh | zsh -n"});
  const ChildEnd fish = run_child({"bash", "-c", "stepctl completion fish | fish --no-execute"});

  CHECK(zsh.code == 0);
  CHECK(zsh.err.empty());
  CHECK(fish.code == 0);
  CHECK(fish.err.empty());
}
